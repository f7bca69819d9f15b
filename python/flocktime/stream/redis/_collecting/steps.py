"""Runs the same collector with or without asyncio.

The collector is a generator of *steps*: panes to deliver, calls to await, and pauses. ``perform`` and ``perform_async``
execute these steps.
"""

from __future__ import annotations

import atexit
import threading
import time
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from inspect import isawaitable
from typing import Any, Final, TypeVar
from weakref import WeakKeyDictionary

from flocktime._process.cancel_scopes import delaying_cancellation
from flocktime.stream._stopping import GRACE_S, Flag, stopped_by_sigterm
from flocktime.stream.outcomes import Pane

T = TypeVar("T")


@dataclass
class Await:
    """A step that asks ``perform_async`` to await a call, and to store its result or its exception here."""

    awaitable: Awaitable[object]
    result: object = None
    error: Exception | None = None


#: A generator of steps that returns ``T``. A ``float`` step is a pause in seconds.
Steps = Generator[Pane | Await | float, None, T]

#: The loops that are still open, for ``_LeaveAtExit``. Each key is the argument ``leaving`` of a call of ``perform``, and its
#: value is the thread that last fetched a pane from that loop.
_loops: Final[WeakKeyDictionary[Steps[None], threading.Thread]] = WeakKeyDictionary()


def awaited(result: object) -> Steps[Any]:
    """Use ``yield from awaited(call())`` in place of ``await``. The result of a synchronous call is returned unchanged."""
    if not isawaitable(result):
        return result
    step = Await(result)
    yield step
    if step.error is not None:
        raise step.error
    return step.result


def perform(
    steps: Callable[[Flag], Steps[None]], leaving: Steps[None], releasing: Steps[None], stop: Flag | None
) -> Generator[Pane]:
    """Execute the steps synchronously, and yield the panes.

    ``leaving`` and ``releasing`` are generators of cleanup steps. ``leaving`` runs when the loop ends. ``releasing`` frees the
    lease if SIGTERM terminates the process before the loop has ended. With a synchronous client, neither generator yields
    anything, so a single ``next`` runs it to completion.
    """
    _loops[leaving] = threading.current_thread()
    with stopped_by_sigterm(lambda: next(releasing, None)) if stop is None else nullcontext(stop) as flag:
        try:
            for step in steps(flag):
                if isinstance(step, Pane):
                    yield step
                    _loops[leaving] = threading.current_thread()
                elif isinstance(step, Await):
                    raise TypeError("the client or aside has returned an awaitable: use results_async")
                else:
                    time.sleep(step)
        finally:
            next(leaving, None)


class _LeaveAtExit:
    """Saves the checkpoint and releases the lease of each loop that is still open at exit.

    The generator's own ``finally`` block is not enough. A variable or a traceback can keep the generator alive until so late in
    the interpreter's shutdown that Redis can no longer be called.
    """

    def __del__(self) -> None:
        for leaving, thread in list(_loops.items()):
            # Skip a loop whose daemon thread still runs, because that thread may be changing the collector.
            if thread is threading.current_thread() or not thread.is_alive():
                next(leaving, None)


# An exit handler may still fetch panes, so the cleanup must run after all exit handlers, but before Python unloads modules.
# That is when Python releases the handlers' arguments. So register a handler that does nothing, with a ``_LeaveAtExit`` as its
# argument. Releasing that argument calls its ``__del__``.
atexit.register(lambda _: None, _LeaveAtExit())


async def perform_async(steps: Steps[None], leaving: Steps[None]) -> AsyncGenerator[Pane]:
    import asyncio  # Imported late, because it takes longer to import than this package.

    async def complete(step: Await) -> None:
        try:
            step.result = await step.awaitable
        except Exception as error:
            step.error = error

    async def leave() -> None:
        with suppress(TimeoutError):  # If Redis does not answer in time, the lease expires by itself.
            for step in leaving:
                assert isinstance(step, Await)
                # Each call has its own timeout, so that the time for encoding a large state between calls is not included.
                async with asyncio.timeout(GRACE_S):
                    await complete(step)

    try:
        for step in steps:
            if isinstance(step, Pane):
                yield step
            elif isinstance(step, Await):
                await complete(step)
            else:
                await asyncio.sleep(step)
    finally:
        await delaying_cancellation(leave())
