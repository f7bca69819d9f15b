"""Runs a member until it is closed, until its clock is freed, or until a new ``Flock`` needs its port or page.

A ``Flock`` holds its clock, so the member runs as long as either is in use.
"""

from __future__ import annotations

import gc
import os
import weakref
from collections.abc import Callable, Iterable

from flocktime._backend import Clock, FlockMember
from flocktime._common.quoting import printable
from flocktime.flock._listening import are_in_conflict
from flocktime.flock._problems import ProblemLog
from flocktime.flock._threads import PeerLookup, StateCallbacks
from flocktime.flock.status import FlockStatus, StateChange, read_status

#: Threads and the garbage collector change this set without a lock, so iterate over a copy.
_running: set[RunningMember] = set()


class RunningMember:
    """A member and its threads, which continue after their ``Flock`` was dropped.

    Args:
        flock: the object through which the user can still reach this member.
        clock: the clock whose end stops this member.
    """

    def __init__(self, flock: object, member: FlockMember, clock: Clock, name: str, max_drift_us: int) -> None:
        self._flock = weakref.ref(flock)
        self._member = member
        self._clock = weakref.ref(clock)
        self._kept_clock: Clock | None = None
        self._name = name
        self._max_drift_us = max_drift_us
        self._page = None if clock.page is None else os.path.realpath(clock.page.path)
        self._callbacks = StateCallbacks(member)
        self._problems: ProblemLog | None = None
        self.lookup: PeerLookup | None = None
        self._finalizer = weakref.finalize(clock, self._end)
        self._finalizer.atexit = False  # other exit handlers may still use the clock
        _running.add(self)

    def status(self, clock: Clock) -> FlockStatus:
        """The status of the member and of its clock."""
        error = None if self.lookup is None else self.lookup.error
        return read_status(self._member, self._name, clock, float(self._max_drift_us), error)

    def log_problems(self, clock: Clock, every_s: float) -> None:
        """Start the thread that logs the member's problems."""
        drop_warning = None
        if self._page is not None:  # Other processes may still use the host page, which this process cannot see.
            drop_warning = (
                f"flock member {printable(self._name)} has stopped, because its Flock and its clock were garbage-collected. "
                f"It no longer synchronises the host page {self._page}. Keep a reference to the Flock until you close it"
            )
        self._problems = ProblemLog(clock, self.status, every_s, drop_warning)

    def look_up_peers(self, find: Callable[[], Iterable[str]], every_s: float) -> None:
        """Start a ``PeerLookup``. The member then runs until it is closed."""
        self.lookup = PeerLookup(self._member, find, every_s)
        self._kept_clock = self._clock()

    def add_callback(self, callback: Callable[[StateChange], object]) -> None:
        """Start the thread of a callback. The member then runs until it is closed, because it may exist only for the callback."""
        self._callbacks.add(callback)
        self._kept_clock = self._clock()

    def close(self) -> None:
        """Stop the member, and wait a moment for its threads."""
        if not self._member.detached:
            if self._problems is not None:
                self._problems.stop()
            if self.lookup is not None:
                self.lookup.stop()
        self._finalizer.detach()
        self._end()
        self._callbacks.stop()

    @property
    def is_dropped(self) -> bool:
        """Whether the member's ``Flock`` was freed, so that nobody can close it."""
        return self._flock() is None

    def occupies(self, address: str | None, page: str | None) -> bool:
        """Whether this member keeps another member from listening on the address, or from publishing to the page."""
        if not self._member.running:
            return False
        if page is not None and os.path.realpath(page) == self._page:
            return True
        own_address = self._member.address
        return address is not None and own_address is not None and are_in_conflict(own_address, address)

    def _end(self) -> None:
        """The garbage collector can call this at any time, so it must neither log nor wait for a Python thread."""
        self._member.stop()
        _running.discard(self)


def stop_dropped_members(address: str | None, page: str | None) -> None:
    """Free a port and a host page for a new member, as an application factory needs when it runs a second time."""
    rivals = [each for each in _running.copy() if each.occupies(address, page)]
    if not all(each.is_dropped for each in rivals):
        gc.collect()  # only a reference cycle may still hold the ``Flock``
    for each in rivals:
        if each.is_dropped:
            each.close()
