"""Rewrite the wall times in a span's JSON object, preserving their units. ``span_fields`` defines the field names."""

from __future__ import annotations

import re
from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, Final

from flocktime.replay._formats.json_documents import described
from flocktime.replay._formats.span_fields import (
    _DURATION,
    _END,
    _EVENT_TIME,
    _KEY,
    _MOVED,
    _START,
    Fields,
    SpanReader,
    _events,
    _first,
    _moved_ns,
    _number,
    _unit_ns,
)
from flocktime.replay._recording import LogError

_MOMENTS: Final = _START | _END | {"startTimeMillis": 1_000_000, "timestamp_millis": 1_000_000, "Events.Timestamp": 1}
_DATE: Final = re.compile(r"(\d{4}-\d\d-\d\d)([ T])(\d\d:\d\d:\d\d)(?:\.(\d+))?(|Z| ?UTC|[+-]\d\d:?\d\d)", re.ASCII)
# The keys that some formats use for a span's attributes instead of "attributes".
_OWN_TAGS: Final = ("SpanAttributes", "span_attributes", "Attributes")


def move(span: Fields, by_us: int, *, had_end: bool = True) -> None:
    """Shift the wall times of a span in place, and mark the span with the amount. This replaces any earlier correction.

    Args:
        span: the span's JSON object.
        by_us: the microseconds to add to the originally recorded times.
        had_end: ``False`` if an earlier correction moved only the span's start, and not its end. See ``restore_ends``.

    Raises:
        LogError: a time has a format that cannot be written back.

    >>> span = {"id": "1", "timestamp": 5, "duration": 2}
    >>> move(span, 3)
    >>> span
    {'id': '1', 'timestamp': 8, 'duration': 2, 'tags': {'flocktime.moved_by_us': '3'}}
    """
    name, found = _first(span, _START)
    if type(number := _number(found)) is int:  # Round the shift down to the field's unit, such as whole milliseconds.
        by_us -= by_us % max(1, _unit_ns(number, _START[name]) // 1000)
    before_ns = _moved_ns(span, SpanReader().tags(span))
    if not had_end:
        for name, unit_ns in (_END | _DURATION).items():
            if name in span:
                span[name] = _later(span[name], unit_ns, before_ns)
    _move_times(span, _MOMENTS, by_us * 1000 - before_ns)
    for event in _events(span):
        _move_times(event, _EVENT_TIME, by_us * 1000 - before_ns)
    if "spanID" in span or "operationName" in span:
        _mark_as_jaeger(span, by_us)
    else:
        _mark_in_attributes(span, by_us)


def _move_times(value: Fields, names: Mapping[str, int], by_ns: int) -> None:
    for name, unit_ns in names.items():
        if isinstance(found := value.get(name), list):
            value[name] = [_later(each, unit_ns, by_ns) for each in found]
        elif found:
            value[name] = _later(found, unit_ns, by_ns)


def _mark_as_jaeger(span: Fields, by_us: int) -> None:
    warnings = [each for each in _listed(span.get("warnings")) if not _MOVED.search(str(each))]
    length = f"{by_us / 1000:.3f}".rstrip("0").rstrip(".")
    span["warnings"] = [*warnings, f"This span's timestamps were adjusted by {length}ms"]


def _mark_in_attributes(span: Fields, by_us: int) -> None:
    is_zipkin = "id" in span
    name = "tags" if is_zipkin else next((each for each in _OWN_TAGS if each in span), "attributes")
    key, amount = ("flocktime.moved_by_us", by_us) if is_zipkin else ("flocktime.moved_by_ns", by_us * 1000)
    others = span.get(name)
    if isinstance(others, dict) or not (others or name == "attributes"):
        span[name] = (others or {}) | {key: str(amount)}
    else:
        others = [each for each in _listed(others) if not (isinstance(each, dict) and _first(each, _KEY)[1] == key)]
        mark = {"Key": key, "Value": {"Type": "INT64", "Value": amount}}
        span[name] = [*others, mark if name == "Attributes" else {"key": key, "value": {"intValue": str(amount)}}]


def _listed(found: Any) -> list[Any]:
    """Return ``found`` as a list. Wrap a non-empty value of any other type, so that rewriting the field does not lose it."""
    if isinstance(found, list):
        return found
    return [found] if found else []


def _later(found: Any, unit_ns: int, by_ns: int) -> Any:
    """Return the wall time ``found`` plus ``by_ns``.

    If ``found`` is a number, the result has the same unit. If it is a string such as ``2026-03-01T12:00:00Z``, the result is a
    string with at least six fractional digits.
    """
    if isinstance(found, str) and (date := _DATE.fullmatch(found)):
        day, between, time, fraction, zone = date.groups(default="")
        with suppress(ValueError, OverflowError):
            moment = datetime.fromisoformat(f"{day} {time}.{fraction[:6]:0<6}") + timedelta(microseconds=by_ns // 1000)
            return moment.isoformat(between, "microseconds") + fraction[6:] + zone
    number = _number(found)
    if type(number) is not int or isinstance(found, dict):
        raise LogError(
            f"the time {described(found)} cannot be corrected: write it as a number or as 2026-03-01T12:00:00Z"
        )
    # Wrap around at 64 bits, because a negative duration is stored as an unsigned 64-bit number.
    moved = (number + by_ns // _unit_ns(number, unit_ns)) % (1 << 64)
    return str(moved) if isinstance(found, str) else moved
