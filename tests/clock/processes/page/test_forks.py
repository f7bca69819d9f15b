"""Processes on one page that fork, or are started by a pool: together they are one clock."""

from __future__ import annotations

import errno
import multiprocessing
import os
import pickle
import resource
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest

from flocktime import Clock, LeaseExpired
from flocktime.testing import ManualSource
from tests.children import forked
from tests.clock.processes.page import work
from tests.clock.processes.page.work import assert_one_clock, in_order, now_after_refusals
from tests.stamps import NOW_US

CHILDREN, EACH = 3, 10_000
UNPRIVILEGED = 65_534
#: Longer than every lease here.
LONG_US = 10_000_000


@pytest.mark.parametrize("method", multiprocessing.get_all_start_methods())
def test_workers_of_a_pool(method: str, page: Path) -> None:
    """Workers of a pool and their parent are one clock, with every start method. Later timestamps are above all earlier ones."""
    work.open_page(str(page))
    assert work.clock is not None
    own = work.issue(500)[-1]
    started = () if method == "fork" else (str(page),)
    with multiprocessing.get_context(method).Pool(2, work.open_page if started else None, started) as pool:
        batches = pool.map(work.issue, [500] * 8, chunksize=1)
    after = work.issue(500)[-1]
    for pid, _, batch in batches:
        assert pid != os.getpid()
        assert own[-1] < batch[0] < batch[-1] < after[0]
    assert_one_clock([own + after, *in_order(batches)], work.clock.node)


def test_children_share_the_page(page: Path, tmp_path: Path) -> None:
    """Three children and their parent, which issue timestamps at the same time, are one clock."""
    work.open_page(str(page))
    assert work.clock is not None
    before, own = work.issue(1_000)[-1], list[bytes]()
    children = tmp_path / "children"
    children.mkdir()
    results = forked([lambda: work.issue(EACH)[-1]] * CHILDREN, children, lambda: own.extend(work.issue(EACH)[-1]))
    assert all(before[-1] < stamps[0] for stamps in results)
    assert_one_clock([before + own, *results], work.clock.node)


def _orphaned(folder: Path, begin: Callable[[], Clock], task: Callable[[Clock], Any]) -> Any:
    """Run ``task`` in a forked process whose parent was killed, so that no other process has the page open. Return its result."""
    folder.mkdir()
    reports, report = os.pipe()

    def parent() -> None:
        clock = begin()
        grandchildren = folder / "grandchildren"
        grandchildren.mkdir()
        ended, living = os.pipe()

        def orphan() -> None:
            with os.fdopen(report, "wb") as result:
                os.close(living)
                os.read(ended, 1)  # returns when all threads of the parent have ended
                try:
                    outcome = True, task(clock)
                except BaseException:
                    outcome = False, traceback.format_exc()
                result.write(pickle.dumps(outcome))

        forked([orphan], grandchildren, lambda: os.kill(os.getpid(), signal.SIGKILL))

    with os.fdopen(reports, "rb") as results:
        try:
            with pytest.raises(AssertionError, match=f"status {signal.SIGKILL:d}: no result"):
                forked([parent], folder)
        finally:
            os.close(report)
        received = results.read()  # until the orphan ends, at the latest by its alarm
    assert received, "the orphan ended without a result"
    done, result = pickle.loads(received)
    assert done, f"the orphan failed: {result}"
    return result


def test_an_orphan_renews_the_lease(page: Path, tmp_path: Path) -> None:
    """A child whose parent was killed renews the lease itself."""

    def begin() -> Clock:
        clock = Clock.open(page, lease=0.1)
        clock.now()
        return clock

    def task(clock: Clock) -> tuple[int, int]:
        assert clock.page is not None
        inherited = clock.page.renewals
        first = last = clock.now()
        # A paused process makes fewer renewals in a second.
        while last.physical_us - first.physical_us < 1_000_000 or clock.page.renewals < inherited + 3:
            ts = clock.now()
            assert last < ts
            last = ts
        return clock.page.renewals - inherited, clock.page.failures

    renewals, failures = _orphaned(tmp_path / "orphan", begin, task)
    assert renewals >= 3
    assert failures == 0


@contextmanager
def _no_threads() -> Iterator[None]:
    """This process cannot start threads, because its user has reached a limit, which does not apply to root."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NPROC)
    os.setresuid(UNPRIVILEGED, UNPRIVILEGED, 0)
    try:
        resource.setrlimit(resource.RLIMIT_NPROC, (0, hard))
        yield
    finally:
        os.setresuid(0, 0, 0)
        resource.setrlimit(resource.RLIMIT_NPROC, (soft, hard))


@pytest.mark.skipif(sys.platform != "linux" or os.geteuid() != 0, reason="needs root on Linux")
def test_a_child_without_a_lease_renewer(page: Path, tmp_path: Path) -> None:
    """A child that cannot start the thread for the lease continues to the end of the lease. The error then gives the reason, and
    the child continues as soon as it can start the thread.
    """
    source = ManualSource(start_us=NOW_US)

    def begin() -> Clock:
        clock = Clock.open(page, source=source)
        clock.now()
        return clock

    def task(clock: Clock) -> tuple[int | None, int, int]:
        assert clock.page is not None
        inherited, failed = clock.page.renewals, clock.page.failures
        with _no_threads():
            issued = [clock.now() for _ in range(100)]
            failures = clock.page.failures - failed
            source.advance(LONG_US)
            with pytest.raises(LeaseExpired) as caught:
                clock.now()
        for _ in range(3):
            source.advance(LONG_US)
            issued.append(now_after_refusals(clock))
        assert all(a < b for a, b in pairwise(issued))
        return caught.value.errno, failures, clock.page.renewals - inherited

    number, failures, renewals = _orphaned(tmp_path / "orphan", begin, task)
    assert number == errno.EAGAIN
    assert failures >= 1
    assert renewals >= 3


def test_forks_under_load(page: Path, tmp_path: Path) -> None:
    """Children that are forked while other threads use the clock do not hang. Their timestamps are unique and above the fork."""
    clock = Clock.open(page, lease=0.1)
    stop, own = threading.Event(), list[list[bytes]]()

    def busy() -> None:
        mine: list[bytes] = []
        own.append(mine)
        while not stop.is_set():
            mine += [clock.now().to_bytes(), clock.update(clock.now()).to_bytes()]

    def child() -> list[bytes]:
        return [clock.now().to_bytes() for _ in range(200)]

    threads = [threading.Thread(target=busy) for _ in range(2)]
    for thread in threads:
        thread.start()
    results = []
    children = tmp_path / "children"
    children.mkdir()
    try:
        for _ in range(10):
            floor = clock.now().to_bytes()
            forks = forked([child] * 2, children)
            assert all(floor < stamps[0] for stamps in forks)
            results += forks
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    assert_one_clock([*own, *results], clock.node)
