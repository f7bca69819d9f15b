"""``FieldStamps``: the timestamps in the field ``flocktime``, for a query without ``time`` on Redis or Kafka.

The windows of such a query follow the arrival. But producers send in the background, so an effect can arrive before its cause.
The ordered folds therefore compare these timestamps. A scan cannot do that, because it steps a window before the next arrives.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Final

from flocktime._backend import Timestamp
from flocktime._common.errors import InvalidTimestamp
from flocktime.stream._definition import QueryDefinition, ScanDefinition
from flocktime.stream.folds._values import _Collect, _First
from flocktime.stream.times import Columns

FIELD: Final = "flocktime"


class FieldStamps:
    """Adds the timestamps to the columns of a query with windows, or notices the timestamps for a new scan.

    Attributes:
        is_scan: Whether the query is a scan.
        of_entry: The field of the Redis entry that is being read. It overrides the record's field, which ``decode`` may have
            dropped, or which a service may have copied from the event that it reacts to.
        is_new_scan: Whether the query is a scan that can still be refused.
    """

    def __init__(self, *, is_scan: bool) -> None:
        self.is_scan = is_scan
        self._found: Timestamp | None = None
        self.of_entry: str | None = None
        self.is_new_scan = is_scan

    @classmethod
    def for_query(cls, query: QueryDefinition) -> FieldStamps | None:
        """Return ``None`` if the query has a ``time``, or if its results do not depend on the order."""
        if query.windowed.stream.time is not None:
            return None
        if isinstance(query, ScanDefinition):
            return None if query.any_order else cls(is_scan=True)
        if any(isinstance(fold, _First | _Collect) for _, fold in query.folds):
            return cls(is_scan=False)
        return None

    def reading(self, read: Callable[[Any], Any], *, stamped: bool) -> Callable[[Any], Any]:
        """Extend a reader. Unless the query is a scan, that reader must return all four ``Columns``."""

        def read_with_stamp(given: Any) -> Columns:
            time, arrival, key, _ = read(given)
            return time, arrival, key, self._stamp_of(given[1] if stamped else given)

        def read_and_notice(given: Any) -> Any:
            if self.is_new_scan and self._found is None:
                self._found = self._stamp_of(given[1] if stamped else given)
            return read(given)

        return read_and_notice if self.is_scan else read_with_stamp

    def check_scan(self, *, has_records: bool) -> None:
        """Refuse a new scan that has read a timestamp. Call this before its outcomes are delivered or its state is saved.

        A scan that has accepted records is never refused again, because a stream with ``time`` could not take over its states.
        """
        if self._found is not None:
            raise ValueError(
                f"this scan has no time, but its events have timestamps, such as {FIELD}='{self._found}'. In the order of "
                f"arrival, it would see effects before their causes. Use Stream(time='{FIELD}', max_delay=2). "
                "If the order does not change the final state, you can pass any_order=True to scan instead"
            )
        if has_records:
            self.is_new_scan = False

    def _stamp_of(self, record: Any) -> Timestamp | None:
        """Return ``None`` if the field is missing or invalid. The record then keeps its place in the order of arrival."""
        value: object
        if self.of_entry is not None:
            value = self.of_entry
        elif isinstance(record, (dict, Mapping)):  # The check for a dict is several times as fast.
            value = record.get(FIELD)
        else:
            value = getattr(record, FIELD, None)
        if isinstance(value, str):
            try:
                return Timestamp.from_str(value)
            except InvalidTimestamp:
                return None
        return value if isinstance(value, Timestamp) else None
