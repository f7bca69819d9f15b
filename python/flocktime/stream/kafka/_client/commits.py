"""A consumer group's committed offset, and the metadata that flocktime commits with it."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple, Self

from flocktime._common.errors import short_repr
from flocktime.stream._saving.damage import Damage, checked_field

#: The first word of the metadata, which includes the format's version. A later release can append numbers to the metadata
#: without changing this version, because ``parse`` ignores extra numbers.
FORMAT: Final = "flocktime/1"
#: Kafka's offsets and timestamps have 63 bits. The metadata can exceed them, but only by the length of a window.
_BEYOND_KAFKA: Final = 2**64


class OffsetMetadata(NamedTuple):
    """Describes the messages before a committed offset, for the member that resumes there. Times are in milliseconds.

    Attributes:
        topic_id: The id of the topic, which changes if the topic is deleted and created again.
        clock: The log clock, which is the greatest timestamp before the committed offset.
        first_needed: The offset of the first message that is needed to rebuild the windows that still accept records. It is
            ``None`` if a pre-release has committed the offset, or if ``Changes.rewound`` has moved the offset back.
        before_ms: An upper bound for the timestamps of the messages before ``first_needed``.
        limits: The checksum of the ``max_timestamps`` with which the clocks were computed, or 0 if there were none.
        timing: The ``timing_checksum`` of the query. In commits of version 0.2.0 and earlier, ``timing``, ``kept_from_ms`` and
            ``open_from_ms`` are 0.
        kept_from_ms: The start of the oldest window that still accepts records.
        open_from_ms: The start of the oldest window that has not closed.
        lost_ms: For sessions, an upper bound for the timestamps of deleted or skipped messages, or 0 if no message is missing.
        followed: 1 if ``Table.follow`` has stored this offset in its database before committing it.
    """

    topic_id: str
    clock: int
    first_needed: int | None = None
    before_ms: int = -1
    limits: int = 0
    timing: int = 0
    kept_from_ms: int = 0
    open_from_ms: int = 0
    lost_ms: int = 0
    followed: int = 0

    def __str__(self) -> str:
        """Format the metadata as it is stored in Kafka."""
        fields: list[object] = [self.topic_id, self.clock]
        if self.first_needed is not None:
            fields += self[1:]  # The long form has the clock twice.
        return " ".join([FORMAT, *map(str, fields)])

    @classmethod
    def parse(cls, metadata: str | None, partition: str) -> Self | None:
        """Parse the metadata of a committed offset. Return ``None`` if an operator or another program has set the offset.

        Raises:
            ValueError: The format is newer than this version of flocktime.
            Damage: The metadata begins with ``FORMAT``, but does not have that format.
        """
        version, *fields = (metadata or "").split() or [""]
        if version != FORMAT:
            if version.startswith("flocktime/"):
                raise ValueError(f"a newer version of flocktime has committed the position of {partition}: {metadata}")
            return None
        try:
            numbers = [int(field) for field in fields[1:11]]
        except ValueError:
            numbers = []
        if not numbers or max(map(abs, numbers)) >= _BEYOND_KAFKA:
            raise Damage(f"the metadata must contain a topic id and 64-bit integers, but is {short_repr(metadata)}")
        topic_id = fields[0]
        if len(numbers) < 4:  # A pre-release stored a single clock.
            return cls(topic_id, clock=numbers[0])
        if abs(numbers[2]) >= 2**63:
            raise Damage(f"the field first_needed must be an offset below 2**63, but is {numbers[2]}")
        # Ignore ``timing`` unless ``kept_from_ms`` and ``open_from_ms`` follow it, because handling a changed query needs all
        # three.
        if len(numbers) < 8:
            del numbers[5:]
        return cls(topic_id, *numbers[1:])

    def has_lost_messages(self, low: int, start: int) -> bool:
        """Whether Kafka has deleted messages that windows may need. The arguments are those of ``greatest_unread``."""
        if self.first_needed is None:
            # A pre-release did not record which messages are needed. If a message before ``start`` still exists, only older
            # messages were deleted, and no window needs them. Otherwise assume that any deleted message was needed.
            return 0 < low == start
        return self.first_needed < low

    def greatest_unread(self, low: int, start: int, needed_from_ms: int) -> int:
        """An upper bound for the timestamps of all messages before ``start``, including deleted messages.

        Args:
            low: The offset of the oldest message that Kafka has retained.
            start: The offset at which the replay begins. That is the first retained message with a timestamp of at least
                ``needed_from_ms``, or the committed offset if no such message precedes it.
            needed_from_ms: The least timestamp that a message for a needed window can have.
        """
        if self.has_lost_messages(low, start):
            return self.clock
        # ``start`` was found by timestamp, so all retained messages before it are older than ``needed_from_ms``. Deleted
        # messages can be newer, and ``before_ms`` bounds their timestamps. So the result is at least ``before_ms``, except in
        # three cases:
        # 1. Nothing was deleted.
        # 2. The metadata has no ``first_needed``, and therefore no ``before_ms``.
        # 3. The replay begins before ``first_needed``, and a message before ``start`` is retained. That message is too old to
        #    be needed, so the deleted messages before it are assumed to be too old as well. Here ``before_ms`` also covers
        #    replayed messages, so using it would omit windows that the replay rebuilds completely.
        if low == 0 or self.first_needed is None or low < start < self.first_needed:
            return needed_from_ms - 1
        return max(needed_from_ms - 1, self.before_ms)


class CommittedOffset(NamedTuple):
    """The next offset to read in a partition. ``metadata`` is ``None`` if an operator or another program has set the offset."""

    offset: int
    leader_epoch: int | None
    metadata: OffsetMetadata | None

    @property
    def is_marked(self) -> bool:
        """Whether ``Table.follow`` has committed this offset."""
        return self.metadata is not None and bool(self.metadata.followed)

    def check_times(self, can_convert: Callable[[int], bool]) -> None:
        """Raise ``Damage`` if the metadata contains a time that the query cannot represent."""
        if self.metadata is not None:
            for name in "clock", "before_ms", "kept_from_ms", "open_from_ms", "lost_ms":
                checked_field(self.metadata._asdict(), name, can_convert, "a time before the year 10000")

    @property
    def is_blank(self) -> bool:
        """Whether this offset was committed while the partition was empty, before the group had read any message.

        No windows were open at that point, so even a changed query can resume from this offset.
        """
        metadata = self.metadata
        return metadata is not None and metadata.clock == 0 and metadata.first_needed == self.offset
