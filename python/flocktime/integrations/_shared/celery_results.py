"""Timestamps in the results of Celery tasks.

Celery has no signal for storing or fetching a result, so this module wraps methods of its result backends. The timestamp is one
more key in the record of a result. Processes without flocktime ignore that key.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context
from datetime import UTC, datetime, timedelta
from functools import cache, wraps
from typing import Any

from flocktime import ClockError, Timestamp
from flocktime._common.log import logger
from flocktime.integrations._shared import messages
from flocktime.integrations._shared.carriers import HEADER
from flocktime.integrations._shared.celery_tasks import explicit_clock, is_implicit, stamp
from flocktime.integrations.headers import extract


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
    # The SQL backend stores only its own columns, and is the one that asks for a datetime. There, that time stands in.
    if HEADER in record and isinstance(done := record.get("date_done"), datetime):
        timestamp = Timestamp.from_hex(record[HEADER])
        record["date_done"] = (timestamp.to_datetime() + timedelta(microseconds=1)).astimezone(done.tzinfo)


def _merge_timestamp(record: dict[str, Any]) -> None:
    clock = explicit_clock()
    if HEADER in record:
        value = record.pop(HEADER)
        if is_implicit():
            copy_context().run(messages.merge_response, [value], None)  # no other layer sees this message
        if clock is not None:
            extract(clock, {HEADER: value})
    elif isinstance(done := record.get("date_done"), datetime):
        aware = done if done.tzinfo else done.replace(tzinfo=UTC)
        if is_implicit():
            with suppress(ClockError):  # the next message reports it
                messages.clock.now_after(Timestamp.from_datetime(aware, epoch=messages.clock.epoch))
        if clock is not None:
            clock.now_after(Timestamp.from_datetime(aware, epoch=clock.epoch))
