"""The helpers that keep a random test from passing without checking anything."""

from __future__ import annotations

import pytest
from hypothesis.stateful import RuleBasedStateMachine, precondition, rule

from tests.machines import run_machine
from tests.reach import all_outcomes_reached, missed_outcomes, sometimes


def test_an_outcome_is_missed_until_it_occurs() -> None:
    """One true condition is enough, whatever comes before and after it."""
    sometimes(False, "a pop")
    assert missed_outcomes() == ["a pop"]
    sometimes(True, "a pop")
    sometimes(False, "a pop")
    assert missed_outcomes() == []


def test_a_missed_outcome_fails_the_test() -> None:
    """The test needs no assertion of its own."""
    with pytest.raises(AssertionError, match="never reached these outcomes: a pop"), all_outcomes_reached():
        sometimes(False, "a pop")
    sometimes(True, "a pop")  # Otherwise, this test would fail too.


def test_a_rule_that_never_runs_is_missed() -> None:
    """A precondition that is never true is noticed."""

    class Machine(RuleBasedStateMachine):
        @rule()
        def push(self) -> None:
            pass

        @precondition(lambda self: False)
        @rule()
        def pop(self) -> None:
            pass

    run_machine(Machine, steps=2)
    assert missed_outcomes() == ["the rule pop runs"]
    sometimes(True, "the rule pop runs")  # Otherwise, this test would fail.
