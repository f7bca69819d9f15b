"""``Poll``: waiters share their reads. The test moves the time."""

from __future__ import annotations

from itertools import pairwise
from random import Random

from flocktime.order._progress import LONGEST_S, PATIENCE_S, SHORTEST_S, Poll
from tests.reach import sometimes


def logs() -> list[str]:
    return ["a", "b"]


def read_round(poll: Poll, waiter: object, now: float) -> list[str | float]:
    """Read all logs that are due, in no time, and return them."""
    read = []
    while isinstance(turn := poll.next(waiter, now, logs), str):
        poll.ended(now)
        read.append(turn)
    return sorted(read)


def test_pauses_grow() -> None:
    """A single waiter reads all logs at once, again after 1 ms, then after longer pauses, and finally every 50 ms."""
    poll, now, pauses = Poll(), 100.0, list[float]()
    poll.join("x", now)
    assert read_round(poll, "x", now) == ["a", "b"]
    for _ in range(40):
        pause = poll.next("x", now, logs)
        assert isinstance(pause, float)
        pauses.append(pause)
        now += pause
        assert read_round(poll, "x", now) == ["a", "b"]
    assert abs(pauses[0] - SHORTEST_S) < 1e-9
    assert abs(pauses[-1] - LONGEST_S) < 1e-9
    assert all(later >= earlier - 1e-9 for earlier, later in pairwise(pauses))
    assert all(pause <= 0.3 * sum(pauses[:index]) + 2 * SHORTEST_S for index, pause in enumerate(pauses))


def test_a_new_waiter_does_not_wait_for_a_long_pause() -> None:
    """It takes the next read over, 1 ms after the latest one. The earlier reader then only watches over it."""
    poll = Poll()
    poll.join("old", 0.0)
    now = 0.0
    for _ in range(40):
        read_round(poll, "old", now)
        now += float(poll.next("old", now, logs))
    read_round(poll, "old", now)
    poll.join("new", now)
    assert abs(float(poll.next("new", now, logs)) - SHORTEST_S) < 1e-9
    assert float(poll.next("old", now, logs)) > PATIENCE_S
    assert read_round(poll, "new", now + 2 * SHORTEST_S) == ["a", "b"]


def test_arrivals_do_not_postpone_a_read() -> None:
    """Waiters that arrive ten times a millisecond cause one read a millisecond, and not none."""
    poll, reads, waiters = Poll(), 0, list[object]()
    for number in range(1000):
        now = number * SHORTEST_S / 10
        waiters.append(object())
        poll.join(waiters[-1], now)
        if number >= 20:
            poll.leave(waiters.pop(0))
        for waiter in waiters:
            reads += bool(read_round(poll, waiter, now))
    assert 45 <= reads <= 101


def test_only_one_waiter_reads() -> None:
    """While one reads, others and new ones wait, unless the read takes longer than a second."""
    poll = Poll()
    poll.join("x", 0.0)
    assert poll.next("x", 0.1, logs) == "b"
    poll.join("y", 0.2)
    assert isinstance(poll.next("y", 0.2, logs), float)
    assert isinstance(poll.next("y", 1.0, logs), float)
    assert poll.next("y", 0.1 + PATIENCE_S, logs) == "a"
    poll.ended(1.2)
    assert isinstance(poll.next("x", 1.2, logs), float)


def test_a_reader_that_leaves_has_a_successor() -> None:
    """The successor continues with the logs that are not read yet. If a waiter leaves that does not read, nothing changes."""
    poll = Poll()
    for waiter in "xyz":
        poll.join(waiter, 0.0)
    reader = next(waiter for waiter in "xyz" if poll.next(waiter, 0.01, logs) == "b")
    others = [waiter for waiter in "xyz" if waiter != reader]
    assert not poll.leave(others[0])
    assert poll.leave(reader)
    assert poll.next(others[1], 0.01, logs) == "a"


def test_somebody_always_reads(rng: Random) -> None:
    """However waiters come, go and vanish, each log is read within the longest pause, or a second after a reader vanished."""
    poll, now, waiters, latest, vanished = Poll(), 0.0, dict[object, float](), 0.0, -10.0
    for step in range(5_000):
        now += rng.choice([0.0, 0.0002, 0.002])
        action = rng.random()
        if action < 0.1 or not waiters:
            latest = max(latest, now) if not waiters else latest
            waiter = object()
            poll.join(waiter, now)
            waiters[waiter] = now
        elif action < 0.19:
            gone = rng.choice(list(waiters))
            del waiters[gone]
            # Once waiters vanish, they do so too often for the stricter limit to apply.
            if step > 1_500 and rng.random() < 0.1:
                vanished = now  # without a word, as after a fork
            elif poll.leave(gone) and waiters:
                waiters[rng.choice(list(waiters))] = now  # woken
        for waiter, at in list(waiters.items()):
            if at <= now:
                if read_round(poll, waiter, now):
                    latest = now
                waiters[waiter] = now + float(poll.next(waiter, now, logs))
        has_recovered = now > vanished + 2 * PATIENCE_S
        sometimes(waiters and has_recovered, "waiters, and none has vanished lately")
        if waiters and has_recovered:
            assert now - latest <= LONGEST_S + 0.01
        assert not waiters or now - latest <= 3 * PATIENCE_S
