"""Where a scan resumes, and the refusals if the topic no longer has the messages that its states need.

The states fit only the offsets that were stored with them. So the group's offsets are ignored, except that an operator can move
them to accept the loss of deleted messages.
"""

from __future__ import annotations

from typing import Any, Final, NamedTuple, Self

from flocktime._process.log import logger
from flocktime.stream._saving.damage import checked_field
from flocktime.stream._saving.format import InvalidState
from flocktime.stream._saving.gaps import refuse_gap
from flocktime.stream._table.progress import ProgressDetails
from flocktime.stream.kafka._client.group import Group, losses_at
from flocktime.stream.kafka._client.topic import Topic
from flocktime.stream.kafka._outcomes import RecordsDeleted
from flocktime.stream.kafka._scanning.feed import ScanFeed
from flocktime.stream.kafka._scanning.inbox import Fingerprint
from flocktime.stream.kafka._scanning.merge import Merge, Now

_NEW_TABLE: Final = "To compute the states again from the messages that Kafka has, use a new group.id and a new table"
#: The end of the year 9999.
_LATEST_MS: Final = 253_402_300_800_000
#: The wall clock has not been set if its distance from the monotonic clock has changed by less than this.
_DRIFT_MS: Final = 1_000

#: A partition's number, its next offset, and the last message that was read if Kafka still has it.
Start = tuple[int, int, Fingerprint | None]


class Position(NamedTuple):
    """The source's part of a checkpoint. Times are in milliseconds.

    Attributes:
        clock: The log clock.
        partitions: For each partition, its number, its next offset, and the ``Fingerprint`` of its last message or ``None``.
        states: The ``StoredStates.checksum``.
        boot_ms: The wall clock minus the monotonic clock.
        skew_ms: As in ``Merge``.
    """

    topic_id: str
    clock: int
    partitions: list[Any]
    states: int
    boot_ms: int
    skew_ms: int

    @classmethod
    def of(cls, topic_id: str, clock: int, merge: Merge, states: int, now: Now) -> Self:
        partitions = [(number, inbox.position, inbox.last) for number, inbox in merge.inboxes.items()]
        return cls(topic_id, clock, partitions, states, round(now.wall_ms - now.steady_ms), round(merge.skew_ms))

    @classmethod
    def parse(cls, stored: dict[str, Any]) -> Self:
        """Raises ``Damage``."""
        if "leader_epoch" in stored:
            raise InvalidState(f"the table has the checkpoint of a query with windows, not of a scan. {_NEW_TABLE}")
        checked_field(stored, "topic_id", lambda value: isinstance(value, str), "text")
        checked_field(stored, "clock", lambda value: _is_integer(value) and 0 < value < _LATEST_MS, "a time")
        checked_field(stored, "partitions", _are_partitions, "a list of partitions")
        for name in "states", "boot_ms", "skew_ms":
            checked_field(stored, name, _is_integer, "an integer")
        return cls(*(stored[name] for name in cls._fields))

    def reached_ms(self, now: Now) -> int:
        """Return a time that has certainly come. On the same machine, the monotonic clock has measured the downtime."""
        if abs(now.wall_ms - now.steady_ms - self.boot_ms) < _DRIFT_MS:
            return max(self.clock, int(self.skew_ms + now.steady_ms))
        # The clock may have stayed far behind the messages that were taken, and no further message may arrive to show that.
        newest_ms = max((last[2] for _, _, last in self.partitions if last), default=0)
        return max(self.clock, min(newest_ms, now.wall_ms))


def first_starts(topic: Topic, feed: ScanFeed, details: ProgressDetails, now: Now) -> list[Start]:
    """Begin at the oldest messages. Raise ``RecordsDeleted`` if Kafka has deleted messages after the scan's ``since``."""
    oldest = {number: low for number, (low, _) in topic.ranges(topic.numbers).items()}
    if deleted := sum(oldest.values()):
        match details.trimmed:
            case [int(earlier), int(until_ms)] if earlier == deleted:
                pass  # An empty partition would otherwise demand a later ``since`` at each start.
            case _:
                until_ms = _deleted_until_ms(topic, [number for number, low in oldest.items() if low], now)
                details.trimmed = [deleted, until_ms]
        cause = f"the table has no states, and Kafka has deleted messages of {topic.name}"
        refuse_gap(feed.engine, until_ms + feed.timing.wait_ms, RecordsDeleted, cause)
        details.gap_until_ms = until_ms
    return [(number, low, None) for number, low in oldest.items()]


def resumed_starts(group: Group, position: Position, details: ProgressDetails, now: Now) -> list[Start]:
    """Continue at the stored offsets. Raise ``RecordsDeleted`` if the topic does not continue there."""
    topic = group.topic
    if position.topic_id != topic.id:
        raise RecordsDeleted(
            f"{topic.name} was deleted and made again, or is on another cluster, so the stored offsets do not apply. {_NEW_TABLE}"
        )
    offsets = dict.fromkeys(topic.numbers, 0) | {number: offset for number, offset, _ in position.partitions}
    ranges = topic.ranges(offsets)
    for number, offset in offsets.items():
        if offset > ranges[number][1]:
            raise lost_messages(topic, number)
    accepted = _accepted_losses(group, offsets, ranges)
    offsets |= accepted
    if losses := losses_at(offsets, ranges):
        error = group.deleted(losses)
        error.add_note("The scan then keeps its states, which lack the deleted messages for ever")
        raise error
    if accepted:
        details.begin_gap()
        details.gap_until_ms = _deleted_until_ms(topic, list(accepted), now)
    retained = {
        number: Fingerprint(*last) for number, _, last in position.partitions if last and last[0] >= ranges[number][0]
    }
    return [(number, offset, retained.get(number)) for number, offset in offsets.items()]


def lost_messages(topic: Topic, number: int) -> RecordsDeleted:
    return RecordsDeleted(
        f"{topic.name}[{number}] has lost messages that the states include, for example in an unclean leader election. "
        f"Restore the database from a backup that precedes the loss. {_NEW_TABLE}"
    )


def _deleted_until_ms(topic: Topic, numbers: list[int], now: Now) -> int:
    """Estimate the latest timestamp that a deleted message of these partitions can have had."""
    firsts = [topic.first_message(number, 0) for number in numbers]
    return max(now.wall_ms if first is None else min(first.ms, now.wall_ms) for first in firsts)


def _accepted_losses(group: Group, offsets: dict[int, int], ranges: dict[int, tuple[int, int]]) -> dict[int, int]:
    """Return the offsets to which an operator has moved the group, past deleted messages. Warn of any other difference."""
    accepted = {}
    for number, committed in group.committed(offsets).items():
        own, theirs = offsets[number], committed.offset
        if committed.is_marked and own < theirs:
            text = "the database has lost writes, so the offsets from %d to %d are read again"
        elif committed.is_marked or own == theirs:
            continue
        elif own < ranges[number][0] <= theirs:
            text = "the states lack the offsets from %d to %d, because the group was moved past deleted messages"
            accepted[number] = theirs
        else:
            text = f"the states fit only the offset %d, so the group's offset %d is ignored. {_NEW_TABLE}"
        logger("flocktime.stream").warning("%s[%d]: %s", group.topic.name, number, text % (own, theirs))
    return accepted


def _is_integer(value: object) -> bool:
    return type(value) is int and abs(value) < 2**63


def _are_partitions(value: object) -> bool:
    return isinstance(value, list) and all(map(_is_partition, value))


def _is_partition(value: object) -> bool:
    match value:
        case [int(number), int(offset), None | [int(), int() | None, int()]]:
            return 0 <= number < 2**31 and 0 <= offset < 2**63
    return False
