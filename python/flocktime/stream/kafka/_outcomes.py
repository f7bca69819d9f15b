"""The exception type and the ``Aside`` subclass that are specific to Kafka."""

from __future__ import annotations

from typing import Final

from flocktime.stream.outcomes import Aside

#: The index of a pane of the replay that the previous collector may not have emitted. See ``_running/sessions.py``.
#: The pane's revision is then ``STOPGAP``, so it overwrites no row, and is not stored if a row covers its window.
REPLAYED_INDEX: Final = -1


class RecordsDeleted(Exception):
    """Kafka has deleted messages that were not yet read, or that an open window needs."""

    __module__ = "flocktime.stream.kafka"


class MessageAside(Aside):
    """An ``Aside`` that identifies its Kafka message. It has the same tuple fields, and ``position`` is the message's offset.

    Attributes:
        topic: The message's topic.
        partition: The message's partition number.

    >>> def show(aside):
    ...     print(aside.topic, aside.partition, aside.position, aside.reason)
    """

    __module__ = "flocktime.stream.kafka"
    topic: str | None = None
    partition: int | None = None

    def __repr__(self) -> str:
        return f"{super().__repr__().removesuffix(')')}, topic={self.topic!r}, partition={self.partition})"


class Replayed(Aside):
    """A bad record of the replay. Its offset was committed earlier, but a changed query may have rejected it only now."""


def located(aside: Aside, topic: str, partition: int) -> MessageAside:
    """Return a copy of the aside that also contains the topic and the partition of its message."""
    found = MessageAside(*aside)
    found.topic = topic
    found.partition = partition
    return found
