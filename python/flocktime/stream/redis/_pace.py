"""``Pace``: decides how many batches of a backlog share one round trip to Redis."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING, Final

from flocktime.stream.redis._client import can_pipeline

if TYPE_CHECKING:
    from flocktime.stream.redis._client import Client

#: A request ends with the batch that reaches one of these limits. Each batch is still a script of its own.
REQUEST_BATCHES: Final = 32
REQUEST_BYTES: Final = 4 * 1024 * 1024
#: A request should not take longer than this, because a fork, a flush and a stop wait for it.
REQUEST_S: Final = 0.5
#: A request gets one batch for each such part of the round-trip time. So a nearby Redis receives one batch at a time.
WAIT_PER_BATCH_S: Final = 0.002
#: After a large request has failed, each reply raises the limit by this many bytes.
_RECOVERY_BYTES: Final = 16 * 1024
#: The batches of the first request that reads ahead, and the factor by which each faster request raises that limit.
TRIAL_BATCHES: Final = 2
_GROWTH: Final = 4
#: If reading ahead was slower than single reads, so many single reads precede the next trial.
SINGLE_READS: Final = 64


class Pace:
    """The limits for the next request. They grow with the distance to Redis, and shrink on a slow link.

    A request can always contain one batch, whatever the limits are.
    """

    def __init__(self, client: Client) -> None:
        self.batches = 1
        self.bytes = 0
        self._most_batches = REQUEST_BATCHES if can_pipeline(client) else 1
        self._most_bytes = REQUEST_BYTES
        self._round_trip_s = math.inf

    def has_room(self, batches: int, size: int) -> bool:
        """Whether a request that contains so many batches and bytes can take a further batch."""
        return batches == 0 or (batches < self.batches and size < self.bytes)

    def note_reply(self, batches: int, size: int, took_s: float) -> None:
        """Adapt the limits to the duration of a request with so many batches and bytes."""
        if batches == 1 or took_s < self._round_trip_s:
            self._round_trip_s = took_s
        self.batches = min(int(self._round_trip_s / WAIT_PER_BATCH_S), self._most_batches)
        self._most_bytes = min(self._most_bytes + _RECOVERY_BYTES, REQUEST_BYTES)
        bytes_per_s = size / max(took_s, 1e-6)  # A coarse clock can measure no time at all.
        self.bytes = min(int(bytes_per_s * REQUEST_S), self._most_bytes)

    def note_failure(self, batches: int, size: int) -> None:
        """Retry with one batch. The size may have caused the failure, so approach that size only slowly again."""
        self.bytes = 0
        if batches > 1:
            self._most_bytes = size // 2


class Trial:
    """A further limit for a collector, which uploads padding to read ahead. On a slow uplink, single reads are faster."""

    def __init__(self) -> None:
        self._batches = TRIAL_BATCHES
        self._single_s = math.inf
        self._singles_left = 0

    @property
    def batches(self) -> int:
        """The most batches for the next request."""
        return 1 if self._singles_left else self._batches

    def note_reply(self, batches: int, took_s: float) -> None:
        """Adapt the limit to the duration of a request with so many batches."""
        if batches == 1:
            self._single_s = took_s
            self._singles_left = max(self._singles_left - 1, 0)
        elif took_s > batches * self._single_s:
            self._batches = TRIAL_BATCHES
            self._singles_left = SINGLE_READS
        else:
            self._batches = max(self._batches, _GROWTH * batches)
