"""The situations in which a promise does not hold. ``docs/limits/order.md`` or ``help(in_order)`` states each of them."""

from itertools import accumulate

from tests.order.feeds_explorer import promises
from tests.order.feeds_explorer.world import COLLECTOR, MAX_LEAD_S, MAX_WAIT_S, SUSPECT


def _faults(plan, kind, host):
    return [fault for fault in sorted(plan.faults) if fault.kind == kind and fault.host == host]


def _errors(plan, host):
    """Return each error that the host's clock has during the plan, in seconds."""
    if plan.is_local and host == SUSPECT:
        host = COLLECTOR
    return list(accumulate((fault.seconds for fault in _faults(plan, "shift", host)), initial=0))


def the_collector_starts_behind(plan):
    return any(fault.at == 0 and fault.seconds < -MAX_LEAD_S for fault in _faults(plan, "shift", COLLECTOR))


def the_collector_and_a_producer_were_fast(plan):
    return all(max(_errors(plan, host)) > MAX_LEAD_S for host in (COLLECTOR, SUSPECT))


def a_slow_feed_keeps_filling_its_share(plan):
    return plan.max_items == plan.services and min(_errors(plan, SUSPECT)) < -MAX_WAIT_S


def a_slow_clock_starts_an_epoch(plan):
    return _faults(plan, "epoch", SUSPECT) and min(_errors(plan, SUSPECT)) < -MAX_WAIT_S


def a_very_slow_clock_starts_an_epoch(plan):
    """The clock is behind by more than the query's default ``max_lead``."""
    return _faults(plan, "epoch", SUSPECT) and min(_errors(plan, SUSPECT)) < -60


def the_feed_of_a_new_epoch_is_silent(plan):
    return _faults(plan, "epoch", SUSPECT) and any(fault.kind in ("stop", "disconnect") for fault in plan.faults)


def an_old_epoch_has_events_from_the_future(plan):
    """Stray events and restarted services are in epoch 0."""
    leads = [fault.seconds for fault in _faults(plan, "stray", SUSPECT)]
    if _faults(plan, "restart", SUSPECT):
        leads += _errors(plan, SUSPECT)
    return _faults(plan, "epoch", SUSPECT) and any(lead > MAX_LEAD_S for lead in leads)


def an_old_epoch_has_a_backlog(plan):
    """A feed that fills its share seems to have a backlog. In this world, only shares of a few events are ever full."""
    return _faults(plan, "epoch", SUSPECT) and plan.max_items / plan.services < 20


#: Each situation, and the promises that do not hold in it.
LIMITS = {
    the_collector_starts_behind: [promises.healthy_events_are_not_ahead, promises.healthy_events_are_not_rejected],
    the_collector_and_a_producer_were_fast: [
        promises.events_from_the_future_are_flagged,
        promises.no_feed_is_missing_before_max_wait,
        promises.healthy_events_are_not_late,
        promises.punctual_events_are_not_late,
        promises.healthy_events_are_not_rejected,
    ],
    a_slow_feed_keeps_filling_its_share: [
        promises.healthy_events_are_released_in_time,
        promises.healthy_windows_close_in_time,
    ],
    a_slow_clock_starts_an_epoch: [promises.healthy_windows_close_in_time],
    a_very_slow_clock_starts_an_epoch: [promises.healthy_events_of_old_epochs_are_not_rejected],
    the_feed_of_a_new_epoch_is_silent: [promises.healthy_windows_close_in_time],
    an_old_epoch_has_events_from_the_future: [
        promises.events_from_the_future_are_flagged,
        promises.healthy_events_of_old_epochs_are_not_rejected,
    ],
    an_old_epoch_has_a_backlog: [promises.healthy_events_of_old_epochs_are_not_rejected],
}


def is_promised(promise, plan):
    return not any(promise in exceptions and applies(plan) for applies, exceptions in LIMITS.items())
