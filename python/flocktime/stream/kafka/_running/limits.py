"""The argument ``max_timestamps``, which identifies the messages whose timestamps are wrongly in the future.

A message with a wrong timestamp cannot be detected automatically. In the log, it looks like the first message after a long
silence, and a comparison with the reader's wall clock would give different results in each replay. So the user declares which
timestamps are wrong, for a range of offsets that already exist.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, NamedTuple, Self
from zlib import crc32

from flocktime._common.arguments import integer
from flocktime._common.errors import short_repr


class Limit(NamedTuple):
    """In this partition, a timestamp greater than ``ms`` is wrong in all messages up to and including ``offset``."""

    partition: int
    offset: int
    ms: int


class Limits(tuple[Limit, ...]):
    """The entries of ``max_timestamps``, sorted in ascending order."""

    __slots__ = ()

    @classmethod
    def parse(cls, given: Any) -> Self:
        """Check the user's argument."""
        expected = (
            "max_timestamps must be a list of (partition, offset, milliseconds), such as [(0, 21, 1790000000000)]"
        )
        if not isinstance(given, Iterable):
            raise TypeError(f"{expected}, not {short_repr(given)}")
        found = set()
        for entry in given:
            if not isinstance(entry, tuple | list) or len(entry) != 3:
                raise TypeError(f"{expected}, but it contains {short_repr(entry)}")
            partition = integer("a partition in max_timestamps", entry[0], 0, 2**31 - 1)
            offset = integer("an offset in max_timestamps", entry[1], 0, 2**63 - 1)
            found.add(Limit(partition, offset, integer("a time in max_timestamps", entry[2], 0, 2**62)))
        return cls(sorted(found))

    def of(self, partition: int) -> Limits:
        """The limits of one partition."""
        return Limits(limit for limit in self if limit.partition == partition)

    def check_partitions(self, topic: str, numbers: list[int]) -> None:
        """Raise ``ValueError`` if a limit names a partition that the topic does not have."""
        for limit in self:
            if limit.partition not in numbers:
                raise ValueError(
                    f"max_timestamps contains partition {limit.partition}, but {topic} has only the partitions "
                    f"0 to {max(numbers)}. Each entry is (partition, offset, milliseconds)"
                )

    def exclude(self, message: Any) -> bool:
        """Whether the message's timestamp is wrong."""
        offset = message.offset()
        ms = message.timestamp()[1]
        return any(offset <= limit.offset and ms > limit.ms for limit in self)

    def checksum(self) -> int:
        """Return the checksum that identifies these limits in a commit's metadata. It is 0 only if there are no limits."""
        if not self:
            return 0
        return 1 + crc32(" ".join(f"{limit.offset}:{limit.ms}" for limit in self).encode())
