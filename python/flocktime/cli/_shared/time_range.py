"""``--since``, ``--until`` and ``--at``: times as people type them, or copy them from a log."""

from __future__ import annotations

import math
import re
import time
from argparse import ArgumentTypeError
from contextlib import suppress
from datetime import UTC, datetime, timedelta, tzinfo
from typing import Final, NamedTuple

from flocktime._common.unix_epoch import UNIX_EPOCH
from flocktime._logs.places import first_key, time_of
from flocktime._logs.times import SECOND_US, Times
from flocktime._logs.zones import CERTAIN
from flocktime._parsing.iso_times import iso_time
from flocktime.cli._shared.console import CommandError

_SECONDS: Final = {"s": 1, "m": 60, "h": 3600, "d": 86_400, "w": 604_800}
_AMOUNT: Final = r"(\d{1,5}(?:\.\d+)?) ?((?:second|sec|minute|min|hour|hr|day|week)s?|[smhdw])"
_DAYS_AGO: Final = {"today": 0, "yesterday": 1}
_HALF_DAY_US: Final = 12 * 3600 * SECOND_US


class _Reading(NamedTuple):
    us: int
    #: What the text has left open, as in ``Times.assumed``.
    assumed: frozenset[str] = frozenset()
    #: The ambiguous zone that the text states, such as ``CST``.
    zone: str = CERTAIN


class TimeRange(NamedTuple):
    """Both ends in microseconds since 1970, and a note if the user's times could be read in several ways."""

    since_us: float
    until_us: float
    note: str
    #: The ends that do not depend on ``--timezone``.
    fixed_us: tuple[int, ...] = ()
    #: The ambiguous zones that the ends state.
    zones: frozenset[str] = frozenset()


def instant(text: str) -> str:
    """The type of these options. It turns an age into a time, and only checks other times, whose date may depend on the logs."""
    text = text.strip()
    if text == "now" or re.fullmatch(rf"-?(?:{_AMOUNT} ?)+(?:ago)?", text):
        age_s = sum(float(number) * _SECONDS[unit[0]] for number, unit in re.findall(_AMOUNT, text))
        return (UNIX_EPOCH + timedelta(seconds=max(0, time.time() - age_s))).isoformat()
    _read(text, UTC, time.time_ns() // 1000)
    return text


def nearest_instant(text: str) -> int:
    """The type of ``--at``, in microseconds since 1970. The default zone is UTC, and a time of day is the nearest such time."""
    return _read(instant(text), UTC, time.time_ns() // 1000).us


def time_range(since: str | None, until: str | None, zone: tzinfo | None, end_us: int) -> TimeRange:
    """Read the results of ``instant``. ``end_us`` is the time of the last record, which supplies a missing date or year.

    A time of day in ``since`` is its last occurrence in the logs. In ``until``, it is the next occurrence after ``since``, or
    else on the day of the last record.
    """
    zone, first, last = zone or UTC, None, None
    if until is not None:
        last = _read(until, zone, _microseconds(_moment(end_us, zone).replace(hour=12, minute=0, second=0)))
        if "date" not in last.assumed:
            end_us = min(end_us, last.us)
    if since is not None:
        first = _read(since, zone, end_us - _HALF_DAY_US)
        if until is not None:
            last = _read(until, zone, first.us + _HALF_DAY_US - 60 * SECOND_US)
    readings = {"--since": first, "--until": last}
    shown = [f"{name} was read as {_shown(each.us, zone)}" for name, each in readings.items() if each and each.assumed]
    note = (
        f"{', and '.join(shown)}. If that is wrong, state the date and the offset, or pass --timezone" if shown else ""
    )
    if first and last and first.us > last.us:
        raise CommandError(f"--since {_shown(first.us, zone)} is later than --until {_shown(last.us, zone)}. Swap them")
    ends = [each for each in (first, last) if each]
    fixed_us = tuple(each.us for each in ends if "zone" not in each.assumed)
    zones = frozenset(each.zone for each in ends) - {CERTAIN}
    return TimeRange(first.us if first else -math.inf, last.us if last else math.inf, note, fixed_us, zones)


def _read(text: str, zone: tzinfo, near_us: int) -> _Reading:
    if key := first_key(text):
        return _Reading(time_of(key))
    written = text.strip("[]\"', ")
    day, _, time_of_day = written.partition(" ")
    if day in _DAYS_AGO:
        written = f"{datetime.now(zone).date() - timedelta(days=_DAYS_AGO[day])} {time_of_day}".strip()
    if not re.match(r"1\d{9}|\d{10}$", written):  # some Unix times look like a date without hyphens
        with suppress(ValueError):
            moment = iso_time(written)
            if moment.tzinfo is not None:
                return _Reading(_microseconds(moment))
            return _Reading(_microseconds(moment.replace(tzinfo=zone)), frozenset({"zone"}))
    if not re.search(r"(?<!\d)\d\d?:\d\d:\d\d", written):
        written = re.sub(r"(?<!\d)(\d\d?:\d\d)", r"\1:00", written, count=1)
    written = re.sub(r"^(?=\d:)", "0", written)
    written = re.sub(r"(?i)(?<=\d) ?([ap]m)\b", lambda half: f" {half[1].upper()}", written)
    times = Times(zone, near_us)
    found = times.of_field(written)
    if found is None:
        raise ArgumentTypeError(
            f"{text!r} is not a valid time. Use a time such as 14:00 or 2026-11-23T03:00:00Z, a time or timestamp from a log, "
            "or an age such as 1h30m or '10 minutes ago'"
        )
    stated = max(times.spans, default=CERTAIN)
    if "date" in times.assumed and "zone" in times.assumed:
        # The nearest occurrence must be chosen in the zone, which is not known to the parser of times.
        days = [_microseconds(_moment(found[0], zone) + timedelta(days=each)) for each in (-1, 0, 1)]
        return _Reading(min(days, key=lambda us: abs(us - near_us - 1)), frozenset(times.assumed), stated)
    return _Reading(found[0], frozenset(times.assumed), stated)


def _moment(us: int, zone: tzinfo) -> datetime:
    return (UNIX_EPOCH + timedelta(microseconds=us)).astimezone(zone)


def _microseconds(moment: datetime) -> int:
    return (moment - UNIX_EPOCH) // timedelta(microseconds=1)


def _shown(us: int, zone: tzinfo) -> str:
    return f"{_moment(us, zone):%Y-%m-%d %H:%M:%S} {zone}"
