"""What the processes of one page do in these tests, and how their timestamps are checked."""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from itertools import count, pairwise

from flocktime import Clock, LeaseExpired, Timestamp

#: The page of this process. A forked process inherits it; other processes open it.
clock: Clock | None = None
_calls = count()


def open_page(path: str) -> None:
    """Initialise a process that inherits nothing."""
    global clock
    clock = Clock.open(path)


def issue(many: int) -> tuple[int, int, list[bytes]]:
    """Return the process id, the number of earlier calls, and timestamps from all methods of the clock."""
    assert clock is not None, "this process has no page"
    issued: list[bytes] = []
    while len(issued) < many:
        now = clock.now()
        issued += [ts.to_bytes() for ts in (now, clock.update(now), *clock.now_many(3))]
    return os.getpid(), next(_calls), issued[:many]


def issue_and_follow(many: int) -> tuple[str, int, int, list[bytes]]:
    """The same, with what the clock follows."""
    issued = issue(many)
    assert clock is not None
    return followed(clock), *issued


def now_after_refusals(clock: Clock) -> Timestamp:
    """The next timestamp of a clock whose lease has expired. Each refused call requests a renewal, so a later call succeeds."""
    while True:
        try:
            return clock.now()
        except LeaseExpired:
            os.sched_yield()


def followed(clock: Clock) -> str:
    """The process id of the flock member that the clock follows, or ``page.discipline`` if it follows the OS clock.

    On a busy machine a member may be ``stale``; clocks still follow its line.
    """
    page = clock.page
    if page is None:
        return "none"
    return str(page.discipline_writer) if page.discipline in ("synchronised", "stale") else page.discipline


def assert_one_clock(sequences: Iterable[Sequence[bytes]], node: int) -> None:
    """Check that the sequence of each process rises, and that all timestamps are unique and carry this node id."""
    sequences = list(sequences)
    for sequence in sequences:
        assert all(a < b for a, b in pairwise(sequence)), "the timestamps of a process went back"
    everything = [issued for sequence in sequences for issued in sequence]
    assert everything, "no timestamp was issued"
    assert len(set(everything)) == len(everything), "a timestamp was issued twice"
    assert {Timestamp.from_bytes(issued).node for issued in everything} == {node}


def in_order(batches: Iterable[tuple[int, int, list[bytes]]]) -> list[list[bytes]]:
    """The timestamps of each process in the order in which it issued them. A batch is a result of ``issue``."""
    by_process: dict[int, list[tuple[int, list[bytes]]]] = {}
    for pid, number, issued in batches:
        by_process.setdefault(pid, []).append((number, issued))
    return [[ts for _, issued in sorted(own) for ts in issued] for own in by_process.values()]
