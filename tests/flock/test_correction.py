"""``correction``: the step of a flock's members as a function."""

from __future__ import annotations

from typing import Any

import pytest

from flocktime.flock import Correction, correction

HOUR_US = 3.6e9


def votes(*offsets_us: float) -> list[tuple[float, float, float | None]]:
    return [(offset_us, 50.0, None) for offset_us in offsets_us]


def test_a_minority_of_wrong_clocks_has_no_influence() -> None:
    """Clocks outside the gate do not count, however far away they are."""
    expected = correction(votes(10.0, 20.0, 30.0))
    for wrong in (HOUR_US, -HOUR_US, 2_000.0):
        result = correction(votes(10.0, 20.0, 30.0, wrong))
        assert result.outside == (False, False, False, True)
        assert result.offset_us == pytest.approx(expected.offset_us)


def test_a_new_clock_jumps_and_a_synchronised_one_never_goes_back() -> None:
    """Only a clock that was never synchronised jumps back."""
    ahead = votes(-HOUR_US, -HOUR_US, -HOUR_US, -HOUR_US)
    assert correction(ahead, synchronised=False).jump_us == -HOUR_US
    result = correction(ahead)
    assert (result.jump_us, result.slew_ppm) == (0.0, -500.0)


@pytest.mark.parametrize(
    ("synchronised", "offset_us", "jumps"),
    [(True, 120_000.0, False), (True, 130_000.0, True), (False, 900.0, False), (False, 1_100.0, True)],
)
def test_the_thresholds_of_a_jump(synchronised: bool, offset_us: float, jumps: bool) -> None:
    """A synchronised clock jumps if it is more than 128 ms behind. For a new clock, the threshold is 1 ms."""
    result = correction(votes(offset_us, offset_us, offset_us, offset_us), synchronised=synchronised)
    assert bool(result.jump_us) == jumps


@pytest.mark.parametrize(
    ("offset_us", "os_offset_us", "jump_us"),
    [(HOUR_US, HOUR_US, HOUR_US), (HOUR_US, 0.0, 0.0), (-HOUR_US, -HOUR_US, 0.0)],
)
def test_a_synchronised_clock_jumps_only_forward_with_its_os(
    offset_us: float, os_offset_us: float, jump_us: float
) -> None:
    """The peers alone cannot cause a large jump. Even with the operating system's clock, they cannot cause a jump back."""
    result = correction(votes(offset_us, offset_us, offset_us, offset_us), os_offset_us=os_offset_us)
    assert result.jump_us == jump_us


def test_a_jump_needs_a_quorum() -> None:
    """Two clocks that are far apart do not show which one is right."""
    assert correction(votes(HOUR_US), synchronised=False) == Correction(
        offset_us=0.0,
        jump_us=0.0,
        slew_ppm=0.0,
        rate_ppm=0.0,
        median_us=0.0,
        gate_us=500_000.0,
        error_us=0.0,
        quorum=False,
        undecided=True,
        outside=(True,),
    )


def test_the_rate_follows_the_peers() -> None:
    """Repeated corrections approach the mean rate of all clocks."""
    rate_ppm = 0.0
    for _ in range(100):
        rate_ppm = correction([(0.0, 50.0, 10.0)] * 3, rate_ppm=rate_ppm).rate_ppm
    assert rate_ppm == pytest.approx(10.0, abs=0.1)


@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        ({"votes": 7}, TypeError, r"votes must be an iterable of \(offset_us, error_us, rate_ppm\), not int"),
        ({"votes": [[1.0, 2.0, None]]}, TypeError, r"votes\[0\] must be a tuple \(offset_us"),
        ({"votes": [(1.0, 2.0, None), (1.0, "2", None)]}, TypeError, r"error_us of votes\[1\] must be a number, not str"),
        ({"votes": [(float("nan"), 0.0, None)]}, ValueError, "must be from .* to .*, got nan. Leave out unknown values"),
        ({"votes": [(0.0, -1.0, None)]}, ValueError, r"error_us of votes\[0\] must be from 0 to .*, got -1.0"),
        ({"votes": [], "synchronised": 1}, TypeError, "synchronised must be a bool, not int"),
        ({"votes": [], "max_drift": -1.0}, ValueError, "max_drift must not be negative, got -1.0"),
        ({"votes": [], "rate_ppm": 1e7}, ValueError, r"rate_ppm must be from -1e\+06 to 1e\+06, got 10000000.0"),
    ],
)  # fmt: skip
def test_invalid_arguments(arguments: dict[str, Any], error: type[Exception], message: str) -> None:
    """The error names the argument, its limits and its value."""
    with pytest.raises(error, match=message):
        correction(**arguments)
