"""Keeps the events of ``in_order_async.aclose`` for a later call, if the caller discards them in a cancelled scope.

A cancelled ``await`` usually has no effect, so programs call ``aclose`` in a ``finally`` block, and fetch the events with a
second call. Other programs use the results of both calls. Both kinds must get each event once.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from flocktime.order.merge import Ordered


class ReturnedIfUnread(list[Ordered]):
    """A list that moves its events to ``unread`` if it is freed before anything has iterated over it or indexed it."""

    def __init__(self, events: list[Ordered], unread: list[Ordered]) -> None:
        super().__init__(events)
        self._unread = unread
        self._is_read = False

    def __iter__(self) -> Iterator[Ordered]:
        self._is_read = True
        return super().__iter__()

    def __getitem__(self, index: Any) -> Any:
        self._is_read = True
        return super().__getitem__(index)

    def __del__(self) -> None:
        if not self._is_read:
            self._unread.extend(self)
