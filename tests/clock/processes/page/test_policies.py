"""What a clock does if its lease is not renewed in time, under each policy ``on_expiry``.

The tests prevent renewals in two ways: the operating system refuses this process to write (a limit for the size of files), or
another process holds the page's lock. They run in forked children.
"""

from __future__ import annotations

import errno
import os
import resource
import signal
import sys
import threading
import time
import traceback
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from flocktime import Clock, EventBuffer, LeaseExpired, PageError, Timestamp
from flocktime.testing import ManualSource, SkewedSource
from tests.campaigns.host_page.records import memory
from tests.children import forked
from tests.clock.processes.page.work import now_after_refusals
from tests.stamps import NOW_US

POLICIES = ("block", "extend", "error")
#: Longer than every lease here.
LONG_US = 10_000_000
#: How long ``extend`` waits for another process.
BUSY_TIMEOUT_S = 10.0
UNPRIVILEGED = 65_534
#: Where the lock lies in the shared memory. It contains the thread id of its holder.
LOCK_AT, INIT = 36, 1
root_only = pytest.mark.skipif(os.geteuid() != 0, reason="only root may become another user")


@contextmanager
def _refused() -> Iterator[None]:
    """The operating system refuses this process writes beyond the first block of a file."""
    _, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (4096, hard))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (hard, hard))


@contextmanager
def _held(page: Path) -> Iterator[None]:
    """Another process holds the lock of the page, as if it were stopped during a write."""
    shared = memory(page)
    assert shared is not None
    with shared.open("r+b", buffering=0) as lock:

        def hold(thread: int) -> None:
            os.pwrite(lock.fileno(), thread.to_bytes(4, sys.byteorder), LOCK_AT)

        while any(os.pread(lock.fileno(), 4, LOCK_AT)):  # a renewal returns the timestamp before it releases the lock
            os.sched_yield()
        hold(INIT)
        try:
            yield
        finally:
            hold(0)


@pytest.mark.parametrize("policy", POLICIES)
def test_a_refused_renewal_stops_timestamps_at_the_bound(policy: Any, page: Path, tmp_path: Path) -> None:
    """Each policy raises an error with the reason at the bound. Timestamps continue as soon as the system permits writes."""

    def child() -> None:
        source = ManualSource(start_us=NOW_US)
        clock = Clock.open(page, source=source, on_expiry=policy)
        first = clock.now()
        assert clock.page is not None
        with _refused():
            source.advance(2_000_000)
            assert clock.now() > first, "the lease allows this"
            source.advance(LONG_US)
            for _ in range(3):
                error = _expired(clock)
                assert error.errno == errno.EFBIG or policy == "error"
                assert error.path == str(page)
                assert error.bound == clock.page.leased_until
                assert error.timestamp is not None
                assert error.timestamp.physical_us == NOW_US + 2_000_000 + LONG_US
        last = clock.last
        assert last is not None
        assert last < clock.page.leased_until
        assert now_after_refusals(clock).physical_us >= NOW_US + 2_000_000 + LONG_US
        assert clock.page.errno is None

    forked([child], tmp_path)


def _expired(clock: Clock) -> LeaseExpired:
    with pytest.raises(LeaseExpired) as caught:
        clock.now()
    return caught.value


def test_the_message_of_an_expired_lease(page: Path, tmp_path: Path) -> None:
    """The message names the file, how far the timestamp is beyond the lease, and why the renewal failed, also from a buffer."""

    def child() -> tuple[str, str]:
        source = ManualSource(start_us=NOW_US)
        clock = Clock.open(page, source=source, lease=1.0, on_expiry="extend")
        clock.now()
        with _refused():
            source.advance(LONG_US)
            with pytest.raises(LeaseExpired) as pushed:
                EventBuffer(1, clock=clock).push("event")
            return str(_expired(clock)), str(pushed.value)

    ((message, of_buffer),) = forked([child], tmp_path)
    assert of_buffer == message
    assert message == (
        f"the lease of the host page {page} has expired: the next timestamp is 9.000000 s beyond it, "
        "and its renewal failed: File too large"
    )


def test_ctrl_c_ends_the_wait(page: Path, tmp_path: Path) -> None:
    """``block`` releases the interpreter while it waits, and Ctrl-C ends the wait. The clock is unchanged and still works."""

    def child() -> None:
        signal.signal(signal.SIGINT, signal.default_int_handler)
        source = ManualSource(start_us=NOW_US)
        clock = Clock.open(page, source=source, on_expiry="block")
        last, waits = clock.now(), threading.Event()

        def interrupt() -> None:
            waits.wait()
            os.kill(os.getpid(), signal.SIGINT)

        other = threading.Thread(target=interrupt)
        other.start()
        # From now on the other thread runs only when this one releases the interpreter, which happens in the wait.
        sys.setswitchinterval(1000)
        with _held(page):
            source.advance(LONG_US)
            waits.set()
            with pytest.raises(KeyboardInterrupt):
                clock.now()
            assert clock.last == last
        other.join()
        assert clock.now().physical_us == NOW_US + LONG_US

    forked([child], tmp_path)


def test_a_renewal_ends_the_wait(page: Path, tmp_path: Path) -> None:
    """``block`` continues as soon as any process has renewed the lease."""

    def child() -> None:
        source = ManualSource(start_us=NOW_US)
        clock = Clock.open(page, source=source, on_expiry="block")
        issued, waits = [clock.now()], threading.Event()

        def wait() -> None:
            waits.set()
            issued.append(clock.now())

        with _held(page):
            source.advance(LONG_US)
            waiting = threading.Thread(target=wait)
            waiting.start()
            waits.wait()
            assert len(issued) == 1
        waiting.join()
        assert issued[1].physical_us == NOW_US + LONG_US

    forked([child], tmp_path)


@pytest.mark.parametrize("ahead_us", [LONG_US, 2 * 3_600_000_000], ids=["a moment", "hours"])
def test_error_does_not_wait(ahead_us: int, page: Path, tmp_path: Path) -> None:
    """``error`` raises within a second if another process is renewing the lease, however long ago the latest timestamp was."""

    def child() -> None:
        source = ManualSource(start_us=NOW_US)
        clock = Clock.open(page, source=source, on_expiry="error")
        clock.now()
        with _held(page):
            source.advance(ahead_us)
            begun = time.monotonic()
            error = _expired(clock)
            assert time.monotonic() - begun < BUSY_TIMEOUT_S / 2
            assert error.errno is None
            assert "its renewal is late" in str(error)
        assert now_after_refusals(clock).physical_us == NOW_US + ahead_us

    forked([child], tmp_path)


@pytest.mark.parametrize("is_new", [True, False], ids=["a new page", "beyond the lease"])
def test_error_waits_for_a_renewal_in_progress(is_new: bool, page: Path, tmp_path: Path) -> None:
    """No thread is refused before the renewal has taken a second."""

    def child() -> None:
        clock = Clock.open(page, on_expiry="error", max_drift=60)
        remote = Clock(source=SkewedSource(10)).now()
        begun = time.monotonic()
        if not is_new:
            clock.now()
        with ThreadPoolExecutor(4) as pool, _held(page):
            calls = [pool.submit(clock.update, remote) for _ in range(4)]
            wait(calls, timeout=0.2)
        is_late = time.monotonic() - begun >= 1  # only on a busy machine
        for call in calls:
            assert (is_late and isinstance(call.exception(), LeaseExpired)) or call.result() > remote

    forked([child], tmp_path)


def test_a_stall_has_one_deadline(page: Path, tmp_path: Path) -> None:
    """Once a renewal is late, no call waits for it. Timestamps resume after the stall."""

    def child() -> None:
        clock = Clock.open(page, lease=0.4, on_expiry="error")
        first = clock.now()
        with _held(page):
            with pytest.raises(LeaseExpired):
                while True:
                    clock.now()
            for _ in range(5000):  # a wait in each call would exceed the child's time limit
                _expired(clock)
        assert now_after_refusals(clock) > first

    forked([child], tmp_path)


def test_extend_waits_for_other_processes(page: Path, tmp_path: Path, campaign: bool) -> None:
    """``extend`` and ``Clock.open`` wait ten seconds for another process that is writing. Then they raise."""
    if not campaign:
        pytest.skip("takes twenty seconds; runs with --campaign")

    def child() -> None:
        source = ManualSource(start_us=NOW_US)
        clock = Clock.open(page, source=source, on_expiry="extend")
        clock.now()
        with _held(page):
            source.advance(LONG_US)
            assert _expired(clock).errno is None
            with pytest.raises(PageError, match="does not finish writing to it") as caught:
                Clock.open(page)
            assert caught.value.reason == "busy"

    forked([child], tmp_path)


@root_only
@pytest.mark.parametrize("policy", POLICIES)
def test_a_process_without_its_rights_and_descriptors(policy: Any, page: Path, tmp_path: Path) -> None:
    """A daemon renews the lease as before if it runs as another user, in another root directory, with all descriptors closed and
    their numbers in use again, at the limit of open files.
    """
    (tmp_path / "root").mkdir()

    def daemon() -> None:
        clock = Clock.open(page, lease=0.1, on_expiry=policy)
        last = clock.now()
        assert clock.page is not None
        before = clock.page.renewals
        os.chroot(tmp_path / "root")
        os.setresuid(UNPRIVILEGED, UNPRIVILEGED, UNPRIVILEGED)
        os.closerange(3, 1024)
        resource.setrlimit(resource.RLIMIT_NOFILE, (16, 16))
        with pytest.raises(OSError, match="Too many open files"):
            while True:
                os.dup(2)
        while clock.page.renewals < before + 5:
            last, earlier = now_after_refusals(clock), last
            assert earlier < last
        assert clock.page.failures == 0

    def parent() -> int:
        child = os.fork()
        if child == 0:
            try:
                daemon()
                os._exit(0)
            except BaseException:
                traceback.print_exc()  # no file can be opened any more
                os._exit(1)
        return os.waitpid(child, 0)[1]

    assert forked([parent], tmp_path) == [0]
    assert Clock.open(page).now() > Timestamp.MIN
