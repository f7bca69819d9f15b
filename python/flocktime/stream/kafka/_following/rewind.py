"""``Rewind``: keeps the unfinished windows of ``Table.follow`` whole if an operator moves the group's offset back.

A partition that begins at a moved offset omits the windows that may need earlier messages. A finished window keeps its row, but
an unfinished window would never get its final row. So ``follow`` begins before the unfinished windows if the operator has not.
"""

from __future__ import annotations

import time
from typing import Any, NamedTuple, Self

from flocktime._process.log import logger
from flocktime.stream._saving.damage import Damage
from flocktime.stream.kafka._client.commits import CommittedOffset, OffsetMetadata
from flocktime.stream.kafka._client.topic import Topic
from flocktime.stream.kafka._running.timing import Timing


class Rewind(NamedTuple):
    """Where the unfinished windows began when a partition was rewound.

    The progress stores this tuple, because the rewind replaces the checkpoint from which it was calculated. If the collector
    stops before it commits to the group, the next collector finds the operator's offset again, and needs the same answer.

    Attributes:
        topic_id: The topic to which the offsets belong.
        reached: The offset that the table had reached before the rewind.
        first_needed: No unfinished window needs a message before this offset.
        before_ms: An upper bound for the timestamps of the messages before ``first_needed``.
    """

    topic_id: str
    reached: int
    first_needed: int
    before_ms: int

    @classmethod
    def parse(cls, stored: Any) -> Self | None:
        """Read the key ``rewind`` of the progress details. Raises ``Damage``."""
        match stored:
            case None:
                return None
            case [str(topic_id), int(reached), int(first_needed), int(before_ms), *_]:
                return cls(topic_id, reached, first_needed, before_ms)
        raise Damage("the field rewind must contain a topic id and three integers")

    def extended(self, moved: CommittedOffset, partition: str) -> CommittedOffset:
        """Return the operator's offset, or an earlier offset if the unfinished windows need that."""
        if moved.offset <= self.first_needed:
            return moved
        logger("flocktime.stream").warning(
            "%s: the group's offset was moved back to %d, but the table's unfinished windows need the messages from offset %d",
            partition,
            moved.offset,
            self.first_needed,
        )
        return CommittedOffset(self.first_needed, None, None)


def find_rewinds(
    topic: Topic,
    timing: Timing,
    in_group: dict[int, CommittedOffset],
    in_database: dict[int, CommittedOffset | None],
    earlier: dict[int, Rewind | None],
) -> dict[int, Rewind]:
    """Return a ``Rewind`` for each partition whose offset an operator has moved back. A move forward skips messages on purpose.

    ``earlier`` contains the latest rewind of each partition, which may not have caught up yet.
    """
    found = {}
    checkpoints = {}
    for number, moved in in_group.items():
        stored = in_database[number]
        if moved.metadata is not None or stored is None:
            continue
        rewind = earlier[number]
        if rewind is not None and rewind.topic_id == topic.id and stored.offset < rewind.reached:
            if moved.offset <= rewind.reached:
                found[number] = rewind
        elif moved.offset <= stored.offset and stored.metadata is not None and stored.metadata.topic_id == topic.id:
            checkpoints[number] = stored.offset, stored.metadata
    if checkpoints:
        found |= _new_rewinds(topic, timing, checkpoints)
    return found


def _new_rewinds(topic: Topic, timing: Timing, checkpoints: dict[int, tuple[int, OffsetMetadata]]) -> dict[int, Rewind]:
    """Look up where the unfinished windows of each checkpoint begin."""
    # If the log clock is far in the future, the operator is skipping a message with a wrong timestamp. Do not read it again.
    future_ms = time.time() * 1000 + timing.horizon_ms
    needed_from_ms = {
        number: metadata.kept_from_ms - timing.horizon_ms
        for number, (_, metadata) in checkpoints.items()
        if metadata.clock < future_ms
    }
    # A negative offset means that Kafka has deleted all messages of the unfinished windows.
    firsts = {number: first for number, first in topic.offsets_at(needed_from_ms).items() if first >= 0}
    found = {}
    for number, (low, _) in topic.ranges(firsts).items():
        reached, metadata = checkpoints[number]
        before_ms = metadata.greatest_unread(low, firsts[number], needed_from_ms[number])
        found[number] = Rewind(topic.id, reached, firsts[number], before_ms)
    return found
