"""Manual and skewed sources, and callables, on both backends."""

from __future__ import annotations

from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from tests.parity import BACKENDS, on_both, refused_by_both, same
from tests.reach import place_of
from tests.stamps import NOW_US

MOST_US = 9_223_372_036_854_775
MOVES = st.lists(
    st.tuples(
        st.sampled_from(["set", "advance", "step_back", "pause", "resume"]),
        st.one_of(st.integers(-1, 10**7), st.sampled_from([MOST_US, -MOST_US, MOST_US + 1, 2**63, -(2**70)])),
    ),
    max_size=12,
)


@given(st.one_of(st.just(NOW_US), st.integers(-MOST_US - 2, MOST_US + 2)), MOVES)
@example(NOW_US, [("set", NOW_US), ("advance", 2), ("step_back", 1), ("pause", 0), ("resume", 0)])
def test_manual_sources_move_alike(start_us: int, moves: list[tuple[str, int]]) -> None:
    """The same moves give the same times, texts and errors, also at the ends of 64 bits."""
    if on_both(lambda backend: backend.ManualSource(start_us=start_us)())[0] == "raised":
        return
    sources = [backend.ManualSource(start_us=start_us) for backend in BACKENDS]
    for method, by in moves:

        def move(source: Any, method: str = method, by: int = by) -> Any:
            result = getattr(source, method)(*(() if method in ("pause", "resume") else (by,)))
            return None if method == "pause" else result

        same([lambda each=each: move(each) for each in sources], name=method)
        for look in ("__call__", "monotonic_ns", "__repr__"):
            same([getattr(each, look) for each in sources], name=look)


@given(
    st.one_of(st.integers(0, 10**16), st.sampled_from([MOST_US, -MOST_US])),
    st.one_of(st.floats(-4e9, 4e9), st.integers(-4 * 10**9, 4 * 10**9), st.timedeltas()),
    st.one_of(st.floats(-1.1e6, 1.1e6), st.integers(-1_000_001, 1_000_001)),
    st.integers(0, 10**12),
)
@example(NOW_US, 1.5, 100.0, 10**6)
def test_skewed_sources_are_wrong_alike(start_us: int, offset: Any, ppm: float, passed_us: int) -> None:
    """Any offset and rate give the same nanoseconds, including rounding and saturation."""

    def readings(backend: Any) -> list[Any]:
        base = backend.ManualSource(start_us=start_us)
        skewed = backend.SkewedSource(offset, ppm, source=base)
        twice = backend.SkewedSource(offset, -ppm, source=skewed)
        found = [skewed(), twice(), repr(skewed), repr(twice)]
        base.advance(passed_us)
        return [*found, skewed(), twice(), skewed.monotonic_ns()]

    on_both(readings)


ACTIONS = st.one_of(
    st.tuples(
        st.sampled_from(["step", "set_wall"]),
        st.tuples(
            st.one_of(
                st.floats(-10.0, 10.0), st.integers(-(10**6), 10**6), st.timedeltas(timedelta(-9), timedelta(9)),
                st.sampled_from([3e9, -3e9, 4e9]),
            )
        ),
    ),
    st.tuples(st.sampled_from(["freeze", "thaw"]), st.just(())),
    st.tuples(st.just("advance"), st.tuples(st.integers(0, 10**9))),
)  # fmt: skip


@given(st.floats(-1e6, 1e6), st.floats(-100.0, 100.0), st.lists(ACTIONS, max_size=15))
def test_skewed_sources_change_alike(ppm: float, offset: float, actions: list[tuple[str, Any]]) -> None:
    """Jumps and freezes in any order give the same readings, also if one skewed source is the base of another."""

    def readings(backend: Any) -> list[Any]:
        base = backend.ManualSource(start_us=NOW_US)
        skewed = backend.SkewedSource(offset, ppm, source=base)
        twice = backend.SkewedSource(-offset, -ppm, source=skewed)
        found: list[Any] = []
        for place, (action, arguments) in enumerate(actions):
            target = base if action == "advance" else (skewed, twice)[place % 2]
            try:
                getattr(target, action)(*arguments)
            except ValueError as error:
                found.append(str(error))
            found += [[each(), each.raw_ns(), each.monotonic_ns(), each.frozen] for each in (skewed, twice)]
        return found

    on_both(readings)


@pytest.mark.parametrize("action", ["step", "set_wall"])
@pytest.mark.parametrize("wrong", [None, "x", float("nan"), 10**12, True])
def test_invalid_jumps(action: str, wrong: Any) -> None:
    """Both raise the same error for a value that is not a number of seconds."""

    def jump(backend: Any) -> None:
        getattr(backend.SkewedSource(source=backend.ManualSource(start_us=NOW_US)), action)(wrong)

    refused_by_both(jump)


@pytest.mark.parametrize(
    "answer",
    [0, 1, 999, 1_000, -1, NOW_US * 1000 + 999, 2**62, 2**63 - 1, 2**63, -(2**63), -(2**63) - 1, 2**64, 10**100, -(10**100),
     True, None, 1.5, "1", b"1", [1], "x" * 100_000, float("nan")],
)  # fmt: skip
def test_callables_are_read_alike(answer: Any) -> None:
    """The result of a callable gives the same timestamp or the same ``SourceError``."""
    calls: list[Callable[[Any, Any], Any]] = [
        lambda clock, backend: clock.now(),
        lambda clock, backend: clock.now_many(2),
        lambda clock, backend: clock.update(backend.Timestamp(5, node=2), on_drift="adopt"),
        lambda clock, backend: clock.update_many([]),
        lambda clock, backend: clock.offset_of(backend.Timestamp(5)),
        lambda clock, backend: clock.ahead_by,
        lambda clock, backend: clock.advance_epoch("why", force=True),
        lambda clock, backend: clock.stats(),
    ]

    def script(backend: Any) -> list[Any]:
        clock = backend.Clock(node=1, source=lambda: answer)
        return [call(clock, backend) for call in calls]

    is_valid = type(answer) is int and 0 <= answer <= 2 * NOW_US * 1000
    on_both(script, compares_errors=not is_valid)
    for call in calls:
        on_both(
            lambda backend, call=call: call(backend.Clock(node=1, source=lambda: answer), backend),
            name=place_of(call),
            compares_errors=not is_valid,
        )


def test_errors_of_callables_pass_alike() -> None:
    """Both raise the exception of a callable unchanged."""
    error = LookupError("broken")

    def broken() -> int:
        raise error

    for backend in BACKENDS:
        with pytest.raises(LookupError) as caught:
            backend.Clock(source=broken).now()
        assert caught.value is error


def test_sources_of_the_other_backend_are_callables() -> None:
    """A source of the other backend is read like any callable, without its monotonic time."""
    for own, other in (BACKENDS, BACKENDS[::-1]):
        source = other.ManualSource(start_us=NOW_US)
        assert own.Clock(source=source).now().physical_us == NOW_US
        with pytest.raises(TypeError, match="source must be None, a ManualSource or a SkewedSource"):
            own.SkewedSource(source=source)
