"""Decides whether ``Table.follow`` can keep its table after the topic was recreated or copied.

A result replaces a row only if the result's revision is at least the row's revision, and revisions are derived from offsets. If
the new topic has lower offsets than the old topic, an old row therefore *hides* the new results of its window.
"""

from __future__ import annotations

import time

from flocktime._common.log import logger
from flocktime.stream._table.progress import Progress
from flocktime.stream.kafka._commits import CommittedOffset
from flocktime.stream.kafka._timing import Timing
from flocktime.stream.kafka._topic import Topic


def may_hide_results(
    topic: Topic, number: int, in_database: CommittedOffset, progress: Progress, timing: Timing
) -> bool:
    """Whether a row of this partition could hide a result of the new topic. ``in_database`` is the old topic's offset."""
    if _keeps_offsets(topic, number, in_database):
        return False
    first_ms = topic.first_timestamp(number)
    if first_ms is None:
        # The partition is empty. Its first message will be recent, unless someone copies earlier messages to it.
        first_ms = int(time.time() * 1000)
    # A window accepts records until ``wait_ms`` after its end, and the log clock never falls below the first timestamp.
    if progress.has_rows_after(timing.moment(first_ms - timing.wait_ms)):
        return True
    logger("flocktime.stream").warning(
        "%s[%d] was made again, so the windows that were still open at %s can be incomplete. If you copy earlier messages to "
        "the new topic, store its results in a new table, because the existing rows would hide them",
        topic.name,
        number,
        progress.end_of_results(),
    )
    return False


def _keeps_offsets(topic: Topic, number: int, in_database: CommittedOffset) -> bool:
    """Whether the messages that are new to the table begin at or after the old topic's offset."""
    assert in_database.metadata is not None
    first_new = topic.offsets_at({number: in_database.metadata.clock + 1})[number]
    if first_new < 0:  # No such message exists yet, so it will get the end offset.
        _, first_new = topic.ranges([number])[number]
    return first_new >= in_database.offset
