"""Keeps the events of ``in_order_async.aclose`` for a later call, if the caller discards them in a cancelled scope.

A cancelled ``await`` usually has no effect, so programs call ``aclose`` in a ``finally`` block, and fetch the events with a
second call. Other programs use the results of both calls. Both kinds should get each event once.

Compiled code, such as msgspec, can read a list without calling its methods. If only such code has read the first result, the
second call returns the events again. Such a program must pass ``list(events)`` to that code.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any

from flocktime.order.merge import Ordered


class ReturnedIfUnread(list[Ordered]):
    """A list that passes its events to ``take_back`` if it is freed before anything has read them."""

    def __init__(self, events: list[Ordered], take_back: Callable[[list[Ordered]], None]) -> None:
        super().__init__(events)
        self._take_back = take_back
        self._is_read = False

    def __iter__(self) -> Iterator[Ordered]:
        self._is_read = True
        return super().__iter__()

    def __getitem__(self, index: Any) -> Any:
        self._is_read = True
        return super().__getitem__(index)

    # The next four methods of ``list`` read the events without calling ``__iter__`` or ``__getitem__``.

    def __reversed__(self) -> Iterator[Ordered]:
        self._is_read = True
        return super().__reversed__()

    def __add__(self, other: Any) -> Any:
        return self[:] + other

    def __radd__(self, other: Any) -> Any:
        self._is_read = True
        return NotImplemented  # With a result, ``stored += events`` would no longer extend ``stored`` in place.

    def copy(self) -> list[Ordered]:
        return [*self]

    def __reduce__(self) -> tuple[Any, ...]:
        """Copy and pickle as a plain list, because ``take_back`` refers to the whole merge."""
        return list, ([*self],)

    def __del__(self) -> None:
        if not self._is_read:
            self._take_back([*self])
