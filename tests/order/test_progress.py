"""``Progress``: what has been applied, and threads and tasks that wait for it."""

from __future__ import annotations

import asyncio
import pickle
import signal
import threading
from collections import Counter
from collections.abc import Callable
from datetime import timedelta
from functools import partial
from pathlib import Path
from queue import SimpleQueue
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from flocktime._process.deadline import Deadline
from flocktime.order import CausalBuffer, InvalidVersionVector, NotApplied, Progress, VersionVector, _progress
from flocktime.order import _progress as progress
from tests.buffers import TIMEOUT_S, Running, together
from tests.children import forked
from tests.order.causal_messages import Counted, few_names, holds, small


@pytest.fixture(autouse=True)
def _no_second_chance(monkeypatch: pytest.MonkeyPatch) -> None:
    """Waiters look again after a second. Here they do not, so that a wake-up that is missing fails the test."""
    monkeypatch.setattr(_progress, "PATIENCE_S", 10 * TIMEOUT_S)
    monkeypatch.setattr(progress, "PATIENCE_S", 10 * TIMEOUT_S)


class Watched(Progress):
    """Releases ``sleeping`` whenever a thread or task is about to sleep."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.sleeping = threading.Semaphore(0)

    def _next(self, *arguments: Any) -> Any:
        turn = super()._next(*arguments)
        if isinstance(turn, float | int):
            self.sleeping.release()
        return turn

    def wait_for_waiters(self, count: int = 1) -> None:
        for _ in range(count):
            assert self.sleeping.acquire(timeout=TIMEOUT_S), "nothing waits"


class Expiring(Progress):
    """A wait times out as soon as ``is_over`` returns true. A short timeout may pass before the first read."""

    def __init__(self, read: Callable[[str], Any], is_over: Callable[[], object]) -> None:
        super().__init__(read=read)
        self._is_over = is_over

    def _next(self, wake: Any, past: VersionVector, deadline: Deadline) -> Any:
        return super()._next(wake, past, Deadline(0) if self._is_over() else deadline)


class Remote:
    """A position that a test gives, one for each read."""

    def __init__(self) -> None:
        self.answers: SimpleQueue[Any] = SimpleQueue()
        self.asked: SimpleQueue[str] = SimpleQueue()
        self.reading, self.most = 0, 0

    def read(self, log: str) -> Any:
        self.reading += 1
        self.most = max(self.most, self.reading)
        self.asked.put(log)
        answer = self.answers.get(timeout=TIMEOUT_S)
        self.reading -= 1
        if isinstance(answer, BaseException):
            raise answer
        return answer


def past(**positions: int) -> VersionVector:
    return VersionVector(positions)


# What has been applied.


@given(st.lists(st.tuples(few_names, st.integers(0, 4))), small)
def test_missing_is_what_was_not_applied(steps: list[tuple[str, int]], wanted: VersionVector) -> None:
    """Positions never go back, a log covers its lanes, and a position of 0 applies nothing."""
    applied = Progress()
    for log, position in steps:
        applied.advance(log, position)
    reached = VersionVector({log: position for log, position in sorted(steps, key=lambda step: step[1]) if position})
    missing = applied.missing(wanted)
    assert (not missing) == (wanted <= reached)
    assert holds(wanted) <= holds(reached) | holds(missing)
    assert all(wanted[log] == position for log, position in missing.items())


def test_other_logs_are_not_waited_for() -> None:
    """With ``logs``, positions in other logs count as applied. Lanes belong to their log."""
    applied = Progress(["a"])
    applied.advance("a#1", 5)
    wanted = VersionVector({"a#1": 5, "a#2": 5, "b": 5, "b#1": 7})
    assert applied.missing(wanted) == {"a#2": 5}
    applied.wait_until(past(b=1), 0)


def test_a_log_that_is_not_waited_for_is_logged_once(caplog: pytest.LogCaptureFixture) -> None:
    """The name may be misspelt. The number of warnings is limited, because clients may send any names."""
    applied = Progress(["shop"])
    for _ in range(2):
        applied.wait_until(VersionVector({"shpo#7": 1}), 0)
    (record,) = caplog.records
    assert "not waiting for the log 'shpo'" in record.getMessage()
    applied.wait_until(VersionVector({f"log {number}": 1 for number in range(100)}), 0)
    assert len(caplog.records) == progress.MAX_WARNINGS


def test_threads_advance_together() -> None:
    """The latest of all positions counts, whichever thread gives it."""
    applied = Progress()

    def advance(start: int) -> None:
        for position in range(start, 5_000, 4):
            applied.advance("a", position)
            assert not applied.missing(past(a=position))

    together(*(lambda start=start: advance(start) for start in range(1, 5)))  # type: ignore[misc]
    assert applied.missing(past(a=5_000)) == {"a": 5_000}
    assert not applied.missing(past(a=4_999))


def test_lanes_that_their_log_has_passed_are_forgotten() -> None:
    """A million keys need no more memory than those whose position the log has not reached."""
    applied = Progress()
    for position in range(1, 6_001):
        applied.advance(f"a#{position}", position)
        if position % 100 == 0:
            applied.advance("a", position - 50)
        assert len(applied._positions) <= 2_000
    assert applied.missing(VersionVector({f"a#{position}": position for position in range(1, 6_001)})) == {}


def test_no_single_call_looks_at_all_lanes() -> None:
    """Lanes that pass a blocked log are forgotten later, a few in each call, by ``Progress`` and ``CausalBuffer``."""
    applied, buffer = Progress(), CausalBuffer(max_wait=30)
    buffer.push("blocked", "a#0", 1)
    blocked = buffer.pop()
    assert blocked
    most = 0
    for position in range(2, 40_000):
        if position == 20_000:
            applied.advance("a", position)
            buffer.done(blocked)
        Counted.steps = 0
        applied.advance(Counted(f"a#{position}"), position)
        buffer.push("passes", Counted(f"a#{position}"), position)
        buffer.done(buffer.pop())  # type: ignore[arg-type]
        most = max(most, Counted.steps)
    assert most < 10 * progress.EXAMINED
    assert len(applied._positions) + len(buffer._positions) < 25_000


# Waiting.


def wait_in_thread(applied: Progress, wanted: VersionVector, timeout: Any = TIMEOUT_S) -> Any:
    return Running(lambda: applied.wait_until(wanted, timeout)).result


def test_a_thread_waits_until_all_is_applied() -> None:
    """It continues when the last position is reached, and not before."""
    applied, wanted = Watched(), VersionVector({"a": 2, "b": 1, "c#1": 3})

    def wait() -> VersionVector:
        applied.wait_until(wanted, None)
        return applied.missing(wanted)

    waiting = Running(wait)
    applied.wait_for_waiters()
    for log, position in [("a", 1), ("c#1", 2), ("c", 2), ("a", 2), ("b", 9), ("c#2", 9), ("c", 3)]:
        assert waiting.is_alive()
        applied.advance(log, position)
    assert waiting.result() == {}
    assert applied._waiting == {}


def test_a_task_waits_until_all_is_applied() -> None:
    """Other tasks run meanwhile, and a thread may bring the position."""
    applied = Watched()

    async def main() -> None:
        waiting = asyncio.create_task(applied.wait_until_async(VersionVector({"a": 1, "b#1": 1}), TIMEOUT_S))
        await asyncio.sleep(0)
        applied.advance("a", 1)
        await asyncio.to_thread(applied.advance, "b#1", 1)
        await waiting

    asyncio.run(main())
    assert applied._waiting == {}


def test_only_waiters_whose_position_is_reached_are_woken() -> None:
    """Each is woken once, however often the log advances before it looks again."""
    applied, woken = Progress(), Counter[int]()
    for needed in range(1, 101):
        applied._next(partial(woken.update, [needed]), past(a=needed), Deadline(None))
    for position in range(1, 51):
        applied.advance("a", position)
        assert woken == Counter(range(1, position + 1))


def test_a_waiter_for_many_logs_is_woken_once() -> None:
    """Not whenever one of them advances, because each time it would look at all of them."""
    applied, woken = Progress(), Counter[int]()
    wanted = VersionVector({f"log{number}": 1 for number in range(100)})
    applied._next(partial(woken.update, [0]), wanted, Deadline(None))
    for log in wanted:
        assert woken == {}
        applied.advance(log, 1)
    assert woken == {0: 1}


def test_a_long_wait_seldom_looks_again() -> None:
    """Each sleep is as long as the wait before it, so that thousands of idle waiters take no processor time."""
    deadline = Deadline(None)
    deadline._began -= 100_000
    assert float(Progress()._next(lambda: None, past(a=1), deadline)) >= 100_000


@pytest.mark.parametrize("timeout", [0, 0.001, timedelta(milliseconds=1)])
def test_a_timeout_raises(timeout: Any) -> None:
    """The error says what is missing, how far its log is and how long the wait was, also after pickling."""
    applied = Progress()
    applied.advance("a", 3)
    for wait in (applied.wait_until, lambda *arguments: asyncio.run(applied.wait_until_async(*arguments))):
        with pytest.raises(NotApplied, match="'a' is at 3, and 5 is needed, and 1 more") as refusal:
            wait(past(a=5, b=1), timeout)
        copy = pickle.loads(pickle.dumps(refusal.value))
        assert copy.missing == {"a": 5, "b": 1}
        assert copy.waited >= (0 if timeout == 0 else 0.001)
    assert applied._waiting == {}


def test_all_waiters_share_one_poll() -> None:
    """Ten threads cause as many reads as one thread, and never two at once."""
    remote = Remote()
    applied = Watched(read=remote.read)
    results = [wait_in_thread(applied, past(a=position)) for position in (1, 2, 2, 2, 3, 3, 3, 3, 3, 3)]
    for position in (0, 1, 2, 3):
        remote.answers.put(position)
    for result in results:
        result()
    assert (remote.most, remote.asked.qsize()) == (1, 4)


def test_another_waiter_takes_over() -> None:
    """If the thread that reads is interrupted, another one reads."""
    remote = Remote()
    applied = Watched(read=remote.read)
    first = wait_in_thread(applied, past(a=1))
    assert remote.asked.get(timeout=TIMEOUT_S) == "a"
    second = wait_in_thread(applied, past(a=1))
    applied.wait_for_waiters()
    remote.answers.put(KeyboardInterrupt())
    with pytest.raises(KeyboardInterrupt):
        first()
    remote.answers.put(1)
    second()


def test_a_cancelled_task_passes_the_poll_on() -> None:
    """If the task that reads is cancelled in the middle of it, another one reads."""
    reads: list[asyncio.Future[int]] = []

    async def read(log: str) -> int:
        reads.append(asyncio.get_running_loop().create_future())
        return await reads[-1]

    async def until(holds: Callable[[], bool]) -> None:
        while not holds():
            await asyncio.sleep(0)

    async def main() -> None:
        applied = Progress(read=read)
        tasks = [asyncio.create_task(applied.wait_until_async(past(a=1), TIMEOUT_S))]
        await until(lambda: len(reads) == 1)
        tasks += [asyncio.create_task(applied.wait_until_async(past(a=1), TIMEOUT_S)) for _ in range(3)]
        await asyncio.sleep(0)
        tasks[0].cancel()
        await until(lambda: len(reads) == 2)
        assert tasks[0].cancelled()
        reads[1].set_result(1)
        await asyncio.gather(*tasks[1:])
        assert applied._waiting == {}

    asyncio.run(asyncio.wait_for(main(), TIMEOUT_S))


def test_a_read_that_hangs_ends_with_the_timeout() -> None:
    """A task does not wait for its read longer than its timeout."""

    async def read(log: str) -> int:
        return await asyncio.get_running_loop().create_future()

    with pytest.raises(NotApplied) as refusal:
        asyncio.run(Progress(read=read).wait_until_async(past(a=1), 0.005))
    assert refusal.value.__cause__ is None


def test_waiters_survive_failing_reads() -> None:
    """A failed read ends no wait. If the position is not reached in time, the error has the failure as its cause."""
    remote = Remote()
    failures: list[Any] = [OSError("no connection"), "0/16B3748", None, -1]
    for answer in [*failures, 1]:
        remote.answers.put(answer)
    applied = Progress(read=remote.read)
    applied.wait_until(past(a=1), TIMEOUT_S)

    failed = threading.Event()

    def fail(log: str) -> int:
        failed.set()
        raise OSError(f"no connection for {log}")

    with pytest.raises(NotApplied, match=r"The last read of 'b' has failed: OSError: no connection for b$") as refusal:
        Expiring(fail, failed.is_set).wait_until(VersionVector({"b#1": 1}), TIMEOUT_S)
    assert str(refusal.value.__cause__) == "no connection for b"


def test_a_signal_ends_a_wait() -> None:
    """An exception of a signal handler, such as a time limit, is no failed read, also if it comes while the position is read."""

    class TimeLimit(Exception):
        pass

    def limit(_signal: int, _frame: object) -> None:
        raise TimeLimit

    def read(log: str) -> int:
        signal.raise_signal(signal.SIGTERM)
        return 0

    async def read_async(log: str) -> int:
        await asyncio.sleep(0)
        return read(log)

    before = signal.signal(signal.SIGTERM, limit)
    try:
        with pytest.raises(TimeLimit):
            Progress(read=read).wait_until(past(a=1), 60)
        with pytest.raises(TimeLimit):
            asyncio.run(Progress(read=read_async).wait_until_async(past(a=1), 60))
    finally:
        signal.signal(signal.SIGTERM, before)


def test_a_recovered_read_is_no_cause() -> None:
    """An error of the past is not reported if the latest read worked."""
    reads: list[str] = []

    def read(log: str) -> int:
        reads.append(log)
        if len(reads) == 1:
            raise OSError("no connection")
        return 0

    with pytest.raises(NotApplied) as refusal:
        Expiring(read, lambda: len(reads) == 2).wait_until(past(a=1), TIMEOUT_S)
    assert refusal.value.__cause__ is None


def test_a_failing_log_does_not_hide_others() -> None:
    """The other logs are read all the same."""
    asked, over = threading.Event(), threading.Event()

    def read(log: str) -> int:
        asked.set()
        return {"a": 1, "c": 1}[log]

    applied = Expiring(read, over.is_set)
    failing = wait_in_thread(applied, past(b=1))
    assert asked.wait(TIMEOUT_S)
    applied.wait_until(past(a=1, c=1), TIMEOUT_S)
    over.set()
    with pytest.raises(NotApplied) as refusal:
        failing()
    assert isinstance(refusal.value.__cause__, KeyError)


def test_a_forked_child_continues(tmp_path: Path) -> None:
    """A child knows what was applied, and can wait, although a thread of the parent held the lock and others waited."""
    applied = Watched()
    applied.advance("a", 5)
    waiting = wait_in_thread(applied, past(a=6))
    applied.wait_for_waiters()
    locked, forks_done = threading.Event(), threading.Event()

    def hold() -> None:
        with applied._lock:
            locked.set()
            forks_done.wait(TIMEOUT_S)

    def child() -> Any:
        assert applied._waiting == {}
        result = wait_in_thread(applied, past(a=7))
        applied.wait_for_waiters()
        applied.advance("a", 7)
        result()
        return applied.missing(past(a=8))

    holder = Running(hold)
    assert locked.wait(TIMEOUT_S)
    assert forked([child], tmp_path, forks_done.set) == [{"a": 8}]
    holder.result()
    assert applied.missing(past(a=6)) == {"a": 6}
    applied.advance("a", 6)
    waiting()


@pytest.mark.parametrize(
    ("call", "error", "says"),
    [
        (lambda: Progress("orders"), TypeError, "iterable of names"),
        (lambda: Progress([""]), InvalidVersionVector, "must not be empty"),
        (lambda: Progress(["a#1"]), ValueError, "without a '#lane' suffix"),
        (lambda: Progress(read=5), TypeError, "must be a function"),  # type: ignore[arg-type]
        (lambda: Progress().advance("a", -1), InvalidVersionVector, "from 0 to"),
        (lambda: Progress().advance("a", 1.0), TypeError, "must be an int"),  # type: ignore[arg-type]
        (lambda: Progress().missing({"a": 1}), TypeError, "past must be a VersionVector"),  # type: ignore[arg-type]
        (lambda: Progress().wait_until(past(), -1), ValueError, "timeout must be at least 0 seconds"),
        (lambda: Progress().wait_until(past(), float("nan")), ValueError, "timeout must"),
        (lambda: Progress().wait_until(past(), "1"), TypeError, "timeout must"),  # type: ignore[arg-type]
    ],
)
def test_invalid_arguments(call: Callable[[], Any], error: type[Exception], says: str) -> None:
    """Each is refused with a message that names it, also if there is nothing to wait for."""
    with pytest.raises(error, match=says):
        call()
