"""Store all calls and messages between processes. The solver uses a sample, but its result is checked against all of them."""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Iterator
from functools import partial
from typing import Final

from flocktime.replay._skew.evidence import Sampled

#: The placeholder latency for a missing response. It is so large that no realistic correction can make it negative.
NO_RESPONSE: Final = 1 << 62
_FIELDS: Final = 4


class Messages:
    """The messages of a recording, in 32 bytes each.

    Attributes:
        by_pair: a flat array for each (cause, effect) pair of processes. Each message takes four numbers: the low 64 bits of its
            trace id, and the three times of ``Sampled``.
    """

    def __init__(self) -> None:
        self.by_pair: defaultdict[tuple[str, str], array[int]] = defaultdict(partial(array, "q"))

    def __len__(self) -> int:
        return sum(map(len, self.by_pair.values())) // _FIELDS

    def add(self, trace: str, cause: str, effect: str, edge: Sampled) -> None:
        """Add a message. ``trace`` is its trace id in hexadecimal digits."""
        cause_ns, request_ns, response_ns = edge
        number = int.from_bytes(bytes.fromhex(trace[-16:].rjust(16, "0")), signed=True)
        self.by_pair[cause, effect].extend(
            (number, cause_ns, request_ns, NO_RESPONSE if response_ns is None else response_ns)
        )

    def count(self, pair: tuple[str, str]) -> int:
        """The number of messages from one process to another."""
        return len(self.by_pair[pair]) // _FIELDS

    def latencies(self, pair: tuple[str, str]) -> Iterator[tuple[int, int]]:
        """Iterate over the apparent (request, response) latencies of a process pair. A missing response is ``NO_RESPONSE``."""
        numbers = self.by_pair[pair]
        return zip(numbers[2::_FIELDS], numbers[3::_FIELDS], strict=True)

    def each(self, pair: tuple[str, str], step: int = 1) -> Iterator[tuple[str, int, int, int]]:
        """Yield ``(trace, cause_ns, request_ns, response_ns)`` for every ``step``-th message of a pair of processes."""
        columns = (self.by_pair[pair][field :: _FIELDS * step] for field in range(_FIELDS))
        for number, cause_ns, request_ns, response_ns in zip(*columns, strict=True):
            yield f"{number % 2**64:016x}", cause_ns, request_ns, response_ns

    def has_traces(self, count: int) -> bool:
        """Return whether the messages belong to at least ``count`` different traces, judging by the low 64 bits of their ids."""
        traces = set[int]()
        for numbers in self.by_pair.values():
            traces.update(numbers[::_FIELDS])
            if len(traces) >= count:
                return True
        return False
