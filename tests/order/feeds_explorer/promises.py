"""What the manual promises. Each promise is a function that takes a finished world, and yields the counterexamples."""

from collections import Counter

from flocktime import Timestamp
from tests.order.feeds_explorer.world import MAX_LEAD_S, MAX_WAIT_S, SKEW_S
from tests.order.virtual_time import START_S, second_of

#: Beyond ``max_wait``, an output may wait for one catch-up, ``max_lead``, a heartbeat and the network.
LONGEST_WAIT_S = MAX_WAIT_S + 2.2
ROUNDING_S = 0.001


def _is_flagged(output):
    return output.late or output.ahead is not None


def _is_healthy(world, event):
    """A service that has merged a timestamp at its drift limit can exceed ``max_lead`` by its own skew, as the manual states."""
    excess = second_of(event.timestamp) - event.arrived - MAX_LEAD_S
    has_inherited_lead = 0 < excess <= SKEW_S
    return world.plan.is_healthy(event.service) and not has_inherited_lead


def _healthy(world, releases):
    return [release for release in releases if _is_healthy(world, release.event)]


def _longest_wait_s(world):
    return LONGEST_WAIT_S + sum(fault.seconds for fault in world.plan.faults if fault.kind == "busy")


def _last_epoch(world):
    return max(timestamp.epoch for timestamp in world.greatest_sent)


def _in_the_last_epoch(world):
    """Return the releases that no later epoch can overtake."""
    epoch = _last_epoch(world)
    return [release for release in world.releases if release.event.timestamp.epoch == epoch]


def _not_once(world, found):
    times = Counter(found)
    return [event for event in world.events if times[event] != 1]


def each_event_is_released_once(world):
    yield from _not_once(world, [release.event for release in world.releases])


def late_means_after_a_greater_timestamp(world):
    greatest = Timestamp.MIN
    for _, output, _ in world.releases:
        if output.ahead is None:
            if output.late != (output.timestamp < greatest):
                yield output
            greatest = max(greatest, output.timestamp)


def ahead_exceeds_max_lead(world):
    for _, output, _ in world.releases:
        if output.ahead is not None and output.ahead.total_seconds() <= MAX_LEAD_S:
            yield output


def events_from_the_future_are_flagged(world):
    for at, output, _ in world.releases:
        if not _is_flagged(output) and second_of(output.timestamp) > at + MAX_LEAD_S + ROUNDING_S:
            yield output


def causes_precede_effects_unless_flagged(world):
    events = [event for _, output, event in world.releases if not _is_flagged(output)]
    places = {event.number: place for place, event in enumerate(events)}
    for event in events:
        if event.cause in places and places[event.cause] > places[event.number]:
            yield event


def a_late_feed_was_reported_missing(world):
    """An event is not older than an earlier output that did not list its feed as missing, unless the feed went backwards."""
    complete_until = [Timestamp.MIN] * world.plan.services
    previous = None
    for _, output, event in world.releases:
        if output.late and output.timestamp < complete_until[output.feed] and not event.went_back:
            yield output
        if not _is_flagged(output) and output.timestamp != previous:  # A repeated timestamp has no ``missing``.
            previous = output.timestamp
            for feed in range(world.plan.services):
                if feed not in output.missing:
                    complete_until[feed] = output.timestamp


def no_feed_is_missing_before_max_wait(world):
    for at, output, event in _in_the_last_epoch(world):
        waited = at - min(second_of(event.timestamp), event.arrived)
        if output.missing and waited < MAX_WAIT_S - ROUNDING_S:
            yield output


def healthy_events_are_not_ahead(world):
    for release in _healthy(world, world.releases):
        if release.output.ahead is not None:
            yield release


def healthy_events_are_not_late(world):
    for release in _healthy(world, _in_the_last_epoch(world)):
        if release.output.late:
            yield release


def punctual_events_are_not_late(world):
    """An event is punctual if it arrives within ``max_wait`` of its timestamp, and its feed has not gone backwards."""
    for _, output, event in _in_the_last_epoch(world):
        delay = event.arrived - second_of(event.timestamp)
        if output.late and delay < MAX_WAIT_S - ROUNDING_S and not event.went_back:
            yield event


def healthy_events_are_released_in_time(world):
    for release in _healthy(world, world.releases):
        if release.at > release.event.arrived + _longest_wait_s(world):
            yield release


def each_event_is_counted_or_rejected_once(world):
    counted = [event for _, _, events in world.panes for event in events]
    yield from _not_once(world, counted + world.rejected)
    if world.report.counted != len(counted):
        yield world.report


def each_window_is_emitted_once(world):
    windows = Counter((pane.epoch, pane.start) for _, pane, _ in world.panes)
    for window, times in windows.items():
        if times > 1:
            yield window


def events_are_in_their_own_window(world):
    for _, pane, events in world.panes:
        for event in events:
            if not pane.start <= START_S + second_of(event.timestamp) < pane.end:
                yield event


def windows_are_sorted(world):
    for _, pane, events in world.panes:
        timestamps = [event.timestamp for event in events]
        if timestamps != sorted(timestamps):
            yield pane


def healthy_windows_close_in_time(world):
    for at, pane, events in world.panes:
        has_healthy_events = any(_is_healthy(world, event) for event in events)
        if has_healthy_events and START_S + at > pane.end + _longest_wait_s(world):
            yield at, pane


def healthy_events_are_not_rejected(world):
    for event in world.rejected:
        if _is_healthy(world, event) and event.timestamp.epoch == _last_epoch(world):
            yield event


def healthy_events_of_old_epochs_are_not_rejected(world):
    for event in world.rejected:
        if _is_healthy(world, event) and event.timestamp.epoch < _last_epoch(world):
            yield event


OF_THE_MERGE = [
    each_event_is_released_once,
    late_means_after_a_greater_timestamp,
    ahead_exceeds_max_lead,
    events_from_the_future_are_flagged,
    causes_precede_effects_unless_flagged,
    a_late_feed_was_reported_missing,
    no_feed_is_missing_before_max_wait,
    healthy_events_are_not_ahead,
    healthy_events_are_not_late,
    punctual_events_are_not_late,
    healthy_events_are_released_in_time,
]
OF_THE_QUERY = [
    each_event_is_counted_or_rejected_once,
    each_window_is_emitted_once,
    events_are_in_their_own_window,
    windows_are_sorted,
    healthy_windows_close_in_time,
    healthy_events_are_not_rejected,
    healthy_events_of_old_epochs_are_not_rejected,
]
