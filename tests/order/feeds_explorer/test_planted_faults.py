"""Tests the explorer's checks: a fault that is planted in the merge must break the promise that it concerns."""

import inspect
import textwrap

import pytest

from flocktime.order._output_watermark import OutputWatermark
from flocktime.order.merge import Merge
from tests.order.feeds_explorer import promises
from tests.order.feeds_explorer.search import broken_promises
from tests.order.feeds_explorer.world import Fault, Plan

OUTAGE = Plan((Fault(2, "disconnect", 4),), seconds=8, requests_per_s=5)
FAST_CLOCK = Plan((Fault(2, "shift", 3600),), seconds=8, requests_per_s=5)
LOST_EPOCH = Plan((Fault(1, "epoch"), Fault(3, "restart")), seconds=12, requests_per_s=5, is_called=False)

#: For each promise: a plan, a method of ``Merge`` or ``OutputWatermark``, a piece of the method's source, and the replacement.
PLANTED = {
    promises.each_event_is_released_once: (OUTAGE, "_flagged", "return flagged", "return flagged[1:]"),
    promises.causes_precede_effects_unless_flagged: (OUTAGE, "_flagged", "event[0] < released", "False"),
    promises.a_late_feed_was_reported_missing: (OUTAGE, "_mark_missing", "self._missing(run[start][0])", "()"),
    promises.no_feed_is_missing_before_max_wait: (OUTAGE, "_usable", "now + self._max_wait", "now + 0.5"),
    promises.healthy_events_are_not_late: (OUTAGE, "release", "else complete", "else self._latest"),
    promises.punctual_events_are_not_late: (OUTAGE, "_usable", "now + self._max_wait", "now + 0.1"),
    promises.each_event_is_counted_or_rejected_once: (OUTAGE, "release", "_at_once + run", "_at_once * 2 + run"),
    promises.healthy_events_are_not_rejected: (FAST_CLOCK, "release", "ready if self._at_once else ", ""),
    promises.healthy_windows_close_in_time: (LOST_EPOCH, "advance", "latest.epoch < epoch", "False"),
}


@pytest.mark.parametrize("promise", PLANTED)
def test_a_planted_fault_is_noticed(promise, monkeypatch):
    """The plan keeps all promises with the real merge, and breaks this promise with the changed merge."""
    plan, method, text, replacement = PLANTED[promise]
    assert not broken_promises(plan)
    owner = Merge if hasattr(Merge, method) else OutputWatermark
    source = textwrap.dedent(inspect.getsource(getattr(owner, method)))
    assert source.count(text) == 1, f"{owner.__name__}.{method} has changed"
    defined = {}
    exec(source.replace(text, replacement), vars(inspect.getmodule(owner)), defined)
    monkeypatch.setattr(owner, method, defined[method])
    assert promise in broken_promises(plan)
