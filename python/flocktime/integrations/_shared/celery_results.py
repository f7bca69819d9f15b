"""Timestamps in the results of Celery tasks.

Celery has no signal for storing or fetching a result, so this module wraps methods of its result backends. The timestamp is one
more key in the record of a result. Processes without flocktime ignore that key.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context
from datetime import UTC, datetime, timedelta
from functools import cache, wraps
from math import inf
from typing import Any, Final

from flocktime import ClockError, Timestamp
from flocktime._process.log import is_due, logger
from flocktime.integrations._shared import messages
from flocktime.integrations._shared.carriers import HEADER
from flocktime.integrations._shared.celery_tasks import explicit_clock, is_implicit, stamp
from flocktime.integrations._shared.context import outcome
from flocktime.integrations._shared.receiving import receive_response

_OLDEST_TESTED: Final = (5, 3)


@cache
def wrap_backend(backend: Any) -> None:
    """Wrap the base class of all backends, once."""
    store, fetch = backend._get_result_meta, backend.meta_from_decoded
    backend._get_result_meta = _after(store, _add_timestamp)
    backend.meta_from_decoded = _after(fetch, _merge_timestamp)


@cache
def wrap_rpc_backend(backend: Any) -> None:
    """Wrap the RPC backend, which builds its own records, once."""
    backend._to_result = _after(backend._to_result, _add_timestamp)


@cache
def wrap_redis_backend(backend: Any) -> None:
    """On Redis, the last task of a chord reads the others' values from a list without their records. Fetch these too."""
    unpack = backend._unpack_chord_result

    @wraps(unpack)
    def unpack_and_fetch(backend: Any, entry: Any, decode: Callable[[Any], Any], *args: Any, **kwargs: Any) -> Any:
        backend.get_task_meta(decode(entry)[1])
        return unpack(backend, entry, decode, *args, **kwargs)

    backend._unpack_chord_result = unpack_and_fetch


def _after(method: Callable[..., Any], handle: Callable[[dict[str, Any]], None]) -> Callable[..., Any]:
    """Pass each record that a method returns to ``handle``."""

    @wraps(method)
    def handled(*args: Any, **kwargs: Any) -> Any:
        record = method(*args, **kwargs)
        try:
            handle(record)
        except ClockError:
            logger().exception("the result of a Celery task is handled without its timestamp")
        return record

    return handled


def _add_timestamp(record: dict[str, Any]) -> None:
    stamp(record)
    if HEADER not in record:
        return
    timestamp = Timestamp.from_hex(record[HEADER])
    # A failure is also stored for the rest of a chain, and the caller may see any of these records first.
    if record.get("status") in ("SUCCESS", "FAILURE") and outcome.get() is None:
        outcome.set(timestamp)
    # The SQL backend stores only its own columns, and is the one that asks for a datetime. There, that time stands in.
    if isinstance(done := record.get("date_done"), datetime) and _knows_date_done():
        later = timestamp.to_datetime() + timedelta(microseconds=1)
        # Celery 5.3 stores UTC without a zone.
        record["date_done"] = later.astimezone(done.tzinfo) if done.tzinfo else later.replace(tzinfo=None)


def _knows_date_done() -> bool:
    """Whether we have tested what that column means in this version. Celery deletes results by it."""
    version = sys.modules["celery"].VERSION[:2]
    if version >= _OLDEST_TESTED:
        return True
    if is_due("old Celery", inf):
        logger().warning(
            "results in the SQL backend of Celery %d.%d carry no timestamps, so events may be out of order. "
            "Upgrade Celery to %d.%d or newer",
            *version,
            *_OLDEST_TESTED,
        )
    return False


def _merge_timestamp(record: dict[str, Any]) -> None:
    clock = explicit_clock()
    if HEADER in record:
        value = record.pop(HEADER)
        if is_implicit():
            copy_context().run(messages.merge_response, [value], None)  # no other layer sees this message
        if clock is not None:
            receive_response(clock, {HEADER: value})
    elif isinstance(done := record.get("date_done"), datetime):
        aware = done if done.tzinfo else done.replace(tzinfo=UTC)
        if is_implicit():
            with suppress(ClockError):  # the next message reports it
                messages.clock.now_after(Timestamp.from_datetime(aware, epoch=messages.clock.epoch))
        if clock is not None:
            clock.now_after(Timestamp.from_datetime(aware, epoch=clock.epoch))
