"""The explorer finds faults that are planted in the buffer, and names the promise that each fault breaks."""

import inspect
from textwrap import dedent
from typing import NamedTuple

import pytest

from flocktime.order import CausalBuffer
from tests.order.causal_explorer.scenarios import CONDITIONS, HISTORIES
from tests.order.causal_explorer.search import BrokenPromise, explore


class Fault(NamedTuple):
    """Replaces text in a method of ``CausalBuffer``. The search must notice that under the given condition."""

    condition: str
    method: str
    old: str
    new: str


FAULTS = {
    "exactly_the_repeated_messages_are_duplicates": Fault(
        "restart", "_is_duplicate", "> self._positions", ">= self._positions"
    ),
    "a_rejected_message_is_not_overtaken": Fault("items", "_full", "position > origin.arrived", "False"),
    "a_lane_is_handled_in_order_and_one_at_a_time": Fault(
        "redelivery", "_is_duplicate", "self._lane_position(log, origin)", "0"
    ),
    "an_effect_follows_its_causes_or_lists_them_as_missing": Fault("timeout", "_go_without", "_of(missing)", "_of({})"),
    "a_position_of_another_lane_is_refused": Fault("wrong lane", "_check_lane", "position <= max(", "0 <= max("),
    "without_a_limit_nothing_is_missing": Fault("no limit", "__init__", "if max_wait is None:", "if False:"),
    "true_dependencies_never_stall": Fault("no limit", "push", "len(self._ready) >= self._max_items", "self._held"),
    "a_missed_cause_is_late": Fault("timeout", "pop", "delivery.late = True", "pass"),
    "a_message_with_nothing_to_wait_for_is_delivered": Fault("plain", "_reach", "<= position", "< position"),
    "the_consumer_finishes": Fault("plain", "_hold", "self._waits.time(held)", "pass"),
    "applied_covers_no_unhandled_message": Fault(
        "skip", "_catch_up", "if _has_unapplied", "if False and _has_unapplied"
    ),
    "held_messages_stay_within_the_limits": Fault("bytes", "_hold", "origin.held_bytes + size > half", "False"),
    "handled_messages_are_freed": Fault("plain", "_release", "held.delivery = ", ""),
}


def plant(fault, monkeypatch):
    method = getattr(CausalBuffer, fault.method)
    source = dedent(inspect.getsource(method))
    assert source.count(fault.old) == 1, "adapt this fault to the changed method"
    defined = {}
    exec(source.replace(fault.old, fault.new), method.__globals__, defined)
    monkeypatch.setattr(CausalBuffer, fault.method, defined[fault.method])


@pytest.mark.parametrize("promise", FAULTS)
def test_a_planted_fault_is_found(promise, monkeypatch):
    """The first failing schedule breaks the expected promise."""
    fault = FAULTS[promise]
    plant(fault, monkeypatch)
    with pytest.raises(BrokenPromise, match=promise):
        sum(explore(history, CONDITIONS[fault.condition]) for history in HISTORIES)
