"""Appends batches in order and without duplicates, even if a command is retried or the process is cloned.

If Redis loses acknowledged batches, the loss is logged, and the recent batches are sent again unless ``resend`` is false.
"""

from __future__ import annotations

import math
import os
from collections import deque
from itertools import pairwise
from typing import TYPE_CHECKING, Final, NamedTuple

from flocktime._process.log import logger
from flocktime._process.monotonic import monotonic
from flocktime.stream.redis._client import Call, checked_replies, evaluate, evaluate_all
from flocktime.stream.redis._pace import Pace
from flocktime.stream.redis._scripts import (
    APPEND,
    BATCH_BYTES,
    BATCH_ENTRIES,
    RESENT,
    TURN_BYTES,
    WRITER_KEY_S,
    key_beside,
)

if TYPE_CHECKING:
    from flocktime.stream.redis._client import Client

#: Acknowledged batches are kept for resending, up to this age and total size. During a failover, the former primary can
#: acknowledge writes that are later discarded.
KEEP_S: Final = 60.0
KEEP_BYTES: Final = 4 * 1024 * 1024
#: The initial token of a writer, before its first batch. The script ``APPEND`` also returns this token if the writer's key does
#: not exist in Redis.
_START: Final = "0"
_REMEDY: Final = "To lose fewer events, set min-replicas-to-write and 'appendfsync always' in Redis"


class _Batch(NamedTuple):
    events: int
    text: bytes


class _Link(NamedTuple):
    """The arguments of the script ``APPEND``."""

    previous: str
    token: str
    text: bytes


class _Kept(NamedTuple):
    token: str
    text: bytes
    sent_at: float


class Chain:
    """Appends the batches of one process in order, using a compare-and-swap on a Redis key that belongs to this writer.

    Redis appends a batch only if the writer's key contains the token of the previous batch, and then stores the new batch's
    token in that key. A token consists of the number of events so far and the batch's hash. Tokens are not random, because two
    clones of a virtual machine could generate the same random token for different batches.

    Several batches can share a request. If one of them fails, Redis refuses the later batches, so their order is safe.

    Attributes:
        waiting: The batches that Redis has not acknowledged. After a failed request, Redis may contain some of them.
    """

    def __init__(self, client: Client, stream: str, resend: bool) -> None:
        self._client = client
        self._stream = stream
        self._resend = resend
        self._script = APPEND
        self._pace = Pace(client)
        self.waiting: deque[_Batch] = deque()
        self._take_new_key()

    def _take_new_key(self) -> None:
        self.key = key_beside(self._stream, "writer", os.urandom(12).hex())
        self._latest = _START
        self._appended_at = -math.inf
        self._kept: deque[_Kept] = deque()
        self._kept_bytes = 0
        #: Whether the latest batch is so recent that a failover may still discard it.
        self.is_at_risk = False

    def add(self, lines: list[str]) -> None:
        """Add a batch to the waiting batches."""
        self.waiting.append(_Batch(len(lines), "\n".join(lines).encode()))

    def wants_more(self) -> bool:
        """Whether the latest waiting batch is full, and the next request has room for a further batch."""
        latest = self.waiting[-1]
        if latest.events < BATCH_ENTRIES and len(latest.text) < BATCH_BYTES:
            return False
        return self._pace.has_room(len(self.waiting), sum(len(batch.text) for batch in self.waiting))

    def append(self) -> int:
        """Append at least the first waiting batch, and return the number of events that Redis has acknowledged.

        If Redis has lost earlier batches, handle that loss first. If no batch is waiting, only check for such a loss.
        """
        now = monotonic()
        while True:
            tokens = self._tokens()
            found = self._request(tokens)
            # The key can also contain the token of a batch that only an earlier, longer request has sent.
            stored = max((tokens.index(token) for token in found if token in tokens), default=0)
            if stored or found[0] == self._latest:
                break
            self._recover(found[0])
        events = _count(tokens[stored]) - _count(self._latest)
        for token in tokens[1 : stored + 1]:
            self._acknowledge(token, now)
        while self._kept and (self._kept_bytes > KEEP_BYTES or now - self._kept[0].sent_at > KEEP_S):
            self._kept_bytes -= len(self._kept.popleft().text)
        self.is_at_risk = now - self._appended_at <= KEEP_S
        return events

    def _tokens(self) -> list[str]:
        """Return the latest token, followed by the token of each waiting batch."""
        tokens = [self._latest]
        for batch in self.waiting:
            tokens.append(f"{_count(tokens[-1]) + batch.events} {hash(batch.text)}")
        return tokens

    def _request(self, tokens: list[str]) -> list[str]:
        """Send as many waiting batches as the pace allows, and return the token in the writer's key after each of them."""
        links: list[_Link] = []
        size = 0
        for (previous, token), batch in zip(pairwise(tokens), self.waiting, strict=True):
            if not self._pace.has_room(len(links), size):
                break
            links.append(_Link(previous, token, batch.text))
            size += len(batch.text)
        if not links:
            return self._send([_Link(self._latest, self._latest, b"")])
        began = monotonic()
        try:
            found = self._send(links)
        except Exception:
            self._pace.note_failure(len(links), size)
            raise
        self._pace.note_reply(len(links), size, monotonic() - began)
        return found

    def _acknowledge(self, token: str, sent_at: float) -> None:
        """Record that Redis has stored the first waiting batch."""
        text = self.waiting.popleft().text
        self._latest = token
        self._appended_at = sent_at
        if self._resend:
            self._kept.append(_Kept(token, text, sent_at))
            self._kept_bytes += len(text)

    def _recover(self, found: str) -> None:
        """Handle a failed compare-and-swap: the writer's key contains ``found`` instead of the latest token."""
        # If the writer's key no longer exists, do not resend any batches. If the key was only evicted, resending would
        # duplicate events. After a ``FLUSHDB``, it would bring back events that were deleted on purpose.
        if found == _START:
            if monotonic() - self._appended_at < WRITER_KEY_S:
                message = "%s is gone. Unless it was evicted or deleted, Redis has lost %d acknowledged events. %s"
                logger("flocktime.stream").warning(message, self.key, _count(self._latest), _REMEDY)
            self._take_new_key()
        elif _count(found) < _count(self._latest):
            self._resume_after(found)
        else:
            logger("flocktime.stream").warning(
                "%s has changed, so the writer takes a new key. That is expected if this process was restored from a snapshot. "
                "If Redis was restored or has failed over, it may lack acknowledged events",
                self.key,
            )
            self._take_new_key()

    def _resume_after(self, previous: str) -> None:
        """Redis has lost all batches after the token ``previous``. Log the loss, and resend the batches that are still kept."""
        batches = [batch for batch in self._kept if _count(batch.token) > _count(previous)]
        kept = sum(batch.text.count(b"\n") + 1 for batch in batches)
        self._report_loss(_count(self._latest) - _count(previous), kept)
        for batch in batches:
            if self._send([_Link(previous, batch.token, batch.text)], RESENT, "1") != [batch.token]:
                return  # The key has changed again. The next attempt of ``append`` handles that.
            previous = batch.token
        self._latest = previous

    def _report_loss(self, lost: int, kept: int) -> None:
        log = logger("flocktime.stream")
        loss = f"Redis has lost {lost} acknowledged events of {self._stream!r}"
        if not self._resend:
            log.error("%s. %s. To send such events again, remove resend=False from the Writer", loss, _REMEDY)
        elif kept < lost:
            log.error("%s, of which only the latest %d are sent again. %s", loss, kept, _REMEDY)
        else:
            log.warning("%s, which are sent again", loss)

    def _send(self, links: list[_Link], *mark: str) -> list[str]:
        """Send batches in one round trip, and return the token in the writer's key after each of them."""
        try:
            if len(links) == 1:
                replies = [evaluate(self._client, self._script, self._stream, self.key, *links[0], *mark)]
            else:
                calls: list[Call] = [
                    (self._script, (link.previous, link.token, link.text.ljust(TURN_BYTES, b"\n"), *mark))
                    for link in links
                ]
                replies = checked_replies(evaluate_all(self._client, self._stream, self.key, calls))
        except Exception as error:
            if "error loading code" not in str(error) or self._script != APPEND:
                raise
            self._script = APPEND.removeprefix("#!lua")  # fakeredis cannot parse the shebang line.
            return self._send(links, *mark)
        # Only a list means that the batch was refused. Any other reply means success, even a reply from a mock client.
        return [
            os.fsdecode(reply[0]) if isinstance(reply, list) else link.token
            for link, reply in zip(links, replies, strict=True)
        ]


def _count(token: str) -> int:
    return int(token.partition(" ")[0])
