"""The runner of all state machines."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from functools import wraps
from typing import Any
from unittest.mock import patch

from hypothesis import seed, settings
from hypothesis.stateful import RuleBasedStateMachine, run_state_machine_as_test

from tests.reach import missed_outcomes, sometimes

#: Hypothesis favours a few rules in each run, so a run occasionally misses an outcome by chance. Its choices also change with
#: the sources, even with a fixed seed. Further runs, which are made only after a miss, keep that from failing a test.
FURTHER_RUNS = 5


def run_machine(machine: type[RuleBasedStateMachine], *, steps: int) -> None:
    """Run histories of up to ``steps`` rules. The test fails unless Hypothesis has chosen each rule at least once."""
    options = settings(stateful_step_count=steps)
    with ExitStack() as patches:
        for rule in machine.setup_state().rules:
            patches.enter_context(patch.object(rule, "function", _counted(rule.function)))
        run_state_machine_as_test(machine, settings=options)
        for number in range(FURTHER_RUNS):
            if not missed_outcomes():
                break
            seeded = seed(number)(type(machine.__name__, (machine,), {}))
            run_state_machine_as_test(seeded, settings=options)


def _counted(function: Callable[..., Any]) -> Callable[..., Any]:
    outcome = f"the rule {function.__name__} runs"
    sometimes(False, outcome)

    @wraps(function)
    def counted(*arguments: Any, **options: Any) -> Any:
        sometimes(True, outcome)
        return function(*arguments, **options)

    return counted
