"""``in_order`` in a simulated world whose true history is known."""

from __future__ import annotations

from datetime import timedelta

import pytest

from flocktime import BACKEND, Timestamp
from flocktime.order import Ordered
from tests.order.mistakes import simulated
from tests.order.order_world import Event, Outcome

pytestmark = pytest.mark.skipif(BACKEND == "pure", reason="the same Python code runs on both backends")


def test_connections_that_are_silent_slow_and_break(seed: int, campaign: bool) -> None:
    """No event is lost, contradicts causality without a flag, or is called late although it arrived in time. A feed whose
    clock is an hour ahead makes no other event late or wait.
    """
    table = simulated(seed=seed, runs=200 if campaign else 9, seconds=20 if campaign else 4)
    assert table.missed == []
    counted = {figure.what: figure.value for figure in table.figures if figure.most is None}
    assert all(value > 0 for value in counted.values()), f"the connections were too good: {counted}"


def test_the_simulation_notices_mistakes() -> None:
    """An effect before its cause, a lost event and a wrong flag are each counted."""
    cause = Event(0, 1, (1, 0, 0, 0, 0), Timestamp(1))
    effect = Event(1, 1, (1, 1, 0, 0, 0), Timestamp(2))

    def outcome(*released: Ordered) -> tuple[int, int, int]:
        found = Outcome([cause, effect], [(0.0, each) for each in released], {cause: 0.5, effect: 0.5})
        return found.contradictions, found.lost, found.wrongly_late

    first, second = Ordered(cause.timestamp, cause, 0), Ordered(effect.timestamp, effect, 1)
    assert outcome(first, second) == outcome(first, first, second, second) == (0, 0, 0)
    assert outcome(second, first) == (1, 0, 0)
    assert outcome(second._replace(missing=(0,)), first) == (0, 0, 0)
    assert outcome(second._replace(ahead=timedelta(1)), first) == (0, 0, 0)
    assert outcome(second, first._replace(late=True)) == (0, 0, 1)
    assert outcome(first) == (0, 1, 0)
