"""The measurements from which clock offsets are estimated. Their memory use does not grow with the number of spans.

``Evidence`` keeps a sample of the messages between each ordered pair of processes, and some counters for each process.
The counters do not depend on the order in which the measurements are added. That order affects the sample only if different
edges have the same hash, for example because they differ only in ``response_ns``.

**Edges.** An edge is a call or message between two processes. Typically it runs from a parent span to its child span. It has up
to three times:

- ``cause_ns`` is the recorded start of the parent.
- ``request_ns`` is the recorded time of receipt minus ``cause_ns``. The time of receipt is normally the start of the child.
- ``response_ns`` is the end of the parent minus the end of the child.

An edge has a ``response_ns`` only if a client span seems to have waited for a single server span. See ``_spans.py`` for the exact
rule. If ``request_ns + response_ns < 0``, the edge is kept without its ``response_ns``. In that case the server span lasted
longer than the client span. So regardless of clock skew, the server either did not answer in time or closed its span late.

**Sample.** Duplicate edges count once. The sample of a pair contains the ``KEPT`` edges with the smallest hashes, by
``edge_hash``, so the selection is unbiased.

**Processes.** An entry is a span without a parent id, or whose parent is a span of another process. A span whose parent is
not in the recording is not an entry. If a server span shares its id with one client span, that client span counts as its parent.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from heapq import nsmallest
from operator import itemgetter
from typing import Final

#: The maximum number of edges in the sample for each ordered pair of processes.
KEPT: Final = 1024

_MASK: Final = 2**64 - 1
_COUNTERS: Final = ("spans", "in_seconds", "entries", "entries_in_ms", "roots", "instants", "short")

#: An edge, which is a call or message, as ``(cause_ns, request_ns, response_ns)``. The module's docstring defines these times.
Sampled = tuple[int, int, int | None]


def edge_hash(cause_ns: int, request_ns: int) -> int:
    """A hash of 64 bits that decides whether an edge stays in the sample. All operations are modulo ``2**64``.

    >>> hex(edge_hash(1_790_000_000_000_000_000, -250_000))
    '0xf64732068eea2bc2'
    """
    mixed = (cause_ns * 0x9E3779B97F4A7C15 + request_ns * 0xC2B2AE3D27D4EB4F) & _MASK
    mixed = ((mixed ^ mixed >> 32) * 0xD6E8FEB86659FD93) & _MASK
    return mixed ^ mixed >> 32


def sampled(edges: dict[Sampled, int]) -> dict[Sampled, int]:
    """Return a sample of at most ``KEPT`` edges, by keeping the edges with the smallest hashes."""
    return dict(nsmallest(KEPT, edges.items(), key=itemgetter(1))) if len(edges) > KEPT else edges


@dataclass(slots=True)
class Process:
    """Counters of the spans of one process.

    Attributes:
        clock: the name of the clock that it reads, such as its host; empty if it is unknown.
        spans: number of spans.
        in_seconds: number of spans that start at a whole second, and either end at a whole second or have no end.
        entries: number of spans that have no parent id, or whose parent is in another process.
        entries_in_ms: number of entries that start at a whole millisecond.
        roots: number of spans without a parent id.
        instants: number of spans that end when they start.
        short: number of spans that last more than 0 but less than 10 ms, or that have no end.
        unit_ns: the resolution of its recorded times, if known in advance. See ``resolution_ns`` for the effective value.
        node: its Kubernetes node, if known.
        aliases: other names that ``--reference`` accepts for the process: its service, host, machine and session.
        is_session: whether it is the session of a browser or phone.
    """

    clock: str = ""
    spans: int = 0
    in_seconds: int = 0
    entries: int = 0
    entries_in_ms: int = 0
    roots: int = 0
    instants: int = 0
    short: int = 0
    unit_ns: int = 1
    node: str = ""
    aliases: tuple[str, ...] = ()
    is_session: bool = False

    @property
    def counts(self) -> list[int]:
        """The counters of this process, in the order that ``Evidence.count`` takes."""
        return [getattr(self, name) for name in _COUNTERS]

    @property
    def resolution_ns(self) -> int:
        """The resolution of the process's clock, in nanoseconds.

        Some libraries read the clock in whole milliseconds when a request enters the process, and calculate all other times by
        adding exact durations to that reading. So millisecond resolution is detected only from the start times of entry spans,
        which have no parent id or have a parent in another process.
        """
        if self.spans >= 3 and self.in_seconds == self.spans:
            return max(self.unit_ns, 1_000_000_000)
        in_ms = self.entries and 10 * self.entries_in_ms >= 9 * self.entries
        return max(self.unit_ns, 1_000_000 if in_ms else 1)

    @property
    def early_ns(self) -> int:
        """The maximum rounding error in nanoseconds. A coarse clock rounds down, so a recorded time can be too early.

        On Windows, the clock of many programs advances only every 15.6 ms. Such a clock is assumed if some spans have zero
        duration (``instants``), but no span counts as ``short``.
        """
        return max(self.resolution_ns - 1, 15_625_000 if self.instants and not self.short else 0)


@dataclass(slots=True)
class Evidence:
    """The sampled latencies between the processes of a recording, and counters for each process.

    >>> evidence = Evidence()
    >>> evidence.add("shop", "stock", cause_ns=1_000_000, request_ns=-39_500_000, response_ns=40_700_000)
    (1000000, -39500000, 40700000)

    Attributes:
        processes: the counters of each process.
        edges: for each (cause, effect) pair of processes, a map from edge to hash. ``sampled`` reduces that map to the sample.
    """

    processes: dict[str, Process] = field(default_factory=dict)
    edges: dict[tuple[str, str], dict[Sampled, int]] = field(default_factory=dict)

    def add_span(self, process: str, clock: str, start_ns: int, end_ns: int | None, *, entry: bool, root: bool) -> None:
        """Add a span to the counters of its process.

        ``root`` means that the span has no parent id. ``entry`` means that it is a root, or that its parent is in another
        process.
        """
        in_seconds = not (start_ns % 1_000_000_000 or (end_ns or 0) % 1_000_000_000)
        is_short = end_ns is None or 0 < end_ns - start_ns < 10_000_000
        in_ms = entry and not start_ns % 1_000_000
        self.count(process, clock, (1, in_seconds, entry, in_ms, root, end_ns == start_ns, is_short))

    def count(self, process: str, clock: str, counts: Iterable[int]) -> None:
        """Add ``counts`` to the counters of a process, in the order of ``_COUNTERS``."""
        known = self.processes.setdefault(process, Process(clock))
        for name, count in zip(_COUNTERS, counts, strict=True):
            setattr(known, name, getattr(known, name) + count)

    def add(self, cause: str, effect: str, cause_ns: int, request_ns: int, response_ns: int | None = None) -> Sampled:
        """Add an edge between two processes, and return it. The module's docstring defines the three times."""
        edge = cause_ns, request_ns, None if response_ns is None or request_ns + response_ns < 0 else response_ns
        self.add_edges(cause, effect, {edge: edge_hash(cause_ns, request_ns)})
        return edge

    def add_edges(self, cause: str, effect: str, edges: Mapping[Sampled, int]) -> None:
        """Add edges, given as a map from each edge to its hash."""
        known = self.edges.setdefault((cause, effect), {})
        known.update(edges)
        if len(known) > 4 * KEPT:
            self.edges[cause, effect] = sampled(known)

    def include(self, other: Evidence, names: Mapping[str, str]) -> None:
        """Merge the counters and edges of ``other`` into this evidence, renaming its processes according to ``names``."""
        for process, counters in other.processes.items():
            self.count(names.get(process, process), counters.clock, counters.counts)
        for (cause, effect), edges in other.edges.items():
            self.add_edges(names.get(cause, cause), names.get(effect, effect), edges)
