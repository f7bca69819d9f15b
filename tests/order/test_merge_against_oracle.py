"""The state machine of ``in_order`` and the oracle, side by side through any sequence of events and times."""

from __future__ import annotations

from hypothesis import settings

from tests.order.merge_machine import MergeAgainstOracle

TestMergeAgainstOracle = MergeAgainstOracle.TestCase
TestMergeAgainstOracle.settings = settings(stateful_step_count=50)
