"""Simulated systems with known clocks, and with the habits of real servers and clients that look like wrong clocks."""

from __future__ import annotations

import random
from collections.abc import Iterator
from dataclasses import dataclass, field

from flocktime.replay._skew.evidence import Evidence, Sampled

MS, SECOND = 1_000_000, 1_000_000_000
START = 1_790_000_000 * SECOND

#: The services that each service calls. The consumers get messages from all others.
CALLS = {
    "gateway": ["catalog", "orders", "pricing", "search"],
    "catalog": ["stock", "search"],
    "orders": ["payment", "stock"],
    "pricing": ["stock"],
    "search": ["index"],
    "mailer": ["stock"],
}
CONSUMERS = ["mailer", "worker"]
HOSTS = sorted({*CALLS, *CONSUMERS, *(callee for callees in CALLS.values() for callee in callees)})


@dataclass
class Clock:
    """A clock that is off. ``steps`` are pairs: so many seconds after the start it is set by so many nanoseconds."""

    offset_ns: int = 0
    ppm: float = 0
    steps: tuple[tuple[float, int], ...] = ()

    def error_ns(self, true_ns: int) -> int:
        since = true_ns - START
        return self.offset_ns + round(since * self.ppm / 1e6) + sum(by for at, by in self.steps if since >= at * SECOND)


@dataclass
class Span:
    trace: str
    parent: Span | None
    kind: str
    host: str
    true_ns: int
    start_ns: int = 0
    end_ns: int = 0
    error_ns: int = 0


@dataclass
class System:
    """How a simulated system behaves, and what it has recorded.

    Attributes:
        clocks: the clocks that are wrong.
        late: share of the calls whose server closes its span long after the answer.
        closes_ns: the time that every server needs to close its span after the answer.
        patience_ns: clients give up without an error after this time.
        whole_ms: hosts that read the clock in whole milliseconds once for each entry, and add exact durations.
    """

    seed: int
    clocks: dict[str, Clock] = field(default_factory=dict)
    late: float = 0
    closes_ns: int = 0
    patience_ns: int = 1 << 62
    whole_ms: tuple[str, ...] = ()
    spans: list[Span] = field(default_factory=list)

    def __post_init__(self) -> None:
        self._random = random.Random(self.seed)
        self._ways = {(a, b): self._random.choice([60, 100, 300, 1500]) * 1000 for a in HOSTS for b in HOSTS}

    def run(self, traces: int, seconds: float) -> System:
        for number in range(traces):
            self._serve(f"{number:x}", None, "gateway", START + round(self._random.uniform(0, seconds) * SECOND), 0)
        return self

    def _open(self, trace: str, parent: Span | None, kind: str, host: str, true_ns: int) -> Span:
        span = Span(trace, parent, kind, host, true_ns)
        span.error_ns = self.clocks.get(host, Clock()).error_ns(true_ns)
        if host in self.whole_ms and parent is not None and parent.host == host:
            span.error_ns = parent.error_ns
        elif host in self.whole_ms:
            span.error_ns -= (true_ns + span.error_ns) % MS
        span.start_ns = true_ns + span.error_ns
        self.spans.append(span)
        return span

    def _some(self, mean_ns: float) -> int:
        return round(self._random.expovariate(1 / mean_ns))

    def _way(self, a: str, b: str) -> int:
        return (
            self._ways[a, b]
            + self._some(self._ways[a, b] / 2)
            + (self._some(8 * MS) if self._random.random() < 0.1 else 0)
        )

    def _serve(self, trace: str, parent: Span | None, host: str, at: int, depth: int) -> int:
        span = self._open(trace, parent, "SERVER", host, at)
        now = at + self._some(0.5 * MS)
        callees = CALLS.get(host, [])
        for callee in (
            self._random.sample(callees, k=min(len(callees), self._random.randint(1, 2))) if depth < 3 else ()
        ):
            now = self._call(trace, span, host, callee, now, depth + 1) + self._some(0.2 * MS)
        now += self._some(2 * MS)
        if self._random.random() < 0.15 and host not in CONSUMERS:
            sent = self._open(trace, span, "PRODUCER", host, now)
            sent.end_ns = sent.start_ns + 50_000
            waits = self._some(2 * SECOND) if self._random.random() < 0.5 else 0
            got = now + self._way(host, "mailer") + waits
            received = self._open(trace, sent, "CONSUMER", self._random.choice(CONSUMERS), got)
            received.end_ns = received.start_ns + self._some(20 * MS)
            if received.host in CALLS:
                self._call(trace, received, received.host, "stock", got + 10_000, 3)
            now += 60_000
        closes = self.closes_ns + (self._some(20 * MS) if self._random.random() < self.late else 0)
        span.end_ns = span.start_ns + now + closes - at
        return now

    def _call(self, trace: str, parent: Span, a: str, b: str, at: int, depth: int) -> int:
        call = self._open(trace, parent, "CLIENT", a, at)
        back = self._serve(trace, call, b, at + self._way(a, b), depth) + self._way(b, a)
        back = min(back, at + self.patience_ns)
        call.end_ns = call.start_ns + back - at
        return back

    def edges(self) -> Iterator[tuple[str, str, str, Sampled]]:
        """Trace, cause, effect and times of each edge between two hosts."""
        for span in self.spans:
            parent = span.parent
            if parent is not None and parent.host != span.host:
                answered = parent.kind == "CLIENT" and span.kind == "SERVER"
                back = parent.end_ns - span.end_ns if answered else None
                yield span.trace, parent.host, span.host, (parent.start_ns, span.start_ns - parent.start_ns, back)

    def evidence(self) -> Evidence:
        """What the recorded spans say about the clocks."""
        found = Evidence()
        for span in self.spans:
            apart = span.parent is None or span.parent.host != span.host
            found.add_span(span.host, "", span.start_ns, span.end_ns, entry=apart, root=span.parent is None)
        for _, cause, effect, edge in self.edges():
            found.add(cause, effect, *edge)
        return found
