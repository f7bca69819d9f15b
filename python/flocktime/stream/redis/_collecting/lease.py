"""The lease that lets only one collector run a query. All of a collector's calls to Redis pass through it."""

from __future__ import annotations

import math
import os
import shlex
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from flocktime._process.interrupts import raise_interrupt
from flocktime._process.log import is_due, logger
from flocktime._process.monotonic import monotonic
from flocktime.stream._saving.damage import DamagedState
from flocktime.stream._stopping import LEASE_S, Flag, Stopped
from flocktime.stream.redis import _scripts as scripts
from flocktime.stream.redis._client import (
    RETRY_S,
    Call,
    checked_replies,
    evaluate,
    evaluate_all,
    explain_mistake,
    is_timeout,
    leave_replica,
    warn_without_timeout,
)
from flocktime.stream.redis._collecting.steps import Steps, awaited
from flocktime.stream.redis._pace import Pace

if TYPE_CHECKING:
    from flocktime.stream.redis._client import Client

RENEW_EVERY_S: Final = 1.0
#: If a smaller checkpoint times out, the cause is an outage rather than the checkpoint's size.
LARGE_BYTES: Final = 100_000
#: The script ``CLAIM`` uses some fields of the checkpoint before the collector can check them. This dictionary maps the words
#: in Redis's error to the field that is damaged.
_DAMAGED_FIELDS: Final = {
    "Invalid stream ID": "cursor",
    "is not an integer": "position",
    "ENTRIESREAD must be": "position",
    "attempt to perform arithmetic": "renewed",
    "attempt to compare": "lease",
}


class Displaced(Exception):
    """This collector has lost its lease: another collector has taken over, or Redis has lost writes."""


class Lease:
    """One collector's claim on a query.

    Attributes:
        key: The key of the hash that contains the lease and the checkpoint.
        group: The name of the Redis consumer group that mirrors the checkpoint's cursor. Trimming respects all consumer groups,
            so this group protects the query's unread entries.
        reset_command: The shell command that discards the checkpoint.
        length_s: The length of the lease. A standby can take over once this many seconds have passed since the last renewal.
        pace: The limits for a request that reads ahead.
        stop: The user's flag that ends the collector, even during an outage.
        is_leaving: Whether the collector is shutting down. Failed calls are then not retried.
        process: The id of the process that has made the latest call.
        table: The text that each renewal stores in the field ``table``, unless it is empty. See ``other_table.py``.
    """

    def __init__(self, client: Client, stream: str, name: str) -> None:
        self.stream = scripts.checked_name("stream", stream)
        self.key = scripts.key_beside(stream, "checkpoint", scripts.checked_name("name", name))
        self.group = f"flocktime:{name}"
        self.reset_command = shlex.join(["redis-cli", "DEL", self.key])
        self.length_s = LEASE_S
        warn_without_timeout(client, stream)
        self._client = client
        self.pace = Pace(client)
        self.stop: Flag | None = None
        self.is_leaving = False
        self.process = os.getpid()
        self.table = ""
        self._token = os.urandom(12).hex()
        #: The sequence number of the next call of ``claim`` or ``run_as_owner``. Redis stores the number of the owner's
        #: previous call, so a mismatch reveals that Redis has lost writes. This attribute is 0 until Redis has replied for the
        #: first time.
        self._serial = 0
        self._is_reachable = True
        #: Whether a call has failed, and the longest time between two answers. ``take_silence`` resets both.
        self._has_failed = False
        self._longest_silence_s = 0.0
        self._answered_at = -math.inf
        self._renew_at = 0.0
        self._shorten_at = 0.0

    def is_stopped(self) -> bool:
        return self.is_leaving or (self.stop is not None and self.stop.is_set())

    def claim(self) -> Steps[bool]:
        """Take the lease unless another collector holds it, and return whether this collector now holds the lease."""
        reply = yield from self.run(scripts.CLAIM)
        self._serial += 1
        return bool(reply)

    def is_renewal_due(self) -> bool:
        return monotonic() >= self._renew_at

    def renew_if_due(self) -> Steps[None]:
        if self.is_renewal_due():
            yield from self.run_as_owner(scripts.RENEW)

    def outlast(self, pause_s: float) -> None:
        """Make the lease at least three times as long as ``pause_s``. It shrinks again after an hour without such a pause.

        ``pause_s`` is the duration of an operation during which this collector could not renew the lease. If such pauses
        exceeded the lease, two collectors would keep taking the lease from each other.
        """
        if 3 * pause_s > self.length_s or (self.length_s > LEASE_S and monotonic() > self._shorten_at):
            self.length_s = max(LEASE_S, 3 * pause_s)
            self._shorten_at = monotonic() + 3600
        elif 6 * pause_s > self.length_s:
            self._shorten_at = monotonic() + 3600

    def renew_after_work(self, work_s: float) -> Steps[None]:
        """Renew the lease after a computation that could not be interrupted, and that any successor must repeat."""
        # The process may only have been frozen, so limit each increase.
        self.outlast(min(work_s, self.length_s))
        try:
            yield from self.run_as_owner(scripts.RENEW)
        except Displaced:
            # The successor is busy with the same computation, and does not know yet how long it takes.
            yield from self.run(scripts.LENGTHEN)
            raise

    def release(self) -> Steps[None]:
        """Release the lease, so that a standby can take over at once. If the call fails, the lease expires by itself."""
        if self._serial and self._is_reachable:
            with suppress(Exception):
                yield from awaited(self._evaluate(scripts.RELEASE))

    def run_as_owner(self, script: str, *arguments: bytes | str | int) -> Steps[Any]:
        """Run a script that requires the lease and also renews it. Raise ``Displaced`` if this collector has lost the lease."""
        self._renew_at = monotonic() + RENEW_EVERY_S
        reply = yield from self.run(script, *arguments)
        self._serial += 1
        if not reply:
            raise Displaced
        return reply

    def try_as_owner(self, calls: Sequence[Call]) -> Steps[list[Any] | None]:
        """Run several scripts in one round trip, as one call of ``run_as_owner``. The last script must renew the lease.

        After a failure, pause and return ``None`` instead of retrying, because the request may be too large for the link.
        """
        renew_at = monotonic() + RENEW_EVERY_S
        identity = self._identity()
        calls = [(script, [*identity, *arguments]) for script, arguments in calls]
        try:
            replies = checked_replies((yield from awaited(evaluate_all(self._client, self.stream, self.key, calls))))
        except Exception as error:
            yield from self._handle_failure(error, ())
        else:
            self._note_answer()
            self._renew_at = renew_at
            self._serial += 1
            if not all(replies):
                raise Displaced
            return replies
        yield from self.pause()
        return None

    def run(self, script: str, *arguments: bytes | str | int) -> Steps[Any]:
        """Run a script, and retry it during an outage."""
        while True:
            self._is_reachable = True
            try:
                reply = yield from awaited(self._evaluate(script, *arguments))
                self._note_answer()
                return reply
            except Exception as error:
                if script == scripts.CLAIM:
                    self._raise_if_damaged(error)
                yield from self._handle_failure(error, arguments)
            yield from self.pause()

    def _handle_failure(self, error: Exception, arguments: tuple[bytes | str | int, ...]) -> Steps[None]:
        """Raise an error if a retry cannot help. Otherwise, log the failure and prepare the client for a retry."""
        raise_interrupt(error)
        if explanation := explain_mistake(error, self.stream, self.key):
            raise type(error)(explanation) from None
        self._is_reachable = False
        self._has_failed = True
        # If no call has ever succeeded, do not retry, because the address or the password is probably wrong.
        if not self._serial:
            raise error
        self._warn_of_retry(error, arguments)
        yield from awaited(leave_replica(self._client, error))

    def _note_answer(self) -> None:
        now = monotonic()
        self._longest_silence_s = max(self._longest_silence_s, now - self._answered_at)
        self._answered_at = now

    def take_silence(self) -> tuple[float, bool]:
        """Return the longest time between two answers since the previous call, in seconds, and whether a request has failed."""
        found = self._longest_silence_s, self._has_failed
        self._longest_silence_s, self._has_failed = 0.0, False
        return found

    def pause(self) -> Steps[None]:
        """Wait before another attempt, or raise ``Stopped``."""
        if self.is_stopped():
            raise Stopped
        yield RETRY_S

    def warn(self, message: str, *arguments: object, every_s: float = 300) -> None:
        if is_due((self._token, message), every_s):
            logger("flocktime.stream").warning("%s: %s", self.key, message % arguments)

    def describe_damage(self, damage: str) -> str:
        """Return the message for a damaged checkpoint in Redis."""
        return (
            f"the checkpoint {self.key} is damaged: {damage}. To discard its open windows and start at the oldest entry, "
            f"stop the collectors and run: {self.reset_command}"
        )

    def _raise_if_damaged(self, error: Exception) -> None:
        for words, field in _DAMAGED_FIELDS.items():
            if words in str(error):
                message = self.describe_damage(f"Redis rejects the field {field}")
                raise DamagedState(message) from error

    def _warn_of_retry(self, error: Exception, arguments: tuple[bytes | str | int, ...]) -> None:
        size = sum(len(argument) for argument in arguments if isinstance(argument, bytes))
        if size >= LARGE_BYTES and is_timeout(error):
            # redis-py applies ``socket_timeout`` to the whole upload, so on a slow network, each retry fails in the same way.
            message = (
                "cannot use Redis, retrying: %s. A checkpoint of %.1f MB must reach Redis within the client's socket_timeout. "
                "If Redis is running, raise socket_timeout above the time that your network needs for this upload"
            )
            self.warn(message, error, size / 1e6, every_s=30)
        else:
            self.warn("cannot use Redis, retrying: %s", error, every_s=30)

    def _evaluate(self, script: str, *arguments: bytes | str | int) -> object:
        return evaluate(self._client, script, self.stream, self.key, *self._identity(), *arguments)

    def _identity(self) -> tuple[str | int, ...]:
        """Return the arguments with which each script begins."""
        self.process = os.getpid()
        owner = f"{self._token}-{self.process}"  # A forked child must not use its parent's lease.
        return owner, self._serial, self.group, round(1000 * self.length_s), self.table
