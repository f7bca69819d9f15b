"""``Group``: the committed offsets of a consumer group, and the check that Kafka has not deleted unread messages."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterable

from flocktime.stream._saving.damage import Damage, DamagedState
from flocktime.stream._table.store import CHANGED_QUERY
from flocktime.stream.kafka._client.commits import CommittedOffset, OffsetMetadata
from flocktime.stream.kafka._client.member import Member
from flocktime.stream.kafka._client.topic import Topic
from flocktime.stream.kafka._outcomes import RecordsDeleted


class Group:
    """A consumer group on one topic, as one of its members sees it."""

    def __init__(self, name: str, topic: Topic, member: Member) -> None:
        self.name = name
        self.topic = topic
        self._member = member

    def committed(self, numbers: Iterable[int]) -> dict[int, CommittedOffset]:
        """The committed offsets of these partitions. An offset of an earlier topic with the same name is ignored."""
        found = {}
        for each in self._member.committed(numbers):
            try:
                metadata = OffsetMetadata.parse(each.metadata, f"{self.topic.name}[{each.partition}]")
            except Damage as damage:
                raise self._damaged(each.partition, damage) from None
            if each.offset >= 0 and (metadata is None or metadata.topic_id == self.topic.id):
                found[each.partition] = CommittedOffset(each.offset, each.leader_epoch, metadata)
        return found

    def is_new(self) -> bool:
        """Whether the group has no offset for any partition of the topic."""
        return all(each.offset < 0 for each in self._member.committed(self.topic.numbers))

    def check_times(self, offsets: dict[int, CommittedOffset], can_convert: Callable[[int], bool]) -> None:
        """Raise ``DamagedState`` if one of the group's offsets has a time that the query cannot represent."""
        for number, committed in offsets.items():
            try:
                committed.check_times(can_convert)
            except Damage as damage:
                raise self._damaged(number, damage) from None

    def check_losses(self, own_offsets: dict[int, int]) -> None:
        """Raise ``RecordsDeleted`` if the next offset of any partition is not in its log.

        The error also lists the affected partitions of other members, so that a single offset reset repairs the whole group.
        ``own_offsets`` maps this member's partitions to the next offsets that it will read, which can be ahead of its commits.
        """
        self.topic.describe()
        offsets = {number: each.offset for number, each in self.committed(self.topic.numbers).items()}
        for number, offset in own_offsets.items():
            # If this process was suspended, another member may have taken over the partition and committed further. So use the
            # greater offset. This member's outdated offset could report the loss of messages that the group has already read.
            offsets[number] = max(offset, offsets.get(number, 0))
        if losses := losses_at(offsets, self.topic.ranges(offsets)):
            raise self.deleted(losses)

    def deleted(self, losses: dict[int, str]) -> RecordsDeleted:
        """Build a ``RecordsDeleted`` error that includes the command to reset the group's offsets.

        ``losses`` maps each affected partition number to a description of its loss.
        """
        topic = self.topic
        numbers = sorted(losses)
        what = "; ".join(f"{topic.name}[{number}] {losses[number]}" for number in numbers)
        return RecordsDeleted(
            f"{what}. {CHANGED_QUERY}. "
            f"To continue with what Kafka has, stop all members and run: {self._reset_command(numbers)}"
        )

    def _damaged(self, number: int, damage: Damage) -> DamagedState:
        return DamagedState(
            f"the commit of the group {self.name!r} for {self.topic.name}[{number}] is damaged: {damage}. "
            "To compute the partition's results again from its oldest message, which omits all windows that began earlier, "
            f"stop all members and run: {self._reset_command([number])}"
        )

    def _reset_command(self, numbers: list[int]) -> str:
        partitions = f"{self.topic.name}:{','.join(map(str, numbers))}"
        tool = ["kafka-consumer-groups.sh", "--bootstrap-server", self.topic.servers, "--group", self.name]
        return shlex.join([*tool, "--topic", partitions, "--reset-offsets", "--to-earliest", "--execute"])


def losses_at(offsets: dict[int, int], ranges: dict[int, tuple[int, int]]) -> dict[int, str]:
    """Describe the loss of each partition whose offset is outside the range of its log."""
    losses = {}
    for number, offset in offsets.items():
        low, high = ranges[number]
        if not low <= offset <= high:
            losses[number] = f"was read until offset {offset}, but has only the offsets from {low} to {high}"
    return losses
