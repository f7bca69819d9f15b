"""What ``move_to_reference`` reports if an automatic step competes with its order.

Real members reach each outcome only by chance, so these tests supply the member's status for each round.
"""

from itertools import count
from types import SimpleNamespace

import pytest

from flocktime import FlockError
from flocktime.flock import _moving
from flocktime.flock._reference import JointStep

DISTANCE_US = -5_000_000
ORDERED = JointStep(at_us=30_000_000, by_us=DISTANCE_US, is_ordered=True)
AUTOMATIC = JointStep(at_us=8_000_000, by_us=DISTANCE_US, is_ordered=False)


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch):
    monkeypatch.setattr(_moving, "_POLL_S", 0)


def wait(announcements, final_distance_us=0):
    """Wait for the order. The member announces one of these steps per round, and is then so far from its reference."""

    def status(number):
        if number < len(announcements):
            return SimpleNamespace(round=number, step=announcements[number], reference_us=DISTANCE_US)
        return SimpleNamespace(round=number, step=None, reference_us=final_distance_us)

    statuses = map(status, count())
    return _moving.wait_for_step(SimpleNamespace(running=True), lambda: next(statuses), ORDERED)


def test_a_displaced_order_that_the_flock_still_makes():
    """The call waits until the order is due, even if this member has stopped announcing the order meanwhile."""
    assert wait([ORDERED] + [AUTOMATIC] * 3 + [None] * 3 + [ORDERED] * 23) == ORDERED


def test_an_automatic_step_that_comes_first():
    """The call returns the automatic step, so it promises no epoch."""
    assert wait([ORDERED] + [AUTOMATIC] * 7) == AUTOMATIC


def test_a_flock_that_makes_neither_step():
    """The call ends with an error."""
    with pytest.raises(FlockError, match="the flock has not made the step"):
        wait([ORDERED] + [AUTOMATIC] * 7, final_distance_us=DISTANCE_US)
