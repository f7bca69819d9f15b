"""``Waiters``: the readers of a feed that wait for events in one event loop."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flocktime.events._waiting import wake_task

if TYPE_CHECKING:
    import asyncio


class Waiters:
    """A group of tasks that are woken together, by ``wake`` or after ``timeout`` seconds.

    The tasks share one timer, and a publishing thread wakes them with one system call. Any thread may call ``wake``. The other
    methods belong to the thread of the loop.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, timeout: float) -> None:
        self._loop = loop
        #: Each task has a future of its own, because cancelling a task cancels the future that it awaits.
        self._futures: dict[asyncio.Future[None], None] = {}
        self._woken: asyncio.Future[None] = loop.create_future()
        self._woken.add_done_callback(self._resume_tasks)
        self._timer = loop.call_later(timeout, self.wake)

    @property
    def is_open(self) -> bool:
        """Whether further tasks can join the group."""
        return not self._woken.done()

    @property
    def is_empty(self) -> bool:
        """Whether all tasks have left the group."""
        return not self._futures

    async def wait(self) -> None:
        """Join the group, and leave it when it is woken."""
        future = self._loop.create_future()
        try:
            self._futures[future] = None
            await future
        finally:
            self._futures.pop(future, None)
            if not self._futures:
                self._timer.cancel()

    def wake(self) -> None:
        """Wake all tasks of the group."""
        wake_task(self._loop, self._woken)

    def _resume_tasks(self, _: object) -> None:
        for future in [*self._futures]:
            if not future.done():
                future.set_result(None)
