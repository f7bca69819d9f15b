"""The embedded member under uWSGI, which forks its workers from C without telling Python.

A worker hangs for ever if another thread of the master holds the GIL or a logging lock during the fork, or waits for the GIL.
The master therefore takes its turns in the main thread, during the wait at startup. Its member needs no GIL, and keeps answering
the other hosts while the application loads. After that, a worker takes over.

HAZARD: to hand over, a thread of the master runs Python once, briefly. ``_HANDOVER_S`` makes a fork at that moment
unlikely, but only uWSGI's ``py-call-uwsgi-fork-hooks`` makes such a fork safe.
"""

from __future__ import annotations

import atexit
import os
import sys
import weakref
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from types import ModuleType
from typing import Any, Final

from flocktime import Clock
from flocktime._process.log import logger
from flocktime.flock._page_files import read_report
from flocktime.integrations._instrument import member_log
from flocktime.integrations._instrument.member import Candidate, held_lock
from flocktime.integrations._instrument.variables import Membership

#: The master has forked its first workers by then, and is between two of its checks for dead workers, which are a second apart.
_HANDOVER_S: Final = 2.5
#: A host page follows the time of its last member for twice as long.
_VACANT_S: Final = 30.0


def uwsgi_candidate(clock: Clock, page: Path, membership: Membership) -> Candidate | None:
    """Return the candidate for a process that uWSGI will fork unsafely, or ``None`` if an ordinary candidate will do."""
    uwsgi = _find_uwsgi()
    if uwsgi is None:
        return None
    if hasattr(uwsgi, "has_threads"):  # the module is still empty while sitecustomize.py runs
        if uwsgi.worker_id() > 0 or uwsgi.masterpid() not in (0, os.getpid()):
            return None
        if _forks_safely(uwsgi):
            return None
    return _PreforkCandidate(clock, page, membership, uwsgi)


class _PreforkCandidate(Candidate):
    """A candidate that takes no turn in the background until its process is a worker."""

    def __init__(self, clock: Clock, page: Path, membership: Membership, uwsgi: Any) -> None:
        super().__init__(clock, page, membership)
        self._uwsgi = uwsgi
        self._first_pid = os.getpid()
        #: Any worker can write to this descriptor, which wakes the thread of the first process.
        self._wakeup = os.eventfd(0)
        self._is_waiting = held_lock()
        #: Only one worker can read from this descriptor, so only that worker warns.
        self._warning = os.eventfd(1, os.EFD_CLOEXEC | os.EFD_NONBLOCK)

    def start(self) -> None:
        self._start_thread(self._run_in_first_process)
        if self._is_stopped:
            return
        self._is_waiting.acquire()
        atexit.register(self.stop)
        _add_post_fork_hook(self._uwsgi, self._enter_worker)
        self.poll()
        if self._flock is None and not getattr(self._uwsgi, "has_threads", False):
            self._replace_killed_member()

    def poll(self) -> None:
        if not self._is_stopped:
            self._try_turn()
        if self._flock is None:
            self._lock.release()  # this turn may be the last, and the lock would keep other candidates out

    def _replace_killed_member(self) -> None:
        """Join although the host page seems to have a member, because without threads no worker will try again.

        A reload ends the previous member like a kill, because the master runs no exit handlers. If that member has left
        no token in the lock, the turn has not replaced it.
        """
        with suppress(OSError):  # the turn has reported it
            if self._has_publisher() and self._lock.acquire():
                self._join()
        self.poll()

    def _wake(self) -> None:
        super()._wake()
        if os.getpid() == self._first_pid:
            self._wake_first_process()

    def _wake_first_process(self) -> None:
        with suppress(OSError):  # the program may have closed all files
            os.eventfd_write(self._wakeup, 1)

    def _enter_worker(self) -> None:
        if self._is_stopped or self._uwsgi.worker_id() == 0:  # mules and spoolers run the hook too
            return
        # Without a master, the first process forks the others and then becomes a worker.
        is_first_process = os.getpid() == self._first_pid
        if is_first_process or _forks_safely(self._uwsgi):
            self._wake_first_process()
        if not is_first_process:
            self._reset()
            self._check_vacancy()
            self._start_thread(self._run_in_worker)

    def _check_vacancy(self) -> None:
        """Warn once if the workers have left the host without a member."""
        if _forks_safely(self._uwsgi) or self._has_publisher() or read_report(self._page, _VACANT_S):
            return
        with suppress(OSError):
            os.eventfd_read(self._warning)
            logger().warning(
                "this host has had no flock member for %g s, because uWSGI's workers end too soon (see max-requests and idle). "
                "Set py-call-uwsgi-fork-hooks = true in uWSGI's configuration, so that the master is the member",
                _VACANT_S,
            )

    def _run_in_first_process(self) -> None:
        self._is_waiting.release()
        os.eventfd_read(self._wakeup)
        if not self._is_stopped and (self._uwsgi.worker_id() > 0 or _forks_safely(self._uwsgi)):
            self._run()
            return
        try:
            self._resign()
        finally:
            self._finished.release()

    def _run_in_worker(self) -> None:
        if self._stopping.acquire(timeout=_HANDOVER_S):
            self._finished.release()
            return
        if self._uwsgi.masterpid() != 0 and not _forks_safely(self._uwsgi):
            self._ask_for_handover()
        self._run()

    def _ask_for_handover(self) -> None:
        """The master stays the member if this worker could not succeed it, usually because the worker has changed its user."""
        if all(os.access(path, os.W_OK) for path in (self._page, self._page.parent)):
            self._wake_first_process()
        elif _is_first_worker(self._uwsgi):
            member_log.warn(
                "uWSGI's workers cannot write to %s or its directory, so the flock member cannot report its status or its "
                "problems. Set py-call-uwsgi-fork-hooks = true in uWSGI's configuration",
                self._page,
            )


def _find_uwsgi() -> Any:
    """Return the module of the uWSGI server that runs this process, or ``None``."""
    if hasattr(sys.modules.get("uwsgi"), "has_threads"):
        return sys.modules["uwsgi"]
    # sitecustomize.py runs before uWSGI has a module. uWSGI later fills an existing module of that name.
    programs = {Path(path).name for path in (os.path.realpath("/proc/self/exe"), *sys.argv[:1])}
    if programs & {"uwsgi", "uwsgi-core", "pyuwsgi"}:
        return sys.modules.setdefault("uwsgi", ModuleType("uwsgi"))
    return None


def _forks_safely(uwsgi: Any) -> bool:
    """Whether the master may run Python threads, because it takes the GIL for each fork."""
    return uwsgi.opt.get("py-call-uwsgi-fork-hooks") in (True, b"true", b"1", b"yes", b"on")


def _is_first_worker(uwsgi: Any) -> bool:
    """Whether this is worker 1, and not a replacement. Only that process warns about settings."""
    if uwsgi.worker_id() != 1:
        return False
    return bool(uwsgi.masterpid() == 0 or uwsgi.workers()[0]["respawn_count"] == 0)


def _add_post_fork_hook(uwsgi: Any, callback: Callable[[], None]) -> None:
    previous = getattr(uwsgi, "post_fork_hook", None)

    def hook() -> None:
        try:
            callback()
        finally:
            if previous is not None:
                previous()

    uwsgi.post_fork_hook = hook
    # uWSGI has only one hook, and importing uwsgidecorators overwrites it. That frees this function, and we wrap the new hook.
    weakref.finalize(hook, _add_post_fork_hook, uwsgi, callback).atexit = False
