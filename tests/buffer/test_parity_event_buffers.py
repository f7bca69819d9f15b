"""Two event buffers, one of each backend, get the same calls, and all results are compared."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from random import Random
from typing import Any

import pytest
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule

from flocktime.events import (
    BufferClosed,
    BufferEmpty,
    BufferFull,
    EventBuffer,
    EventBufferError,
    LateEvent,
    MixedTimestamps,
)
from tests import bad_inputs
from tests.machines import run_machine
from tests.parity import BACKENDS, core, fallback, same
from tests.reach import place_of, sometimes
from tests.stamps import MAX_NODE, NOW_US

Fields = tuple[int, int, int, int]  # physical_us, logical, node, epoch

#: These members work only in ``EventBuffer`` itself: ``__new__`` calls ``super()``, and ``_shorten_calls`` has made the
#: descriptors of ``push`` and ``pop`` for that class.
NOT_COPIED = ("__new__", "push", "pop", *EventBuffer.__slots__)
METHODS = {name: member for name, member in vars(EventBuffer).items() if name not in NOT_COPIED}
#: The complete class, once on each backend.
WHOLE = [type("EventBuffer", (backend.EventBuffer,), METHODS) for backend in BACKENDS]


class Pair:
    """A buffer of each backend, each on a clock and a manual source of its own backend."""

    def __init__(self, capacity: Any, **options: Any) -> None:
        self.sources = [backend.ManualSource(start_us=NOW_US) for backend in BACKENDS]
        self.clocks = [
            backend.Clock(node=1, source=source) for backend, source in zip(BACKENDS, self.sources, strict=True)
        ]
        self.buffers = [kind(capacity, clock=clock, **options) for kind, clock in zip(WHOLE, self.clocks, strict=True)]
        self.called: tuple[list[Any], list[Any]] = ([], [])
        self.watching = 0

    def both(self, call: Callable[..., Any], *, name: str = "") -> Any:
        """The common result of a call, which gets the buffer and a function that makes timestamps of its backend."""
        return same(
            [
                lambda: call(self.buffers[0], lambda fields: _stamp(core, fields)),
                lambda: call(self.buffers[1], lambda fields: _stamp(fallback, fields)),
            ],
            name=name or place_of(call),
        )

    def watch(self, what: str, level: int, answer: Any) -> None:
        """Let a callable wait at both buffers. Its calls are recorded with the number of events."""
        for buffer, called in zip(self.buffers, self.called, strict=True):
            buffer._watch(what, level, lambda n=self.watching, b=buffer, c=called: c.append((n, len(b))) or answer)
        self.watching += 1

    def move(self, method: str, by: int) -> None:
        """Move both sources."""
        same([lambda each=each: getattr(each, method)(by) for each in self.sources], name=method)

    def compare(self) -> None:
        """Compare the visible state of both buffers."""
        for see in (len, repr, lambda each: each.stats().as_dict(), lambda each: each.closed):
            assert see(self.buffers[0]) == see(self.buffers[1])
        assert self.called[0] == self.called[1]


def _stamp(backend: Any, fields: Fields) -> Any:
    return backend.Timestamp(fields[0], fields[1], node=fields[2], epoch=fields[3])


GIVEN = st.tuples(
    st.one_of(st.integers(NOW_US - 1_005, NOW_US + 5), st.sampled_from([0, 1, NOW_US * 2])),
    st.sampled_from([0, 1, 4095]),
    st.sampled_from([0, 1, 2, MAX_NODE]),
    st.sampled_from([0, 0, 0, 1, 2]),
)
STEPS = st.one_of(st.integers(0, 3), st.sampled_from([999, 1_000, 1_001, 10_000_000]))
WHAT = st.sampled_from(["items", "room"])


class BothBuffers(RuleBasedStateMachine):
    """Each rule is a call."""

    pair: Pair

    @initialize(
        capacity=st.sampled_from([1, 2, 3, 4, 5, 7, 16]),
        overflow=st.sampled_from(["reject", "drop_oldest", "block"]),
        max_delay=st.sampled_from([None, None, 0, 0.001, timedelta(milliseconds=1), 3e9]),
        first=st.none() | GIVEN,
    )
    def start(self, capacity: int, overflow: str, max_delay: Any, first: Fields | None) -> None:
        self.pair = Pair(capacity, overflow=overflow, max_delay=max_delay)
        self.steps = 0
        if first is not None:  # After a push without a timestamp, the buffer would refuse all given timestamps.
            self.push_given(first)

    @rule(method=st.sampled_from(["advance", "step_back"]), by=STEPS)
    def move(self, method: str, by: int) -> None:
        self.pair.move(method, by)

    @rule(event=st.one_of(st.none(), st.integers()))
    def push(self, event: Any) -> None:
        self.pair.both(lambda buffer, _: buffer.push(event, timeout=0))

    @rule(fields=GIVEN)
    def push_given(self, fields: Fields) -> None:
        self.pair.both(lambda buffer, stamp: buffer.push("given", stamp(fields), timeout=0))

    @rule(count=st.sampled_from([0, 1, 2, 3, 5, 17]))
    def push_many(self, count: int) -> None:
        self.pair.both(lambda buffer, _: buffer.push_many(range(count), timeout=0))

    @rule(fields=st.one_of(st.none(), GIVEN))
    def try_push(self, fields: Fields | None) -> None:
        self.pair.both(lambda buffer, stamp: buffer._try_push("tried", None if fields is None else stamp(fields)))

    @rule(count=st.integers(0, 9), start=st.integers(0, 9), end=st.integers(0, 9))
    def try_push_run(self, count: int, start: int, end: int) -> None:
        start, end = min(start, count), min(end, count)
        self.pair.both(lambda buffer, _: buffer._try_push_run(list(range(count)), start, max(start, end)))

    @rule(count=st.integers(0, 3))
    def give_up(self, count: int) -> None:
        self.pair.both(lambda buffer, _: buffer._give_up(count))

    @rule()
    def pop(self) -> None:
        self.pair.both(lambda buffer, _: _pop_without_duration(buffer))

    @rule()
    def try_pop(self) -> None:
        self.pair.both(lambda buffer, _: buffer._try_pop())

    @rule(most=st.one_of(st.none(), st.integers(0, 20)))
    def drain(self, most: int | None) -> None:
        how, pairs = self.pair.both(lambda buffer, _: buffer.drain(most))
        sometimes(how == "returned" and pairs, "drain returns events")

    @rule()
    def watermark(self) -> None:
        self.pair.both(lambda buffer, _: buffer.watermark)

    @rule(what=WHAT, level=st.integers(0, 4), answer=st.sampled_from([None, True, False]))
    def watch(self, what: str, level: int, answer: Any) -> None:
        self.pair.watch(what, level, answer)

    @rule(what=WHAT)
    def pass_on(self, what: str) -> None:
        self.pair.both(lambda buffer, _: buffer._pass_on(what))

    @rule()
    def other_user_of_the_clock(self) -> None:
        self.pair.both(lambda buffer, _: buffer.clock.now())

    @rule()
    def advance_epoch(self) -> None:
        self.pair.both(lambda buffer, _: buffer.clock.advance_epoch("a rule", force=True))

    @precondition(lambda self: self.steps > 30)
    @rule()
    def close(self) -> None:
        """A closed buffer refuses every push, so it stays open for the first half of a history."""
        self.pair.both(lambda buffer, _: buffer.close())

    @invariant()
    def compare(self) -> None:
        if hasattr(self, "pair"):
            self.pair.compare()
            self.steps += 1


def _pop_without_duration(buffer: Any) -> Any:
    """``pop`` without waiting, and without the duration in its error."""
    try:
        return buffer.pop(timeout=0)
    except EventBufferError as error:
        error.args = (str(error).partition(",")[0],)
        vars(error).pop("waited", None)
        raise


def test_any_sequence_of_calls() -> None:
    """Both buffers give the same results and errors, and stay in the same state."""
    run_machine(BothBuffers, steps=60)


def test_a_long_walk(rng: Random, campaign: bool) -> None:
    """Random calls have the same results. Each of them succeeds at times, and raises only the errors of a buffer."""
    calls: dict[str, Callable[[Any, Any], Any]] = {
        "push": lambda buffer, _: buffer.push("issued", timeout=0),
        "push_given": lambda buffer, given: buffer.push("given", given, timeout=0),
        "push_many": lambda buffer, _: buffer.push_many("abc", timeout=0),
        "pop": lambda buffer, _: _pop_without_duration(buffer),
        "drain": lambda buffer, _: buffer.drain(2),
        "watermark": lambda buffer, _: buffer.watermark,
    }
    errors = set()
    for _ in range(3_000 if campaign else 60):
        overflow, max_delay = rng.choice(["reject", "drop_oldest", "block"]), rng.choice([None, 0, 0.001])
        pair = Pair(rng.choice([1, 2, 5, 16]), overflow=overflow, max_delay=max_delay)
        for step in range(60):
            pair.move(rng.choice(["advance", "advance", "step_back"]), rng.choice([0, 1, 999, 1_000, 1_001]))
            fields = (pair.sources[0]() // 1_000 + rng.randrange(-1_005, 5), rng.choice([0, 4095]), rng.randrange(3), 0)
            name = rng.choice(list(calls))
            kind, result = pair.both(
                lambda buffer, stamp, call=calls[name], at=fields: call(buffer, stamp(at)), name=name
            )
            if kind == "raised":
                errors.add(result[0])
            if step == 50:
                pair.both(lambda buffer, _: buffer.close())
            pair.compare()
    assert errors == {BufferClosed, BufferEmpty, BufferFull, LateEvent, MixedTimestamps}


ARGUMENTS: list[tuple[tuple[Any, ...], dict[str, Any]]] = [
    *(((capacity,), {}) for capacity in [0, -1, 2**24 + 1, 2**64, -(2**200), 2**300, 1.5, None, "5", b"5", True, []]),
    *(((1,), {"overflow": overflow}) for overflow in ["", "Reject", "x" * 200, "\ud800", None, 5, b"block", []]),
    *(((1,), {"max_delay": each}) for each in [-1, -0.0, 4e9, float("nan"), float("inf"), 10**400, "1", True, []]),
    *(((1,), {"max_delay": each}) for each in [timedelta(-1), timedelta.max, timedelta.min, timedelta(days=36_525)]),
    *(((1,), {"clock": each}) for each in [5, "clock", object, lambda: 0]),
]


@pytest.mark.parametrize(("arguments", "options"), ARGUMENTS)
def test_arguments_of_the_constructor(arguments: Any, options: Any) -> None:
    """Both accept the same arguments, and raise the same errors for others."""
    same([lambda kind=kind: repr(kind(*arguments, **options)) for kind in WHOLE], compares_errors=True)


def test_arguments_of_methods(rng: Random) -> None:
    """Values of any type and size give the same result or error, and leave the buffers in the same state."""
    pair = Pair(3, overflow="block")
    pair.both(lambda buffer, _: buffer.push_many("abc"))
    # Each call has a value that it accepts, because random values are hardly ever valid.
    calls: list[tuple[Callable[[Any, Any], Any], Any]] = [
        (lambda buffer, value: buffer.push("x", value, timeout=0), None),
        (lambda buffer, value: buffer.push("x", timeout=0 if value is None else value), 0),
        (lambda buffer, value: buffer.pop(value), 0),
        (lambda buffer, value: buffer.drain(value), 1),
        (lambda buffer, value: buffer.batches(max=value) and None, 1),
        (lambda buffer, value: buffer.batches(linger=value) and None, 0),
    ]
    refused = 0
    for _ in range(2_000):
        call, valid = rng.choice(calls)
        value = bad_inputs.anything(rng)
        if _would_wait(value):
            continue
        if rng.random() < 0.2:
            value = valid
        outcome, _ = pair.both(lambda buffer, _, call=call, value=value: call(buffer, value), name=place_of(call))
        sometimes(outcome == "raised", f"{place_of(call)} is refused")
        refused += outcome == "raised"
        if not len(pair.buffers[0]):
            pair.both(lambda buffer, _: buffer.push_many("abc", timeout=0))
        pair.compare()
    assert refused > 1_000


def _would_wait(value: Any) -> bool:
    """Whether the value is a timeout for which a call would wait."""
    if isinstance(value, timedelta):
        return True
    return isinstance(value, int | float) and not isinstance(value, bool) and 0 < value <= 4e9


def test_objects_of_the_other_backend() -> None:
    """Clocks and timestamps of the other backend are refused."""
    for own, other in (BACKENDS, BACKENDS[::-1]):
        with pytest.raises(TypeError, match="clock must be a Clock, not Clock"):
            own.EventBuffer(1, clock=other.Clock())
        with pytest.raises(TypeError, match="timestamp must be a Timestamp, not Timestamp"):
            own.EventBuffer(1).push("x", other.Timestamp(1))
