"""``Reader``: fetches a collector's batches. In a backlog, one request to a distant Redis reads several batches ahead."""

from __future__ import annotations

import math
from collections import deque
from itertools import pairwise
from typing import Final, NamedTuple

from flocktime._process.monotonic import monotonic
from flocktime.stream.redis._client import Call
from flocktime.stream.redis._collecting.checkpoints import StreamPosition
from flocktime.stream.redis._collecting.lease import Lease
from flocktime.stream.redis._collecting.steps import Steps
from flocktime.stream.redis._entries import Batch, ReadReply
from flocktime.stream.redis._pace import Trial
from flocktime.stream.redis._scripts import END_READING, READ, READ_AHEAD, TURN_BYTES

_PADDING: Final = b" " * TURN_BYTES


class _Part(NamedTuple):
    """The reply of ``READ_AHEAD`` or ``END_READING``: the cursors before and after the script, and its batch, if any."""

    start: bytes
    end: bytes
    reply: ReadReply | None = None


class Reader:
    """Returns consecutive batches. Discard the reader when the collector loses its lease, or loads a checkpoint."""

    def __init__(self, lease: Lease, reached: StreamPosition) -> None:
        self._lease = lease
        self._reached = reached
        self._pace = lease.pace
        #: The batches that were read ahead. They are parsed only when they are needed.
        self._replies: deque[ReadReply] = deque()
        self._latest: Batch | None = None
        self._latest_bytes = 0
        self._trial = Trial()

    def next_batch(self) -> Steps[Batch]:
        """Return the batch after the collector's position. The collector must have added all of the previous batch."""
        if self._replies:
            yield 0.0  # With asyncio, other tasks must run between two batches.
        elif (batches := self._batches_to_request()) > 1:
            yield from self._read_ahead(batches)
        if not self._replies:
            yield from self._read_one()
        reply = self._replies.popleft()
        self._latest = Batch.from_reply(reply)
        self._latest_bytes = _size(reply)
        return self._latest

    def _batches_to_request(self) -> int:
        """Estimate from the latest batch how many batches the backlog has, and how many fit into a request."""
        latest = self._latest
        if latest is None or latest.is_last:
            return 1
        backlog = math.ceil((latest.added - self._reached.position) / len(latest.entries))
        fitting = math.ceil(self._pace.bytes / self._latest_bytes)
        # The stream grows meanwhile. Without spare scripts, the collector would never reach the end of a busy stream.
        return min(2 * backlog + 1, fitting, self._pace.batches, self._trial.batches)

    def _read_one(self) -> Steps[None]:
        began = monotonic()
        reply = yield from self._lease.run_as_owner(READ, self._reached.cursor)
        took_s = monotonic() - began
        self._pace.note_reply(1, _size(reply), took_s)
        self._trial.note_reply(1, took_s)
        self._replies.append(reply)

    def _read_ahead(self, batches: int) -> Steps[None]:
        """Try once to read up to so many batches. If that fails, ``_replies`` stays empty."""
        first: Call = READ_AHEAD, [_PADDING, self._reached.cursor, self._pace.bytes]
        further: Call = READ_AHEAD, [_PADDING]
        began = monotonic()
        found = yield from self._lease.try_as_owner([first, *[further] * (batches - 1), (END_READING, [])])
        if found is None:
            self._pace.note_failure(batches, batches * self._latest_bytes)
            return
        parts = [_Part(*each) for each in found]
        # The scripts pass their cursor on through Redis. A failover, or a late copy of an earlier request, can disturb it.
        if all(earlier.end == later.start for earlier, later in pairwise(parts)):
            self._replies.extend(part.reply for part in parts if part.reply)
            took_s = monotonic() - began
            self._pace.note_reply(batches, sum(map(_size, self._replies)), took_s)
            self._trial.note_reply(batches, took_s)


def _size(reply: ReadReply) -> int:
    return len(reply[-1])
