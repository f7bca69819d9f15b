"""``Start``: where and how a member begins a partition. A ``Resumer`` chooses it, and a ``PartitionRun`` carries it out."""

from __future__ import annotations

from dataclasses import dataclass

from flocktime.stream.kafka._client.commits import CommittedOffset, OffsetMetadata
from flocktime.stream.kafka._resuming.handover import Unfinished


@dataclass(frozen=True)
class Start:
    """Describes where a member begins to read a partition, and what is known about the earlier messages.

    After a restart, reading begins with a *replay* from ``offset`` to the committed offset. The replay rebuilds the open
    windows, and normally emits nothing. ``Handover`` describes the main exception, which is a changed query.
    """

    #: The first offset to read.
    offset: int
    #: True if no window needs a message before ``offset``.
    is_whole: bool
    #: An upper bound for the timestamps of the deleted or skipped messages before ``offset``. A window that could need one of
    #: those messages is omitted. If this is ``None`` and ``is_whole`` is false, the bound is estimated from the first message.
    before_ms: int | None = None
    #: The committed offset and its metadata. The replay ends at that offset. If this is ``None``, there is no replay.
    committed: CommittedOffset | None = None
    #: The windows that an earlier query has left unfinished, if the query has changed.
    unfinished: Unfinished | None = None
    #: For sessions only: an upper bound for the timestamps of all messages before ``offset``, taken from the last commit. The
    #: replay does not read those messages, so it cannot compute this bound again. The value becomes the ``before_ms`` of the
    #: first ``Mark``. Otherwise a later commit whose ``first_needed`` is still ``offset`` would lose the bound.
    first_mark_ms: int | None = None
    #: Whether to commit at the end of the replay, even if no further message arrives.
    commits_again: bool = False
    #: Whether Kafka still has messages before ``offset``. If a window is omitted, this flag decides whether its aside reports
    #: skipped messages or deleted messages.
    is_skipping: bool = False
    #: The partition's end offset, if it is known.
    end: int | None = None
    #: The greatest value for the estimate of ``before_ms``. Only a ``Rewind`` knows such a limit.
    most_before_ms: int | None = None

    @property
    def ready(self) -> int:
        """The first offset whose results are emitted."""
        return self.offset if self.committed is None else self.committed.offset

    @property
    def metadata(self) -> OffsetMetadata | None:
        return None if self.committed is None else self.committed.metadata
