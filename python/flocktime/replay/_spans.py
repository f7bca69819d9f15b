"""Convert the spans of a trace to a recording: events, and the happened-before edges between them.

Readers of trace formats produce ``Span`` objects and call ``record``. Only what a trace implies becomes an edge:

- Request: a CLIENT span starts before its SERVER span starts. The server span is the client span's child, or shares its id.
- Response: that SERVER span ends before the CLIENT span ends. This requires that the call has only one server span, and that the
  client received a response (``Span.answered``).
- Message: a PRODUCER span starts before its CONSUMER span starts. There is no edge back, because the producer does not wait.
- Link: a span starts before the end of a consumer that links to it. The end is used because a running consumer can add links.
- Parent span: a span starts before its child starts, because the child's trace context comes from the parent.
- Duration: a span starts before it ends.

This list shows the usual cases; see ``_Operations.edges`` for the exceptions. Times alone never order two spans, even within
one service. A child may outlive its parent. Annotations may lie outside of their span, so they have no edges.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from itertools import chain
from typing import Final, NamedTuple

from flocktime.replay._origins import Origin, assign_clocks, clock_at, process_names
from flocktime.replay._recording import Edge, EdgeKind, Event, Recording
from flocktime.replay._sessions import Sessions, origin_among
from flocktime.replay._skew.evidence import Evidence, Sampled

#: The labels of a span's start and end, by its kind.
_LABELS: Final = {
    "CLIENT": ("sends request", "receives response"),
    "SERVER": ("receives request", "sends response"),
    "PRODUCER": ("sends message", "has sent"),
    "CONSUMER": ("receives message", "has received"),
    None: ("starts", "ends"),
}
#: The edge kind for each (parent kind, child kind). All other combinations produce ``EdgeKind.PARENT``.
#: If ``Span.waits`` is true for the child, its kind is treated as ``None``, so no entry matches.
_CALLS: Final[dict[tuple[str | None, str | None], EdgeKind]] = {
    ("CLIENT", "SERVER"): EdgeKind.REQUEST,
    ("PRODUCER", "CONSUMER"): EdgeKind.MESSAGE,
}
KINDS: Final = ("CLIENT", "CONSUMER", "PRODUCER", "SERVER")

SpanKey = tuple[str, str]  # trace id, span id
type OnCall = Callable[[str, str, str, Sampled], object]


class Note(StrEnum):
    """The texts of notes about spans. In ``Recording.notes``, they keep this order, and each is prefixed with a count."""

    REPEATED = "report(s) ignored that repeat another report"
    WITHOUT_START = "span(s) without a start: only their annotations are events"
    ORPHAN = "span(s) whose parent is not in the log"
    AMBIGUOUS = "span(s) whose parent id belongs to several spans, so the parent is unknown: no edge"
    CYCLIC = "span(s) that are their own ancestor, so the parent is unknown: no edge"
    MOVED = "span(s) moved by deskew or Jaeger: this report is about the times before that correction"


@dataclass(slots=True)
class Span:
    """A span as read from a file. This module also calls it a report. The client and server of a call may share a span id.

    Attributes:
        line: the line of the log on which it starts.
        trace, id, parent: ids as 16 or 32 hexadecimal digits. The parent is empty if there is none.
        kind: ``"CLIENT"``, ``"SERVER"``, ``"PRODUCER"``, ``"CONSUMER"`` or ``None``.
        name: the name of the operation.
        start_us: when it started; ``None`` in a partial report, which only adds data to another report of the span.
        end_us: when it ended; ``None`` if the log does not say.
        annotations: time and text of other events.
        answered: whether a client is assumed to have received a response from the server that did the work. It is false after
            some errors, and for a call to a message broker.
        service, address: the service name and host address of the process. See also ``origin``.
        called: the name of the called service as reported by the client span; empty if it is not reported.
        file: the file that contains the span.
        moved_us: the microseconds that an earlier correction has added to the span's times in the file. ``start_us`` and
            ``end_us`` exclude that correction.
        by_jaeger: whether Jaeger made that correction. Jaeger may have moved only the start.
        node, host_id: the machine of the process, as far as it is known.
        namespace: the namespace of the service.
        waits: whether the span waits for messages, and so can start before they are sent. Its kind is then ``None``, except that
            a Temporal query handler remains a ``SERVER``.
        links: for a consumer, the spans that have sent its messages.
    """

    line: int
    trace: str
    id: str
    parent: str
    kind: str | None
    name: str
    start_us: int | None
    end_us: int | None
    annotations: tuple[tuple[int, str], ...]
    answered: bool
    service: str = ""
    address: str = ""
    called: str = ""
    file: str = ""
    moved_us: int = 0
    by_jaeger: bool = False
    node: str = ""
    host_id: str = ""
    namespace: str = ""
    waits: bool = False
    links: tuple[SpanKey, ...] = ()
    #: The span's ``session.id``, if the process may be a browser or a phone.
    _session: str = field(default="", repr=False)

    @property
    def key(self) -> SpanKey:
        return self.trace, self.id

    @property
    def origin(self) -> Origin:
        """The identity of the process that recorded the span, without any browser or phone session (see ``origin_among``)."""
        return Origin(self.service, self.address, self.node, self.host_id)

    @property
    def clock(self) -> str:
        """The address of the host whose clock measured the span's times. It is empty for an unknown or loopback address."""
        return clock_at(self.address)


def is_receiving(name: str) -> bool:
    """Return whether a consumer span's name indicates polling.

    The name is checked because a polling span may lack an attribute such as ``messaging.operation``.
    """
    return "receive" in name.lower() or "poll" in name.lower().split()


def record(log_format: str, reports: Sequence[Span], on_call: OnCall | None = None) -> Recording:
    """Build a recording from spans.

    ``on_call`` is called for each edge between two processes, except for responses. It receives the trace id, the sender, the
    receiver, and the tuple that ``Evidence.add`` returns: (send time, request latency, response latency or ``None``), in
    nanoseconds.

    Raises:
        LogError: there are too many processes.
    """
    return record_with_counts(log_format, reports, on_call)[0]


def record_with_counts(
    log_format: str, reports: Sequence[Span], on_call: OnCall | None
) -> tuple[Recording, dict[Note, int]]:
    """Build a recording like ``record``, and also return the count for each ``Note``."""
    distinct = distinct_reports(reports)
    names, session_notes = _named_processes(reports)
    notes = dict.fromkeys(Note, 0)
    notes[Note.REPEATED] = len(reports) - len(distinct)
    notes[Note.MOVED] = sum(span.moved_us != 0 for span in reports)
    operations = _Operations(notes)
    recording = Recording(log_format, [], [])
    events, edges = recording.events, recording.edges
    for span in distinct:
        process = names[origin_among(span, names)]
        if span.start_us is None:
            operations.add_fragment(span)
        else:
            start = _Moment(len(events), span.start_us)
            end = None if span.end_us is None else _Moment(len(events) + 1, span.end_us)
            operations.add(_Operation(span, process, start, end))
            if end is not None:
                edges.append(Edge(start.event, end.event, EdgeKind.DURATION))
        events += _events(span, process)
    edges += operations.edges(recording.evidence, on_call)
    assign_clocks(recording.evidence, names)
    clocks = recording.evidence.processes.items()
    recording.resolutions_us = {process: max(1, clock.resolution_ns // 1000) for process, clock in clocks}
    recording.notes = [f"{count} {what}" for what, count in notes.items() if count] + session_notes
    return recording, notes


def _named_processes(spans: Sequence[Span]) -> tuple[dict[Origin, str], list[str]]:
    """Return the name of each process, and notes about sessions. A session with a separate clock counts as a process."""
    sessions, notes = Sessions(spans).choose()
    return process_names(origin_among(span, sessions) for span in spans), notes


def _join_traces(reports: Sequence[Span]) -> None:
    """Expand a 64-bit trace id if exactly one 128-bit id ends with it. Some libraries keep only the lower half of an id."""
    whole: dict[str, str] = {}
    for span in reports:
        if len(span.trace) == 32:
            known = whole.setdefault(span.trace[16:], span.trace)
            if known != span.trace:
                whole[span.trace[16:]] = ""  # several traces end with these digits
    for span in reports:
        span.trace = whole.get(span.trace) or span.trace


def distinct_reports(reports: Sequence[Span]) -> list[Span]:
    """Return the spans without duplicates, which occur when an exporter retries.

    The spans are modified in place: trace ids and the kinds of polling spans are normalised, and duplicates' links are merged.

    If any duplicate of a span has ``answered=False``, the returned span does too. The reason is that a later report can add an
    error, but never withdraws an error.
    """
    _join_traces(reports)
    found: dict[tuple[object, ...], Span] = {}
    for report in reports:
        if report.kind == "CONSUMER" and is_receiving(report.name):
            report.kind, report.waits = None, True
        content = (report.trace, report.id, report.parent, report.kind, report.name, report.origin,
                   report.start_us, report.end_us, report.annotations)  # fmt: skip
        first = found.setdefault(content, report)
        if report.links != first.links:
            first.links += report.links
        first.answered = first.answered and report.answered
    return list(found.values())


def _events(span: Span, process: str) -> list[Event]:
    starts, ends = _LABELS[span.kind]
    times = [(span.start_us, starts), (span.end_us, ends), *span.annotations]
    return [
        Event(process, f"{span.name}: {what}", at_us, span.line, at_us, span.file)
        for at_us, what in times
        if at_us is not None
    ]


class _Moment(NamedTuple):
    """An event's index in ``Recording.events``, and its time in microseconds."""

    event: int
    us: int


@dataclass(frozen=True, slots=True)
class _Operation:
    """A span whose start time is known, with its process and its start and end events."""

    span: Span
    process: str
    start: _Moment
    end: _Moment | None


def _count(evidence: Evidence, operation: _Operation, cause: _Operation) -> None:
    """Count a span in the statistics that ``evidence`` keeps for each process, such as the number of root spans."""
    is_root = not operation.span.parent
    end_ns = None if operation.end is None else operation.end.us * 1000
    is_entry = is_root or cause.process != operation.process
    evidence.add_span(operation.process, "", operation.start.us * 1000, end_ns, entry=is_entry, root=is_root)


def _received(effect: _Operation, cause: _Operation) -> _Moment:
    """Return the event by which the span ``effect`` is known to have received the trace context of its parent, ``cause``.

    This is usually the span's start. But some spans can start before their parent. A polling span may start before the
    message is sent, and a browser's page-load span starts before the server sends the page. If such a span did start first and
    has an end, the end is returned.
    """
    is_remote_child = cause.process != effect.process and effect.span.kind is None
    waits = effect.span.waits or (is_remote_child and cause.span.kind in ("PRODUCER", "SERVER"))
    return effect.end if waits and effect.end and effect.start.us < cause.start.us else effect.start


def _is_mark(span: Span) -> bool:
    """Return whether a span seems to mark a single instant, as some Temporal spans do.

    Such a span has zero duration. Spans at a whole millisecond are excluded, because a clock with millisecond resolution also
    gives zero duration to short operations.
    """
    return span.start_us == span.end_us and (span.start_us or 0) % 1000 != 0


def _is_answer(server: Span, client: Span) -> bool:
    """Return whether the client is assumed to have waited for the server span to end.

    A server span that only marks an instant is excluded, because it may be a job that ran after the client had finished.
    """
    return client.answered and not _is_mark(server)


def _marks_start_of_wait(effect: _Operation, cause: _Operation) -> bool:
    """Return whether ``effect`` is a zero-duration span that only marks the start of a wait for its parent, ``cause``.

    Such a span gets no edge from its parent, because even the span's end may precede the parent's start.
    """
    return effect.span.waits and _is_mark(effect.span) and effect.start.us < cause.start.us


class _Operations:
    """An index of operations by span id. The client and server of a call can share an id, as can the receivers of a message."""

    def __init__(self, notes: dict[Note, int]) -> None:
        self._notes = notes
        self._by_key: dict[SpanKey, list[_Operation]] = defaultdict(list)
        #: Maps (span key, filter) to the only matching operation, or to ``None`` if several match. The filter is a span kind,
        #: "in <process>", or "" to match any operation.
        self._only: dict[tuple[SpanKey, str | None], _Operation | None] = {}
        self._parents: dict[SpanKey, SpanKey] = {}  # The parent of each span that has no start time.

    def add(self, operation: _Operation) -> None:
        key = operation.span.key
        self._by_key[key].append(operation)
        for which in ("", operation.span.kind, "in " + operation.process):
            self._only[key, which] = None if (key, which) in self._only else operation

    def add_fragment(self, span: Span) -> None:
        """Record the parent of a span that has no start time, so that the span's children can be attached to an ancestor."""
        self._notes[Note.WITHOUT_START] += 1
        if span.parent:
            self._parents[span.key] = span.trace, span.parent

    def edges(self, evidence: Evidence, on_call: OnCall | None) -> list[Edge]:
        """Return all edges between spans. Also record span counts, and the latencies between processes, in ``evidence``."""
        causes = self._causes()
        servers = Counter(client.start for client, kind in causes.values() if kind is EdgeKind.REQUEST)
        edges: list[Edge] = []
        answers: list[Edge] = []

        def add(
            cause: _Operation, effect: _Operation, received: _Moment, kind: EdgeKind, response_ns: int | None
        ) -> None:
            is_message = cause.process != effect.process
            edges.append(Edge(cause.start.event, received.event, kind, is_message))
            if is_message:
                request_ns = (received.us - cause.start.us) * 1000
                edge = evidence.add(cause.process, effect.process, cause.start.us * 1000, request_ns, response_ns)
                if on_call is not None:
                    on_call(cause.span.trace, cause.process, effect.process, edge)

        for effect in chain.from_iterable(self._by_key.values()):
            cause, kind = causes.get(effect.start.event, (effect, EdgeKind.DURATION))
            _count(evidence, effect, cause)
            if cause is effect or _marks_start_of_wait(effect, cause):
                continue
            response_ns = None
            is_only = servers[cause.start] == 1 and self._only[cause.span.key, "CLIENT"] is cause
            if (
                kind is EdgeKind.REQUEST
                and is_only
                and _is_answer(effect.span, cause.span)
                and effect.end
                and cause.end
            ):
                answers.append(
                    Edge(effect.end.event, cause.end.event, EdgeKind.RESPONSE, cause.process != effect.process)
                )
                response_ns = (cause.end.us - effect.end.us) * 1000
            add(cause, effect, _received(effect, cause), kind, response_ns)
        for producer, consumer, end in self._links():
            add(producer, consumer, end, EdgeKind.MESSAGE, None)
        return edges + answers

    def _links(self) -> list[tuple[_Operation, _Operation, _Moment]]:
        """Return (linked span, consumer, consumer's end) for the span links that become edges.

        Some links produce no edge. For example, the linked span must be unambiguous, and the consumer must have an end.
        """
        linking = [each for each in chain.from_iterable(self._by_key.values()) if each.span.links]
        if not linking:
            return []
        by_short_key: dict[SpanKey, list[_Operation]] = defaultdict(list)
        for (trace, own), operations in self._by_key.items():
            by_short_key[trace[-16:], own] += operations
        # A dictionary removes duplicate links.
        links: dict[tuple[object, ...], tuple[_Operation, _Operation, _Moment]] = {}
        for consumer in linking:
            for trace, own in consumer.span.links:
                found = by_short_key.get((trace[-16:], own), [])
                if len(found) == 1 and consumer.end and own not in (consumer.span.parent, consumer.span.id):
                    key = found[0].start, consumer.span.id, consumer.process, consumer.end.us
                    links.setdefault(key, (found[0], consumer, consumer.end))
        return list(links.values())

    def _causes(self) -> dict[int, tuple[_Operation, EdgeKind]]:
        """Return (cause, edge kind) for each operation whose cause is known. The key is the operation's start event index."""
        causes: dict[int, tuple[_Operation, EdgeKind]] = {}
        for child in chain.from_iterable(self._by_key.values()):
            client = self._only.get((child.span.key, "CLIENT")) if child.span.kind == "SERVER" else None
            if client is not None:
                causes[child.start.event] = client, EdgeKind.REQUEST
            elif parent := self._parent_of(child):
                child_kind = None if child.span.waits else child.span.kind
                causes[child.start.event] = parent, _CALLS.get((parent.span.kind, child_kind), EdgeKind.PARENT)
        for position in on_cycles({position: cause.start.event for position, (cause, _) in causes.items()}):
            del causes[position]
            self._notes[Note.CYCLIC] += 1
        return causes

    def _parent_of(self, child: _Operation) -> _Operation | None:
        """Return the parent operation, or ``None`` if it cannot be determined. Ancestors without a start time are skipped.

        The parent id can match several spans, because the client and the server of a call may share an id. The order of
        preference is then:

        1. The only match in the child's own process. A ``SERVER`` or ``CONSUMER`` child skips this choice.
        2. The only matching client span, because the client starts before the other spans of the call.
        """
        if not child.span.parent:
            return None
        key = self._nearest_started((child.span.trace, child.span.parent))
        if key is None:
            self._notes[Note.ORPHAN] += 1
            return None
        if key == child.span.key:
            self._notes[Note.CYCLIC] += 1
            return None
        here = None if child.span.kind in ("SERVER", "CONSUMER") else self._only.get((key, "in " + child.process))
        parent = here or self._only.get((key, "CLIENT")) or self._only[key, ""]
        self._notes[Note.AMBIGUOUS] += parent is None
        return parent

    def _nearest_started(self, key: SpanKey) -> SpanKey | None:
        """Return ``key`` if that span has a start time, or else the key of its nearest ancestor with a start time, if any."""
        passed = []
        while key in self._parents and key not in self._by_key:
            passed.append(key)
            # Clearing the entry ends the loop if the parents form a cycle.
            self._parents[key], key = ("", ""), self._parents[key]
        # Compress the path, so that a long chain is followed only once.
        self._parents.update(dict.fromkeys(passed, key))
        return key if key in self._by_key else None


def on_cycles(cause_of: dict[int, int]) -> list[int]:
    """Return the event indexes that lie on a cycle. ``cause_of`` maps each index to its only cause."""
    seen: dict[int, int] = {}
    found: list[int] = []
    for start in cause_of:
        path: list[int] = []
        position = start
        while position in cause_of and position not in seen:
            seen[position] = start
            path.append(position)
            position = cause_of[position]
        if seen.get(position) == start:
            found += path[path.index(position) :]
    return found
