"""The documented promises of a ``CausalBuffer``. Each function returns whether its promise holds after a step.

The promises know only which messages exist, and what the consumer has done with them. They compute no low-water marks.
"""

from itertools import chain

from flocktime.order import VersionVector
from tests.order.causal_explorer.scenarios import MAX_BACKLOG_WAIT, MAX_WAIT, SIZE, has_true_dependencies
from tests.order.causal_explorer.snapshots import snapshot
from tests.order.causal_explorer.world import PAYLOAD, Delivered, Drained, Misnumbered, Pushed, Stalled, Waited

_PROMISES = []


def checked_after(kind):
    """Register a promise for the steps that return this kind of observation. ``object`` stands for all steps."""

    def register(promise):
        _PROMISES.append((kind, promise))
        return promise

    return register


def broken_promises(world, observed):
    return [
        promise.__name__ for kind, promise in _PROMISES if isinstance(observed, kind) and not promise(world, observed)
    ]


@checked_after(Pushed)
def exactly_the_repeated_messages_are_duplicates(world, pushed):
    """This also holds across restarts. A message that is read again after a restart may have to wait for room."""
    if pushed.result == "full" and pushed.name in world.rejected.values():
        return True
    return (pushed.result == "duplicate") == (pushed.former_state in ("pushed", "handling", "stored"))


@checked_after(Pushed)
def only_a_redelivery_raises_value_error(_world, pushed):
    return pushed.result != "error" or (pushed.former_state == "withheld" and pushed.rejected is None)


@checked_after(Pushed)
def a_rejected_message_is_not_overtaken(_world, pushed):
    return pushed.rejected in (None, pushed.name) or pushed.result in ("full", "duplicate")


@checked_after(Misnumbered)
def a_position_of_another_lane_is_refused(_world, misnumbered):
    return misnumbered.is_refused


@checked_after(Delivered)
def a_message_is_delivered_once(_world, delivered):
    return delivered.former_state == "pushed"


@checked_after(Delivered)
def a_lane_is_handled_in_order_and_one_at_a_time(world, delivered):
    own = world.messages[delivered.name]
    for name, other in world.messages.items():
        if other.lane != own.lane:
            continue
        if other.position < own.position and world.state[name] in ("unread", "pushed", "handling"):
            return False
        if other.position > own.position and world.state[name] in ("handling", "stored"):
            return False
    return True


@checked_after(Delivered)
def an_effect_follows_its_causes_or_lists_them_as_missing(world, delivered):
    """A cause that the broker sends out of order looks like a gap. Such a cause must be ``late`` instead."""
    causes = set(world.open_causes(delivered.name)) - world.redelivered
    return all(world.messages[name].is_within(delivered.delivery.missing) for name in causes)


@checked_after(Delivered)
def missing_needs_a_timeout(world, delivered):
    return not delivered.delivery.missing or world.now >= MAX_WAIT


@checked_after(Delivered)
def without_a_limit_nothing_is_missing(world, delivered):
    return world.condition.max_wait is not None or not delivered.delivery.missing


@checked_after(Delivered)
def a_skipped_cause_is_not_missing(world, delivered):
    skipped = [world.messages[name] for name in world.skipped]
    return all(delivered.delivery.missing.get(message.lane) != message.position for message in skipped)


@checked_after(Delivered)
def a_cause_that_is_being_handled_is_not_missing(world, delivered):
    """A cause that arrives after the buffer has given up can be popped before its effect. That cause is ``late``."""
    punctual = [name for name, delivery in world.handling.items() if not delivery.late]
    return not any(world.messages[name].is_named_in(delivered.delivery.missing) for name in punctual)


@checked_after(Delivered)
def a_missed_cause_is_late(world, delivered):
    return delivered.delivery.late or delivered.name not in world.missed


@checked_after(Delivered)
def late_needs_a_timeout_or_a_redelivery(world, delivered):
    return not delivered.delivery.late or world.now >= MAX_WAIT or delivered.name in world.redelivered


@checked_after(Drained)
def a_message_with_nothing_to_wait_for_is_delivered(world, _):
    """A message may wait for a position that is gone, or that the broker has yet to send again after a restart."""
    if not has_true_dependencies(world.history):
        return True
    awaitable = [*world.those("withheld", "pushed", "handling", "gone"), *chain(*world.queues.values())]
    for name in world.those("pushed"):
        message = world.messages[name]
        needs = {**message.after, message.lane: message.position - 1}
        if not any(world.messages[other].is_within(needs) for other in awaitable):
            return False
    return True


@checked_after(Drained)
def due_is_in_the_future(world, _):
    return world.buffer.due is None or world.buffer.due > world.now


@checked_after(Waited)
def nothing_is_released_before_due(_world, waited):
    return waited.early is None


@checked_after(Waited)
def the_consumer_finishes(world, waited):
    if world.condition.max_wait is None:
        return True  # A lost cause blocks this consumer. See ``true_dependencies_never_stall``.
    return waited.due is not None and waited.due <= len(world.messages) * MAX_BACKLOG_WAIT


@checked_after(Waited)
def true_dependencies_need_no_timeout(world, waited):
    all_causes_arrive = has_true_dependencies(world.history) and not world.those("gone")
    return not (waited.was_idle and all_causes_arrive)


@checked_after(Stalled)
def true_dependencies_never_stall(world, _):
    """Even a full buffer has room for the message that all others wait for."""
    return not has_true_dependencies(world.history)


@checked_after(object)
def progress_covers_no_unhandled_message(world, _):
    """This is checked before and after a read of ``applied``, which makes the buffer process calls of ``advance``."""
    positions = [VersionVector({message.lane: message.position}) for message in _unhandled(world)]
    if not all(map(world.buffer.progress.missing, positions)):
        return False
    _ = world.buffer.applied
    return all(map(world.buffer.progress.missing, positions))


@checked_after(object)
def applied_covers_no_unhandled_message(world, _):
    applied = world.buffer.applied
    return not any(message.is_within(applied) for message in _unhandled(world))


@checked_after(object)
def applied_covers_all_messages_in_the_end(world, _):
    if not _has_ended(world):
        return True
    stored = [world.messages[name] for name in world.those("stored")]
    return all(message.position <= world.buffer.applied.get(message.log, 0) for message in stored)


@checked_after(object)
def stats_count_the_messages_in_the_buffer(world, _):
    stats = world.buffer.stats()
    return stats.held + stats.ready == len(world.those("pushed"))


@checked_after(object)
def held_messages_stay_within_the_limits(world, _):
    """One log may use half of ``max_items`` and half of ``max_bytes``."""
    room = min(world.condition.max_items, world.condition.max_bytes // SIZE)
    if len({world.messages[name].log for name in world.those("pushed")}) == 1:
        room //= 2
    return world.buffer.stats().held <= room


@checked_after(object)
def handled_messages_are_freed(world, _):
    return not _has_ended(world) or PAYLOAD.encode() not in snapshot(world.buffer)


def _unhandled(world):
    """Return the unhandled messages, except for redeliveries, whose positions the buffer has taken for gaps."""
    return [
        world.messages[name] for name in world.those("unread", "pushed", "handling") if name not in world.redelivered
    ]


def _has_ended(world):
    return not world.those("unread", "withheld", "pushed", "handling") and not any(world.queues.values())
