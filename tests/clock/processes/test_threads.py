"""Several threads on one clock issue unique, rising timestamps."""

from __future__ import annotations

import sys
import threading
from collections.abc import Iterator
from itertools import pairwise

import pytest

from flocktime import Clock, Timestamp
from flocktime.testing import ManualSource
from tests.stamps import NOW_US

THREADS = 4
#: How many timestamps each thread issues before they are checked and dropped. A long campaign would fill the memory otherwise.
ROUND = 25_000

pytestmark = pytest.mark.processes


@pytest.fixture(autouse=True)
def _frequent_switches() -> Iterator[None]:
    """Switch threads a thousand times more often than usual, so that calls of several threads overlap."""
    usual = sys.getswitchinterval()
    sys.setswitchinterval(0.000_005)
    yield
    sys.setswitchinterval(usual)


def _worker(clock: Clock, other: Clock, calls: int, number: int, issued: list[int]) -> None:
    """Call all methods that issue timestamps. Each result must be above all earlier ones of this thread and above the remote."""
    last = Timestamp.MIN
    latest = clock.last or Timestamp.MIN
    while len(issued) < calls:
        kind = (len(issued) + number) % 8
        if kind < 4:
            results = [clock.now()]
        elif kind < 6:
            remote = other.now()
            results = [clock.update(remote)]
            assert remote < results[0]
        elif kind == 6:
            results = clock.now_many(3)
        else:
            results = [clock.update_many([latest, last])]  # its own timestamps
        for ts in results:
            assert last < ts, f"thread {number}: {ts!r} after {last!r}"
            last = ts
            issued.append(ts.to_int())
        latest = clock.last or latest


def _round(clock: Clock, other: Clock, calls: int) -> list[list[int]]:
    issued: list[list[int]] = [[] for _ in range(THREADS)]
    failures: list[BaseException] = []

    def run(number: int) -> None:
        try:
            _worker(clock, other, calls, number, issued[number])
        except BaseException as failure:
            failures.append(failure)

    threads = [threading.Thread(target=run, args=(number,)) for number in range(THREADS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if failures:
        raise failures[0]
    return issued


@pytest.mark.parametrize("kind", ["the operating system", "a source that stands still"])
def test_timestamps_of_threads_are_unique(kind: str, campaign: bool) -> None:
    """Timestamps are unique, and those of each thread rise. ``--campaign`` issues a million in each thread."""
    source = None if kind == "the operating system" else ManualSource(start_us=NOW_US)
    clock, other = Clock(node=1, source=source, max_drift=None), Clock(node=2, source=source, max_drift=None)
    before = 0
    rounds = 1_000_000 // ROUND if campaign else 1
    for _ in range(rounds):
        issued = _round(clock, other, ROUND)
        together = [value for each in issued for value in each]
        assert len(set(together)) == len(together), "a timestamp was issued twice"
        assert min(together) > before, "a timestamp is below one of an earlier round"
        before = max(together)
        last = clock.last
        assert last is not None
        assert last.to_int() >= before


def test_batches_do_not_interleave() -> None:
    """No timestamp of another thread is between those of one ``now_many``."""
    clock = Clock(node=1, source=ManualSource(start_us=NOW_US))
    batches: list[list[Timestamp]] = []

    def run() -> None:
        for _ in range(200):
            batches.append(clock.now_many(20))
            clock.now()

    threads = [threading.Thread(target=run) for _ in range(THREADS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(batches) == 200 * THREADS
    for batch in batches:
        assert all(b.to_int() - a.to_int() == 1 << 48 for a, b in pairwise(batch))


def test_refusals_are_all_counted() -> None:
    """Refusals by several threads at the same time are all counted, and do not change the clock."""
    clock = Clock(node=1, source=ManualSource(start_us=NOW_US))
    far = Timestamp(NOW_US + 10**12, node=2)
    first = clock.now()

    def run() -> None:
        for _ in range(2_000):
            with pytest.raises(ValueError, match="the drift limit is 0.5 s"):
                clock.update(far)

    threads = [threading.Thread(target=run) for _ in range(THREADS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert clock.stats().refused_drift == 2_000 * THREADS
    assert clock.last == first


def test_untrusted_epoch_steps_among_threads() -> None:
    """If several threads receive untrusted timestamps of higher epochs at once, the clock takes only one step a minute."""
    for _ in range(50):
        clock = Clock(node=1, source=ManualSource(start_us=NOW_US))
        clock.now()
        barrier = threading.Barrier(THREADS)

        def run(number: int, clock: Clock = clock, barrier: threading.Barrier = barrier) -> None:
            barrier.wait()
            for epoch in (1, 2):
                try:
                    clock.update(Timestamp(NOW_US, node=2 + number, epoch=epoch))
                except Exception as refusal:
                    assert type(refusal).__name__ == "EpochError"

        threads = [threading.Thread(target=run, args=(number,)) for number in range(THREADS)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert clock.epoch == 1
        assert clock.stats().epochs_adopted == 1


def test_a_source_may_be_moved_by_any_thread() -> None:
    """Threads may move, pause and read a manual source at the same time. All movements count."""
    source = ManualSource(start_us=0)

    def run() -> None:
        for _ in range(2_000):
            source.advance(3)
            source.step_back(1)
            with source.pause():
                source()

    threads = [threading.Thread(target=run) for _ in range(THREADS)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert source() == 2_000 * THREADS * 2 * 1000
    assert source.monotonic_ns() == 2_000 * THREADS * 3 * 1000
