"""Every call and message between two processes. The solver needs only a sample, but the check of its result needs all."""

from __future__ import annotations

from array import array
from collections import defaultdict
from collections.abc import Iterator
from functools import partial
from typing import Final

from flocktime.replay._skew.evidence import Sampled

#: The response latency of a message that has no response. No correction makes it negative.
NO_RESPONSE: Final = 1 << 62
_FIELDS: Final = 4


class Messages:
    """The messages of a recording, in 32 bytes each.

    Attributes:
        by_pair: for each cause and effect, four numbers a message: the lower half of its trace id, and its times as in
            ``Sampled``.
    """

    def __init__(self) -> None:
        self.by_pair: defaultdict[tuple[str, str], array[int]] = defaultdict(partial(array, "q"))

    def __len__(self) -> int:
        return sum(map(len, self.by_pair.values())) // _FIELDS

    def add(self, trace: str, cause: str, effect: str, edge: Sampled) -> None:
        """Add a message of a trace, whose id is hexadecimal."""
        cause_ns, request_ns, response_ns = edge
        number = int.from_bytes(bytes.fromhex(trace[-16:].rjust(16, "0")), signed=True)
        self.by_pair[cause, effect].extend(
            (number, cause_ns, request_ns, NO_RESPONSE if response_ns is None else response_ns)
        )

    def count(self, pair: tuple[str, str]) -> int:
        """The number of messages from one process to another."""
        return len(self.by_pair[pair]) // _FIELDS

    def latencies(self, pair: tuple[str, str]) -> Iterator[tuple[int, int]]:
        """The apparent latencies of the request and the response of each message."""
        numbers = self.by_pair[pair]
        return zip(numbers[2::_FIELDS], numbers[3::_FIELDS], strict=True)

    def each(self, pair: tuple[str, str], step: int = 1) -> Iterator[tuple[str, int, int, int]]:
        """The trace, the start of the cause, and both latencies of every ``step``-th message."""
        columns = (self.by_pair[pair][field :: _FIELDS * step] for field in range(_FIELDS))
        for number, cause_ns, request_ns, response_ns in zip(*columns, strict=True):
            yield f"{number % 2**64:016x}", cause_ns, request_ns, response_ns

    def has_traces(self, count: int) -> bool:
        """Whether the messages belong to at least so many traces."""
        traces = set[int]()
        for numbers in self.by_pair.values():
            traces.update(numbers[::_FIELDS])
            if len(traces) >= count:
                return True
        return False
