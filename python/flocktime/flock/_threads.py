"""Waits for a flock member, and the threads that run a user's code.

Neither the member nor its clock ever waits for them.
"""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Final

from flocktime._backend import FlockMember
from flocktime._common.arguments import seconds
from flocktime._common.errors import FlockError, NotReady
from flocktime._process.cancel_scopes import delaying_cancellation
from flocktime._process.deadline import Deadline
from flocktime._process.monotonic import greenlet_sleep
from flocktime.flock._arguments import peer_names
from flocktime.flock._problems import problems, suspects_text
from flocktime.flock.status import FlockState, FlockStatus, StateChange, Suspect

_Entry = tuple[int, FlockState, list[tuple[str, int, float | None, float | None]]]

#: How long ``close`` waits for a user's code that is still running.
_CLOSE_TIMEOUT_S: Final = 0.5
#: A member that stops ends a wait for changes at once, so this may be long.
_CHANGE_TIMEOUT_S: Final = 3600.0
#: A wait for readiness polls this often, as does a greenlet that waits for changes. A thread that waits for a coroutine could
#: not be cancelled.
_POLL_S: Final = 0.02
#: How soon ``peers`` is called again if it fails or returns too few peers for a quorum. The pause then doubles.
_FIRST_RETRY_S: Final = 0.25
#: The longest pause while there is no peer at all, or while too few peers answer.
_EMPTY_RETRY_S: Final = 2.0
#: With fewer addresses, a member cannot hear three others, because one address may be its own.
_MIN_PEERS: Final = 4


async def run_in_own_thread(call: Callable[[], None]) -> None:
    """Run a blocking clean-up while the event loop goes on. The call runs even if this task is cancelled.

    The loop's own thread pool may be full of calls that wait for something else.
    """
    import asyncio  # takes longer to import than this package

    pool = ThreadPoolExecutor(1, thread_name_prefix="flocktime-close")
    try:
        running = asyncio.get_running_loop().run_in_executor(pool, call)
        # Without ``shield``, a cancellation would withdraw the call if its thread has not begun it yet.
        await delaying_cancellation(asyncio.shield(running))
    finally:
        pool.shutdown(wait=False)


class PeerLookup:
    """Calls ``find`` at once, and then every ``every_s`` seconds in its own thread. If that fails, the peers stay.

    After a failure, and while too few peers are listed or answer, the next call comes sooner: services register one after the
    other, and a registry may still list former members.

    Raises:
        ValueError: the first call fails.
    """

    def __init__(self, member: FlockMember, find: Callable[[], Iterable[str]], every_s: float) -> None:
        self._member = member
        self._find = find
        self._every_s = every_s
        self._stopping = threading.Event()
        #: Why the latest call failed, or ``None``.
        self.error: str | None = None
        #: How many entries the latest successful call has returned.
        self.count = 0
        failure = self._update()
        if failure is not None:
            raise ValueError(f"peers() failed: {self.error}") from failure
        self._thread = threading.Thread(target=self._run, name="flocktime-peers", daemon=True)
        self._thread.start()

    def stop(self) -> None:
        """Ignore all further results, and wait a moment for a call that is running."""
        self._stopping.set()
        if self._thread is not threading.current_thread():
            self._thread.join(_CLOSE_TIMEOUT_S)

    def _run(self) -> None:
        retry_s = _FIRST_RETRY_S
        while True:
            if self.error is None and self.count >= _MIN_PEERS:
                pause_s, retry_s = self._every_s, _FIRST_RETRY_S
            else:
                pause_s = min(retry_s, self._every_s, self._every_s if self.count else _EMPTY_RETRY_S)
                retry_s = 2 * pause_s
            self._pause(pause_s)
            if self._stopping.is_set():
                return
            self._update()

    def _pause(self, left_s: float) -> None:
        while left_s > 0:
            if self._stopping.wait(min(left_s, _EMPTY_RETRY_S)) or self._member.misses_peers:
                return
            left_s -= _EMPTY_RETRY_S

    def _update(self) -> Exception | None:
        try:
            names = peer_names(self._find())
            if not self._stopping.is_set():
                self._member.set_peers(names)
        except Exception as error:
            self.error = f"{type(error).__name__}: {error}"
            return error
        self.error, self.count = None, len(names)
        return None


class StateCallbacks:
    """Calls each callback with the current state and then with every change, in order, from a thread of its own.

    With a shared thread, a callback that never returns would block all the others, and a fork could leave a shared lock locked.
    """

    def __init__(self, member: FlockMember) -> None:
        self._member = member
        self._threads: list[threading.Thread] = []

    def add(self, callback: Callable[[StateChange], object]) -> None:
        """Start the thread of a callback.

        Raises:
            FlockError: this is a forked child, where the state never changes.
        """
        if self._member.detached:
            raise FlockError("the flock's member belongs to the parent of this process")
        is_running, current = self._member.running, self._member.wait(0, 0.0)[-1]  # before the thread starts
        changes = self._changes(current, is_running=is_running)
        thread = threading.Thread(target=_call, args=(callback, changes), name="flocktime-on-state", daemon=True)
        thread.start()
        self._threads.append(thread)

    def stop(self) -> None:
        """Wait a moment until the callbacks have handled the end of the member, which was stopped before."""
        deadline = Deadline(_CLOSE_TIMEOUT_S)
        for thread in tuple(self._threads):
            if thread is not threading.current_thread():
                thread.join(deadline.left())

    def _changes(self, current: _Entry, *, is_running: bool) -> Iterator[StateChange]:
        """The current state, then each change, and last the end of the member, which is not in its log."""
        serial, entries = current[0], [current] if is_running else []
        while is_running or entries:
            for serial, state, wrong in entries:
                yield StateChange(serial, state, tuple(Suspect(*each) for each in wrong))
            is_running = self._member.running
            entries = _wait(self._member, serial)
        yield StateChange(serial + 1, self._member.report()["status"], ())


def _call(callback: Callable[[StateChange], object], changes: Iterable[StateChange]) -> None:
    for change in changes:
        try:
            callback(change)
        except Exception as error:
            thread = threading.current_thread()
            threading.excepthook(threading.ExceptHookArgs((type(error), error, error.__traceback__, thread)))


def _wait(member: FlockMember, serial: int) -> list[_Entry]:
    """``FlockMember.wait``, during which greenlets run."""
    if (sleep := greenlet_sleep()) is None:
        return member.wait(serial, _CHANGE_TIMEOUT_S)
    while not (found := member.wait(serial, 0.0)) and member.running:
        sleep(_POLL_S)
    return found


class ReadyWait:
    """One wait until a member is synchronised, in a thread (``wait``) or in a coroutine (``wait_async``).

    Both raise ``NotReady`` if the timeout passes, or if the member will never be synchronised.
    """

    def __init__(
        self,
        member: FlockMember,
        status: Callable[[], FlockStatus],
        *,
        steers: bool,
        timeout: float | timedelta | None,
    ) -> None:
        self._member = member
        self._status = status
        self._steers = steers
        self._timeout_s = math.inf if timeout is None else seconds("timeout", timeout)
        self._deadline = Deadline(self._timeout_s)

    def wait(self) -> None:
        for pause_s in self._pauses():
            time.sleep(pause_s)

    async def wait_async(self) -> None:
        """Poll, because a blocked thread cannot be cancelled, and a few such threads would exhaust the loop's thread pool."""
        import asyncio  # as in `run_in_own_thread`

        for pause_s in self._pauses():
            await asyncio.sleep(pause_s)

    def _pauses(self) -> Iterator[float]:
        """How long to wait before each further look at the member. Ends when it is synchronised."""
        if not self._steers:
            raise NotReady("this member monitors only (steer=False): it is never synchronised")
        while (status := self._status()).state != "synchronised":
            if not self._member.running:
                failure = status.io.get("failure")
                reason = f" ({failure})" if failure else ""
                raise NotReady(f"this member is {status.state}{reason}: it will not be synchronised")
            left_s = self._deadline.left()
            if not left_s:
                raise NotReady(f"not synchronised after {self._timeout_s:g} s: {_explanation(status)}")
            yield min(left_s, _POLL_S)


def _explanation(status: FlockStatus) -> str:
    reasons = [f"{status.state}, {status.peers_heard} of {len(status.peers)} peers heard, {status.voters} voted"]
    if distant := status.distant_peers():
        reasons.append(f"beyond the drift limit: {suspects_text(distant)}")
    return "; ".join([*reasons, *problems(status).values()])
