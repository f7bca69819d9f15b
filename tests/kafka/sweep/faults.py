"""The faults of a sweep. Each trial applies one fault to one request."""

from __future__ import annotations

from collections import Counter
from typing import NamedTuple

from tests.kafka.sweep.protocol import ERRORS

#: The connection breaks before the broker sees the request.
BREAK = "break"
#: The broker handles the request, and the connection breaks instead of the reply.
LOSE = "lose"
#: The reply arrives after all time limits of the client.
LATE = "late"
LATE_S = 12
#: All requests for the same role break for a while: those for a leader, for the coordinator, or for any broker.
OUTAGE = "outage"
OUTAGE_S = 7
#: All partitions get another leader just before the broker sees the request. This needs several brokers.
MOVE = "move"

#: How many of the first requests of a kind are failed. Later requests only repeat what the earlier requests do.
_MOST = {"ListOffsets": 7, "Metadata": 7}
_MOST_OF_OTHER_KINDS = 2


class Fault(NamedTuple):
    """The request of ``kind`` with this number, from 1, gets ``effect``: a constant above, or the name of an error code."""

    kind: str
    number: int
    effect: str

    def __str__(self) -> str:
        return f"{self.kind}-{self.number}-{self.effect}"


def requests_to_fail(seen: Counter[str]) -> list[tuple[str, int]]:
    """The kind and number of each request to fail. ``seen`` is from a run without faults, so a new kind needs no change here."""
    found = []
    for kind, count in seen.items():
        most = _MOST.get(kind, _MOST_OF_OTHER_KINDS)
        found += [(kind, number) for number in range(1, min(count, most) + 1)]
    return found


def failures(seen: Counter[str]) -> list[Fault]:
    """Each way in which each of these requests can fail."""
    found = []
    for kind, number in requests_to_fail(seen):
        effects = [LATE, OUTAGE, BREAK, LOSE]
        if kind in ERRORS:
            effects += ERRORS[kind].names
        found += [Fault(kind, number, effect) for effect in effects]
    return found
