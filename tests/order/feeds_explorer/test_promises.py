"""Merged feeds and their windows keep their promises. To repeat a failure, pass the printed plan to ``broken_promises``."""

import pytest

from flocktime import BACKEND
from tests.order.feeds_explorer.limits import is_promised
from tests.order.feeds_explorer.promises import healthy_events_of_old_epochs_are_not_rejected
from tests.order.feeds_explorer.search import SITUATIONS, broken_promises, random_plan
from tests.order.feeds_explorer.world import Fault, MergingWorld, Plan

pytestmark = pytest.mark.skipif(BACKEND == "pure", reason="the same Python code runs on both backends")


@pytest.fixture
def explore(campaign, capsys, request):
    """A function that fails if any of its plans breaks a promise beyond the stated limits."""

    def check(plans):
        failures = []
        at_a_limit = set()
        for plan in plans:
            try:
                broken = broken_promises(plan)
            except Exception as error:
                error.add_note(repr(plan))
                raise
            for promise, counterexample in broken.items():
                if is_promised(promise, plan):
                    failures.append(f"{promise.__name__}: {plan}\n    {counterexample}")
                else:
                    at_a_limit.add(plan)
        if campaign:
            with capsys.disabled():
                print(f"\n{request.node.name}: {len(plans)} histories, of which {len(at_a_limit)} reach a stated limit")
        assert not failures, "\n".join(failures)

    return check


@pytest.mark.parametrize("situations", SITUATIONS)
def test_ordinary_faults(situations, explore):
    """Each kind of fault breaks no promise, whether it happens to a producer or to the collector."""
    explore(list(situations()))


def test_random_faults(explore, rng, campaign):
    """Combined faults of one producer break no promise, so the healthy producers do not suffer."""
    histories = 600 if campaign else 35
    explore([random_plan(rng.getrandbits(32)) for _ in range(histories)])


@pytest.mark.parametrize(
    "plan",
    [
        Plan((Fault(2, "epoch"), Fault(2.5, "stray", 3600)), seed=1, seconds=8, is_called=False),
        Plan((Fault(2, "epoch"),), seed=1, seconds=8, requests_per_s=60, max_items=8, is_called=False),
    ],
    ids=["ahead", "backlog"],
)
def test_the_rare_limits_of_old_epochs_are_needed(plan):
    """Random plans seldom reach these limits. If a repair fails this test, remove the limit from ``limits`` and the manual."""
    broken = broken_promises(plan)
    assert healthy_events_of_old_epochs_are_not_rejected in broken
    assert not any(is_promised(promise, plan) for promise in broken)


def test_a_plan_determines_its_history():
    """Two runs release the same events at the same times, so every failure can be repeated."""
    plan = Plan((Fault(2, "disconnect", 3),), seconds=8, max_items=8)
    releases = MergingWorld(plan).run().releases
    assert len(releases) > 100
    assert MergingWorld(plan).run().releases == releases
