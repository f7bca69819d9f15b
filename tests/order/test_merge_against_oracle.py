"""The state machine of ``in_order`` and the oracle, side by side through any sequence of events and times."""

from __future__ import annotations

from tests.machines import run_machine
from tests.order.merge_machine import MergeAgainstOracle


def test_merge_agrees_with_the_oracle() -> None:
    """Both release the same events with the same flags, in the same order."""
    run_machine(MergeAgainstOracle, steps=50)
