"""Makes the backend's buffer generic in its event type, without wrapping ``push``, ``pop`` or ``drain`` at run time."""

from __future__ import annotations

from types import GenericAlias
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from flocktime._backend import EventBuffer as BackendBuffer

Event = TypeVar("Event", default=Any)

if TYPE_CHECKING:
    from datetime import timedelta

    from flocktime._backend import Timestamp

    class TypedBuffer(BackendBuffer, Generic[Event]):
        """The backend's methods that take or return events."""

        def push(
            self, event: Event, timestamp: Timestamp | None = None, *, timeout: float | timedelta | None = None
        ) -> Timestamp: ...
        def pop(self, timeout: float | timedelta | None = None) -> tuple[Timestamp, Event]: ...
        def drain(self, max: int | None = None) -> list[tuple[Timestamp, Event]]: ...

else:

    class TypedBuffer(BackendBuffer):
        """Subscriptable like ``queue.Queue``. Deriving from ``Generic`` would break ``class Mine(Generic[T], EventBuffer)``."""

        __slots__ = ()
        __class_getitem__ = classmethod(GenericAlias)
