"""Appends batches in order and without duplicates, even if a command is retried or the process is cloned.

If Redis loses acknowledged batches, the loss is logged, and the recent batches are sent again unless ``resend`` is false.
"""

from __future__ import annotations

import math
import os
from collections import deque
from typing import TYPE_CHECKING, Final, NamedTuple

from flocktime._process.log import logger
from flocktime._process.monotonic import monotonic
from flocktime.stream.redis._client import evaluate
from flocktime.stream.redis._scripts import APPEND, RESENT, WRITER_KEY_S, key_beside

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


class _Kept(NamedTuple):
    token: str
    text: bytes
    sent_at: float


class Chain:
    """Appends the batches of one process in order, using a compare-and-swap on a Redis key that belongs to this writer.

    Redis appends a batch only if the writer's key contains the token of the previous batch, and then stores the new batch's
    token in that key. A token consists of the number of events so far and the batch's hash. Tokens are not random, because two
    clones of a virtual machine could generate the same random token for different batches.
    """

    def __init__(self, client: Client, stream: str, resend: bool) -> None:
        self._client = client
        self._stream = stream
        self._resend = resend
        self._script = APPEND
        self._take_new_key()

    def _take_new_key(self) -> None:
        self.key = key_beside(self._stream, "writer", os.urandom(12).hex())
        self._latest = _START
        self._appended_at = -math.inf
        self._kept: deque[_Kept] = deque()
        self._kept_bytes = 0
        #: Whether the latest batch is so recent that a failover may still discard it.
        self.is_at_risk = False

    def append(self, lines: list[str]) -> None:
        """Append the lines as one batch. If Redis has lost earlier batches, handle that loss first.

        An empty list only checks for such a loss. If this method raises an exception, call it again with the same lines.
        """
        text = "\n".join(lines).encode()
        now = monotonic()
        while True:
            token = f"{_count(self._latest) + len(lines)} {hash(text)}" if lines else self._latest
            found = self._send(self._latest, token, text)
            if found is None:
                break
            self._recover(found)
        if lines:
            self._latest = token
            self._appended_at = now
            if self._resend:
                self._kept.append(_Kept(token, text, now))
                self._kept_bytes += len(text)
        while self._kept and (self._kept_bytes > KEEP_BYTES or now - self._kept[0].sent_at > KEEP_S):
            self._kept_bytes -= len(self._kept.popleft().text)
        self.is_at_risk = now - self._appended_at <= KEEP_S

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
            if self._send(previous, batch.token, batch.text, RESENT, "1") is not None:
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

    def _send(self, previous: str, token: str, text: bytes, *mark: str) -> str | None:
        """Return ``None`` if the batch is now stored. If Redis refuses the batch, return the token in the writer's key."""
        try:
            reply = evaluate(self._client, self._script, self._stream, self.key, previous, token, text, *mark)
        except Exception as error:
            if "error loading code" not in str(error) or self._script != APPEND:
                raise
            self._script = APPEND.removeprefix("#!lua")  # fakeredis cannot parse the shebang line.
            return self._send(previous, token, text, *mark)
        # Only a list means that the batch was refused. Any other reply means success, even a reply from a mock client.
        return os.fsdecode(reply[0]) if isinstance(reply, list) else None


def _count(token: str) -> int:
    return int(token.partition(" ")[0])
