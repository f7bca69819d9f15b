"""``CausalBuffer``: order, lanes, timeouts, limits and restarts, one rule at a time."""

from __future__ import annotations

import pickle
import weakref
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest

from flocktime.order import CausalBuffer, CausalBufferFull, InvalidVersionVector, VersionVector
from flocktime.order import _progress as progress
from flocktime.order._causal import buffer as causal_buffer
from tests.buffers import TIMEOUT_S, Running
from tests.order.causal_messages import handle_all, past, take
from tests.tracing import count_steps

# Order.


def test_applied_is_below_every_open_message() -> None:
    """A log's own position stays behind its slowest lane, and the faster lanes have positions of their own."""
    buffer = CausalBuffer(max_wait=30)
    for position, lane in enumerate(["a#1", "a#2", "a#3", "a#2"], 1):
        buffer.push(position, lane, position)
    first, second, third = (take(buffer) for _ in range(3))
    buffer.done(third)
    buffer.done(second)
    assert buffer.applied == {"a#2": 2, "a#3": 3}
    buffer.done(first)
    assert buffer.applied == {"a": 3}
    assert handle_all(buffer) == [4]
    assert buffer.applied == {"a": 4}


def test_a_push_after_done_keeps_the_waiting_messages() -> None:
    """A consumer that lags behind its log loses no message."""
    buffer = CausalBuffer(max_wait=30)
    for position in (1, 2, 3):
        buffer.push(position, "a", position)
    buffer.done(take(buffer))
    buffer.push(4, "a", 4)
    assert handle_all(buffer) == [2, 3, 4]


def test_logs_may_skip_numbers() -> None:
    """A number that the log has passed counts as applied, because a log arrives in order."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("effect", "b", 1, after=past(a=6))
    buffer.push("a5", "a", 5)
    assert handle_all(buffer) == ["a5"]
    assert buffer.push("a9", "a", 9) == "ready"
    assert buffer.applied["a"] == 8
    assert handle_all(buffer) == ["effect", "a9"]


def test_earlier_messages_that_will_not_arrive() -> None:
    """``progress.advance`` releases what waits for them, also from another thread."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("effect", "b", 1, after=past(a=100))
    assert buffer.pop() is None
    Running(lambda: buffer.progress.advance("a", 100)).result()
    assert handle_all(buffer) == ["effect"]
    assert buffer.push("old", "a", 100) == "duplicate"
    assert buffer.push("new", "a", 101) == "ready"


def test_threads_wait_for_the_buffer() -> None:
    """``progress`` reports what was applied, not what was popped."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("x", "a#1", 5)
    delivery = take(buffer)
    waiting = Running(lambda: buffer.progress.wait_until(VersionVector({"a#1": 5, "a": 4}), TIMEOUT_S))
    assert buffer.progress.missing(VersionVector({"a#1": 5})) == {"a#1": 5}
    buffer.done(delivery)
    waiting.result()


def test_a_position_that_is_reached_as_a_wait_begins(monkeypatch: pytest.MonkeyPatch) -> None:
    """The waiting thread notices it, although it could not be woken yet."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("x", "a", 1)
    delivery, missing = take(buffer), buffer.progress.missing
    answers = [missing(past(a=1))] * 2

    def outdated(wanted: VersionVector) -> VersionVector:
        if not answers:
            return missing(wanted)
        if len(answers) == 1:
            buffer.done(delivery)
        return answers.pop()

    monkeypatch.setattr(progress, "PATIENCE_S", 10 * TIMEOUT_S)
    monkeypatch.setattr(buffer.progress, "missing", outdated)
    Running(lambda: buffer.progress.wait_until(past(a=1), None)).result()
    assert answers == []


def test_only_given_logs_are_waited_for() -> None:
    """A service that reads some of the logs does not wait for the others, and does not take their messages."""
    buffer = CausalBuffer(max_wait=30, logs=["a"])
    assert buffer.push("x", "a#1", 1, after=VersionVector({"b": 5, "b#1": 6})) == "ready"
    with pytest.raises(ValueError, match="'b' is not among the logs"):
        buffer.push("y", "b", 1)


def test_past_names_everything_before_a_message() -> None:
    """A message that is sent because of a delivery waits for it and its dependencies."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("x", "a#1", 5, after=past(b=3))
    buffer.progress.advance("b", 3)
    assert take(buffer).past == {"a#1": 5, "b": 3}


# False claims.


def test_a_message_does_not_wait_for_itself() -> None:
    """Claims to need itself, or a later message of its own log, are ignored."""
    buffer = CausalBuffer(max_wait=30)
    assert buffer.push("x", "a", 1, after=past(a=1)) == "ready"
    assert buffer.push("y", "b#1", 1, after=VersionVector({"b#1": 9, "b#2": 7, "b": 2})) == "ready"


def test_a_claim_advances_no_log() -> None:
    """A message that claims to need position 2**60 of another log delays only its own lane."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("false", "a", 1, after=past(b=2**60), now=0)
    for position in range(1, 50):
        assert buffer.push(position, "b", position) == "ready"
        assert handle_all(buffer, now=1) == [position]
    (late,) = [take(buffer, now=31)]
    assert (late.message, late.missing) == ("false", {"b": 2**60})
    buffer.done(late)
    assert buffer.push(50, "b", 50) == "ready"
    assert take(buffer).late is False


def test_a_circle_is_broken() -> None:
    """Of messages that wait for each other, one goes without its dependency after the timeout, and the others follow."""
    buffer = CausalBuffer(max_wait=30)
    for log, other in [("a", "b"), ("b", "c"), ("c", "a")]:
        buffer.push(log, log, 1, after=VersionVector({other: 1}), now=0)
    assert buffer.pop(29.9) is None
    first = take(buffer, 30)
    assert len(first.missing) == 1
    buffer.done(first)
    rest = [take(buffer, 30)]
    buffer.done(rest[0])
    rest.append(take(buffer, 30))
    assert [delivery.missing for delivery in rest] == [{}, {}]
    assert {first.message, *(delivery.message for delivery in rest)} == {"a", "b", "c"}
    assert rest[-1].late, "the first one was released without it"


# Timeouts.


def test_the_end_of_the_chain_goes_first() -> None:
    """If a dependency is held itself, it is released without what it waits for, and the others come in order."""
    buffer = CausalBuffer(max_wait=timedelta(seconds=30))
    buffer.push("third", "c", 1, after=past(b=1), now=0)
    buffer.push("second", "b", 1, after=past(a=1), now=20)
    buffer.push("first", "a", 1, after=past(lost=7), now=25)
    assert (buffer.due, buffer.pop(29.9)) == (30, None)
    first = take(buffer, 30)
    assert (first.message, first.missing, first.late) == ("first", {"lost": 7}, False)
    assert buffer.pop(1000) is None, "what is being handled is not given up"
    buffer.done(first)
    second = take(buffer, 1000)
    assert (second.message, second.missing) == ("second", {})
    buffer.done(second)
    assert (take(buffer, 1000).message, buffer.due) == ("third", None)
    assert buffer.stats().incomplete == 1


def test_a_slow_handler_stops_no_other_timeout() -> None:
    """While a message is being handled, only those that depend on it wait longer than the limit."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("slow", "a", 1)
    slow = take(buffer)
    buffer.push("depends", "b", 1, after=past(a=1, lost=1), now=0)
    buffer.push("other", "c", 1, after=past(lost=1), now=0)
    other = take(buffer, 30)
    assert (other.message, other.missing) == ("other", {"lost": 1})
    assert buffer.pop(500) is None
    buffer.done(slow)
    assert take(buffer, 500).missing == {"lost": 1}


def test_a_lane_of_overdue_messages() -> None:
    """Messages of a lane whose dependencies are lost share the limit, and keep their order."""
    buffer = CausalBuffer(max_wait=30)
    for position in range(1, 100):
        buffer.push(position, "a", position, after=VersionVector({"lost": position}), now=0)
    assert handle_all(buffer, 29) == []
    assert handle_all(buffer, 30) == list(range(1, 100))


def test_many_messages_with_two_dependencies() -> None:
    """If one of them comes and the other one does not, all messages are released by the timeout."""
    buffer = CausalBuffer(max_wait=30)
    for position in range(1, 3_001):
        buffer.push(position, f"b#{position}", position, after=past(a=1, lost=1), now=0)
    buffer.push("a", "a", 1, now=0)
    assert handle_all(buffer, 29) == ["a"]
    assert sorted(handle_all(buffer, 30)) == list(range(1, 3_001))


def test_long_chains_take_no_long_time() -> None:
    """Each of 5,000 messages waits for the next one, and the last one for a message that is lost."""
    buffer = CausalBuffer(max_wait=30)
    for number in range(5_000):
        buffer.push(number, f"log{number}", 1, after=VersionVector({f"log{number + 1}": 1}), now=0)
    assert handle_all(buffer, 30) == list(reversed(range(5_000)))
    assert buffer.stats().incomplete == 1


def test_a_chain_is_followed_once() -> None:
    """Each message answers the one before, and the first is being handled: each of the others costs the same in one call."""

    def steps(count: int) -> int:
        buffer = CausalBuffer(max_wait=30)
        for number in range(count + causal_buffer.MOST_EXAMINED):  # by the call that returns the first message
            after = VersionVector({f"log{number - 1}": 1} if number else {"lost": 1})
            buffer.push(number, f"log{number}", 1, after=after, now=0)
        assert take(buffer, 31).message == 0
        return count_steps(buffer.pop, 31)

    assert steps(1_600) < 9 * steps(200)


def test_no_single_call_examines_all_that_have_waited() -> None:
    """Thousands of messages depend on the same one. They come at once, and no call takes longer than with hundreds."""

    def steps(count: int) -> int:
        buffer = CausalBuffer(max_wait=30)
        for number in range(count):
            buffer.push(number, f"b#{number}", number + 1, after=past(a=1))
        buffer.push("a", "a", 1)
        most = count_steps(buffer.done, take(buffer))
        for number in range(count):
            most = max(most, count_steps(buffer.pop))
            assert buffer.stats().delivered == number + 2
        return most

    assert steps(2_000) < 1.5 * steps(200)


def test_the_end_of_a_blocked_message_costs_the_same_however_many_have_passed() -> None:
    """The position of its log jumps behind all of them in one step."""

    def steps(count: int) -> int:
        buffer = CausalBuffer(max_wait=30)
        buffer.push("blocked", "a#0", 1)
        blocked = take(buffer)
        for position in range(2, count + 1):
            buffer.push(position, f"a#{position}", position)
            buffer.done(take(buffer))
        found = count_steps(buffer.done, blocked)
        assert buffer.applied == {"a": count}
        return found

    assert steps(900) == steps(9)


def test_many_dependencies_that_come_one_by_one() -> None:
    """A message looks at each of its dependencies once, not at all of them whenever one is applied."""

    def steps(count: int) -> int:
        buffer, logs = CausalBuffer(max_wait=30), [f"log{number}" for number in range(count)]
        buffer.push("last", "b", 1, after=VersionVector(dict.fromkeys(logs, 1)))
        return sum(count_steps(handle_all, buffer) for log in logs if buffer.push(log, log, 1) == "ready")

    assert steps(1_000) < 15 * steps(100)


def test_a_missed_message_is_late() -> None:
    """It is delivered, not taken for a duplicate, and only it is late."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("effect", "b", 1, after=VersionVector({"a#1": 2}), now=0)
    assert take(buffer, 30).missing == {"a#1": 2}
    deliveries = []
    for position, lane in [(1, "a#1"), (2, "a#1"), (3, "a#2")]:
        assert buffer.push(position, lane, position) == "ready"
        deliveries.append(take(buffer, 31))
        buffer.done(deliveries[-1])
    assert [delivery.late for delivery in deliveries] == [False, True, False]
    assert buffer.stats().late == 1


# Backlogs.


def test_an_effect_waits_while_its_log_advances() -> None:
    """The orders take a hundred times ``max_wait``, and each payment still follows its order."""
    buffer = CausalBuffer(max_wait=1)
    for number in range(1, 201):
        after = VersionVector({f"orders#{number}": number})
        buffer.push(("paid", number), f"payments#{number}", number, after=after, now=0)
    for number in range(1, 201):
        buffer.push(("ordered", number), f"orders#{number}", number, now=number / 2)
        assert handle_all(buffer, number / 2) == [("ordered", number), ("paid", number)]
    assert buffer.stats().incomplete == 0


def test_a_slow_handler_is_no_idle_log() -> None:
    """The consumer fetches the next order only after it has handled the previous order, which takes longer than ``max_wait``."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("paid", "payments", 1, after=past(orders=2), now=0)
    buffer.push("first", "orders", 1, now=0)
    buffer.done(take(buffer, 0))
    assert buffer.pop(100) is None
    buffer.push("second", "orders", 2, now=100)
    assert handle_all(buffer, 100) == ["second", "paid"]


def test_the_wait_ends_when_the_log_has_been_idle() -> None:
    """``max_wait`` counts from the log's latest message, and ``due`` follows. Other logs do not prolong the wait."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("effect", "b", 1, after=past(a=9), now=0)
    for position, (log, now) in enumerate([("a", 20), ("a", 45), ("c", 70)], 1):
        buffer.push(position, log, position, now=now)
        assert handle_all(buffer, now) == [position]
    assert (buffer.due, buffer.pop(74.9)) == (75, None)
    assert take(buffer, 75).missing == {"a": 9}


def test_a_backlog_before_the_message_does_not_count() -> None:
    """A log that advanced long ago is idle, although the buffer had no reason to look at the time then."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("old", "a", 1)
    handle_all(buffer)
    buffer.push("effect", "b", 1, after=past(a=9), now=1000)
    assert take(buffer, 1030).missing == {"a": 9}


@pytest.mark.parametrize("max_wait", [0, 2])
def test_a_false_dependency_on_a_busy_log_ends(max_wait: int) -> None:
    """It is released after twice ``max_wait``, and the timers do not pile up meanwhile."""
    buffer = CausalBuffer(max_wait=max_wait)
    buffer.push("false", "b", 1, after=past(a=2**60), now=0)
    for now in range(2 * max_wait + 1):
        buffer.push("busy", "a", now + 1, now=now)
        assert ("false" in handle_all(buffer, now)) == (now == 2 * max_wait)
        assert len(buffer._waits.timers) <= 1


def test_a_log_that_waits_for_room_is_not_idle() -> None:
    """The orders are paused while they wait for a backlog of customers, so a payment waits for its order too."""
    buffer = CausalBuffer(max_wait=30, max_items=4)
    buffer.push("paid", "payments", 1, after=past(orders=3), now=0)
    for position in (1, 2):
        buffer.push(position, "orders", position, after=past(customers=20), now=0)
    with pytest.raises(CausalBufferFull):
        buffer.push(3, "orders", 3, now=0)
    for position in range(1, 20):
        buffer.push("customer", "customers", position, now=10 * position)
        assert handle_all(buffer, 10 * position) == ["customer"]
    buffer.push("customer", "customers", 20, now=200)
    assert handle_all(buffer, 200) == ["customer", 1, 2]
    buffer.push(3, "orders", 3, now=200)
    assert handle_all(buffer, 200) == [3, "paid"]


# Limits.


def test_a_full_buffer_loses_nothing() -> None:
    """The error has the message. Later messages of the log are refused until it is pushed again."""
    buffer = CausalBuffer(max_wait=30, max_items=4)
    for position in (1, 2):
        buffer.push(position, "a", position, after=past(b=1))
    with pytest.raises(CausalBufferFull, match="2 messages are held, 2 of them from 'a'") as refusal:
        buffer.push("x", "a", 3)
    error = pickle.loads(pickle.dumps(refusal.value))
    assert (error.message, error.log, error.position) == ("x", "a", 3)
    assert buffer.push("b1", "b", 1) == "ready", "a message that can go is accepted"
    assert handle_all(buffer) == ["b1", 1, 2]
    with pytest.raises(CausalBufferFull, match="position 3 was rejected earlier"):
        buffer.push("y", "a", 4)
    assert buffer.push("x", "a", 3) == "ready"
    assert buffer.push("y", "a", 4) == "held"
    assert handle_all(buffer) == ["x", "y"]


def test_a_refused_message_may_be_skipped() -> None:
    """If the caller stores it elsewhere, ``progress.advance`` lets the log go on."""
    buffer = CausalBuffer(max_wait=30, max_items=2)
    buffer.push(1, "a", 1, after=past(b=1))
    with pytest.raises(CausalBufferFull):
        buffer.push(2, "a", 2)
    buffer.push("b1", "b", 1)
    assert handle_all(buffer) == ["b1", 1]
    buffer.progress.advance("a", 2)
    assert buffer.push(3, "a", 3) == "ready"


def test_one_log_takes_half_of_the_places() -> None:
    """A sender that floods the buffer with undeliverable messages delays no other log."""
    buffer = CausalBuffer(max_items=100, max_wait=30)
    refused = 0
    for position in range(1, 200):
        try:
            buffer.push("flood", f"a#{position}", position, after=past(b=2**60), now=0)
        except CausalBufferFull:
            refused += 1
            buffer.progress.advance("a", position)
    assert refused == 149
    for position in range(1, 200):
        assert buffer.push("effect", "c", position, after=past(b=position), now=1) == "held"
        assert buffer.push("cause", "b", position, now=1) == "ready"
        for message in ("cause", "effect"):
            delivery = take(buffer, 1)
            assert (delivery.message, delivery.missing, delivery.late) == (message, {}, False)
            buffer.done(delivery)


def test_sizes_are_limited() -> None:
    """One log takes at most half of the bytes, and a larger message counts as half."""
    buffer = CausalBuffer(max_wait=30, max_bytes=100)
    assert buffer.push(1, "a", 1, after=past(x=1), size=10**9) == "held"
    assert buffer.stats().held_bytes == 50
    for log, size in [("a", 1), ("b", 51)]:
        if log == "a":
            with pytest.raises(CausalBufferFull, match="50 bytes are held, 50 of them from 'a'"):
                buffer.push(2, log, 2, size=size)
        else:
            assert buffer.push(2, log, 2, after=past(x=1), size=size) == "held"
    with pytest.raises(CausalBufferFull, match="100 bytes"):
        buffer.push(3, "c", 1, after=past(x=1), size=1)
    buffer.push("x", "x", 1, size=10**9)
    assert handle_all(buffer) == ["x", 1, 2]
    assert buffer.stats().held_bytes == 0


def test_messages_that_nobody_pops() -> None:
    """``max_items`` of them may be ready."""
    buffer = CausalBuffer(max_wait=30, max_items=3)
    for position in (1, 2, 3):
        buffer.push(position, f"a#{position}", position)
    with pytest.raises(CausalBufferFull, match="3 messages wait for pop"):
        buffer.push(4, "b", 1)
    take(buffer)
    assert buffer.push(4, "b", 1) == "ready"


def test_a_stuck_handler_stops_its_log_in_the_end(monkeypatch: pytest.MonkeyPatch) -> None:
    """The positions of the other lanes are remembered meanwhile, and their number is limited."""
    monkeypatch.setattr(causal_buffer, "MAX_FOLLOWING", 50)
    buffer = CausalBuffer(max_wait=30)
    buffer.push("stuck", "a#0", 1)
    stuck = take(buffer)
    for position in range(2, 51):
        buffer.push(position, f"a#{position}", position)
        buffer.done(take(buffer))
    with pytest.raises(CausalBufferFull, match="50 messages follow a message that is not applied"):
        buffer.push(51, "a#51", 51)
    buffer.done(stuck)
    assert buffer.push(51, "a#51", 51) == "ready"


def test_released_messages_are_freed() -> None:
    """The buffer keeps no message after its delivery, although its timeout is still ahead, nor the names of old lanes."""

    class Letter:
        pass

    buffer, letters = CausalBuffer(max_wait=30, max_items=100), []
    for number in range(1, 3_001):
        letter = Letter()
        letters.append(weakref.ref(letter))
        buffer.push(letter, f"b#{number}", number, after=VersionVector({f"a#{number}": number}))
        del letter
        buffer.push(None, f"a#{number}", number)
        assert len(handle_all(buffer)) == 2
        assert letters[-1]() is None
    assert len(buffer._positions) < 2_000
    assert len(buffer._waits.timers) <= 1_000
    assert sum(map(len, buffer._waits.positions.values())) <= 3_000


def test_claims_that_never_come_are_forgotten() -> None:
    """Given up dependencies leave nothing behind but the last 10,000 of them."""
    buffer = CausalBuffer(max_wait=0)
    for number in range(1, 10_501):
        buffer.push(None, "a", number, after=VersionVector({f"lost/{number}": 2**60 - number}), now=number)
        assert len(handle_all(buffer, number)) == 1
    assert len(buffer._missed) == 10_000
    assert len(buffer._waits.positions) <= 1_000


def test_messages_that_timed_out_are_forgotten() -> None:
    """Memory does not grow while one dependency never arrives, although some message always waits for it."""
    buffer, delivered = CausalBuffer(max_wait=5), 0
    for number in range(3_000):
        buffer.push(None, f"log{number % 20}", number // 20 + 1, after=past(dead=1), now=number)
        delivered += len(handle_all(buffer, number))
    assert 2_990 < delivered < 3_000
    assert len(buffer._waits.positions["dead"]) < 1_500


# Restarts and misuse.


def test_a_restart_continues_from_saved_rows() -> None:
    """What was applied is a duplicate, everything else comes again, and dependencies on old messages are met."""
    rows = {"a": 3, "a#1": 5, "b": 7}
    buffer = CausalBuffer(max_wait=30, applied=VersionVector(rows))
    assert [buffer.push(n, f"a#{n % 2}", n) for n in (2, 3, 4, 5, 6, 7)] == [
        *["duplicate"] * 2,
        "ready",
        "duplicate",
        "held",
        "ready",
    ]
    assert buffer.push("x", "c", 1, after=VersionVector({"b": 7, "a#1": 5, "a": 3})) == "ready"
    assert handle_all(buffer) == [4, 7, "x", 6]
    assert buffer.applied == {"a": 7, "b": 7, "c": 1}


def test_lanes_that_were_applied_before_a_restart_complete_their_log() -> None:
    """If all that comes again was applied, the position of the log follows."""
    buffer = CausalBuffer(max_wait=30, applied=VersionVector({"a": 3, "a#1": 5}))
    buffer.push("x", "b", 1, after=past(a=5))
    assert buffer.push(5, "a#1", 5) == "duplicate"
    assert handle_all(buffer) == ["x"]


def test_positions_of_other_integer_types() -> None:
    """A subclass of ``int`` is a position like any other, and not taken for a duplicate."""

    class Offset(int):
        pass

    buffer = CausalBuffer(max_wait=30)
    assert buffer.push("x", "a", Offset(7)) == "ready"
    assert buffer.push("x", "a", 7) == "duplicate"


def test_another_thread_advances_meanwhile() -> None:
    """A position that another thread advances while the buffer changes it does not go back."""
    buffer, advanced = CausalBuffer(max_wait=30), list[bool]()

    class Interrupted(dict[str, int]):
        """Lets the other thread run between the look at a position and its change."""

        def get(self, name: str, default: Any = None) -> Any:
            found = super().get(name, default)
            if name == "a" and not advanced:
                advanced.append(True)
                Running(lambda: buffer.progress.advance("a", 9)).result()
            return found

    buffer._positions = buffer._progress._positions = Interrupted()
    buffer._reach("a", 1)
    assert advanced
    assert not buffer.progress.missing(VersionVector({"a": 9}))
    assert buffer.applied == VersionVector({"a": 9})


def test_done_is_called_once() -> None:
    """A second call, and a delivery of another buffer, are errors and change nothing."""
    buffer, other = CausalBuffer(max_wait=30), CausalBuffer(max_wait=30)
    for each in (buffer, other):
        each.push("x", "a", 1)
    delivery, foreign = take(buffer), take(other)
    with pytest.raises(ValueError, match="belongs to another buffer"):
        buffer.done(foreign)
    buffer.done(delivery)
    with pytest.raises(ValueError, match="already marked as done"):
        buffer.done(delivery)
    assert buffer.applied == {"a": 1}


@pytest.mark.parametrize(
    ("call", "error", "says"),
    [
        (lambda buffer: buffer.push("x", "a", 0), InvalidVersionVector, "offset \\+ 1"),
        (lambda buffer: buffer.push("x", "a", 2**63), InvalidVersionVector, "must be from 1"),
        (lambda buffer: buffer.push("x", "a", "1"), TypeError, "must be an int"),
        (lambda buffer: buffer.push("x", "a", True), TypeError, "must be an int"),
        (lambda buffer: buffer.push("x", 5, 1), TypeError, "must be a str"),
        (lambda buffer: buffer.push("x", "", 1), InvalidVersionVector, "must not be empty"),
        (lambda buffer: buffer.push("x", "#1", 1), InvalidVersionVector, "must not be empty"),
        (lambda buffer: buffer.push("x", "a#" + "ü" * 64, 1), InvalidVersionVector, "at most 128 bytes"),
        (lambda buffer: buffer.push("x", "a", 1, after={"b": 1}), TypeError, "after must be a VersionVector"),
        (lambda buffer: buffer.push("x", "a", 1, size=-1), ValueError, "size must"),
        (lambda buffer: buffer.push("x", "a", 1, size=1.5), TypeError, "size must"),
        (lambda buffer: buffer.push("x", "lanes", 9), ValueError, "use the lane 'lanes#'"),
        (lambda buffer: buffer.push("x", "plain#1", 9), ValueError, "mixes messages with and without a lane"),
        (lambda buffer: CausalBuffer(max_wait=30, applied={"a": 1}), TypeError, "applied must be a VersionVector"),
        (lambda buffer: CausalBuffer(max_wait=-1), ValueError, "max_wait must"),
        (lambda buffer: CausalBuffer(max_wait=30, max_items=1), ValueError, "max_items must"),
        (lambda buffer: CausalBuffer(max_wait=30, max_bytes=1.5), TypeError, "max_bytes must"),
    ],
)
def test_invalid_arguments(call: Callable[[Any], Any], error: type[Exception], says: str) -> None:
    """Each is refused with a message that names it, and the buffer goes on as if nothing had happened."""
    buffer = CausalBuffer(max_wait=30)
    buffer.push("x", "lanes#1", 1)
    buffer.push("x", "plain", 1)
    before = (buffer.stats(), buffer.applied)
    with pytest.raises(error, match=says):
        call(buffer)
    assert (buffer.stats(), buffer.applied) == before
    assert buffer.push("x", "a", 1) == "ready"
