"""Read traces of any size, if they are OTLP lines, as the file exporter of the OpenTelemetry collector writes them.

The compiled core reads these lines. It knows only ordinary ones, and calls the methods of ``Lines`` about all else, so there is
one set of rules.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import pairwise
from operator import add
from pathlib import Path
from typing import Any, ClassVar, Final, TypeAlias

from flocktime._backend import read_edges, read_traces
from flocktime.replay.evidence import Evidence, Sampled
from flocktime.replay.formats import joined
from flocktime.replay.formats.json_documents import documents
from flocktime.replay.formats.json_spans import Documents
from flocktime.replay.formats.span_fields import NUMBERED_KINDS, TRAITS, SpanReader, without_unused_tags
from flocktime.replay.formats.text import OnRead, Text, contents
from flocktime.replay.offsets import NEAR, Offsets
from flocktime.replay.recording import EdgeKind, Limits, LogError
from flocktime.replay.spans import Note, Span, clock_at, process_names, record
from flocktime.replay.suspects import Diagnosis, Differences, diagnose_pairs

__all__ = ["Lines", "Summary", "Unsuited", "settle", "summarise", "summary_of"]

#: Bytes that are read at once.
PIECE: Final = 1 << 19
#: A longer line is no request of a collector.
MAX_LINE: Final = 64 << 20
#: Files with odd lines are read in the usual way if they are not larger. That has a limit of events, which these do not reach.
SMALL: Final = 16 << 20
#: A file that begins with more lines without spans is something else.
LEADING: Final = 1_000

_UNITS_US: Final = (0, 1, 1_000, 1_000_000)
#: The kinds of edges by their numbers.
KINDS: Final = (EdgeKind.DURATION, EdgeKind.PARENT, EdgeKind.REQUEST, EdgeKind.RESPONSE, EdgeKind.MESSAGE)
#: A remark, with a number before it.
DIVIDED: Final = "trace(s) extend over too much of the log, and were judged in parts"

#: A span that has only what is added to it.
_SPAN: Final = {"traceId": "1", "spanId": "1", "startTimeUnixNano": 1000}

#: Trace id, id, parent, start, end, name, events, process, the service that it calls, kind, whether it was answered, and moved.
Row: TypeAlias = tuple[tuple[int, int], int, int, int, int, Any, Any, int, int, int, bool, bool]


class Unsuited(Exception):
    """The files are read in the usual way: they have other formats, are small and not ordinary, or cannot be read."""


class Lines:
    """What the compiled core needs while it reads files.

    Attributes:
        attributes: the names of attributes that belong to the traits of a span.
        attributes_of_clients: those that belong only to the traits of a client.
        names: the numbers of processes, or of services.
        on_trace: gets the traces that are not ordinary ones. Numbers are in place of the service and of the called one.

    Args:
        paths: the files.
        on_read: called with the number of bytes of each piece that was read.
        names: processes that have numbers already, from 1.
    """

    attributes: ClassVar[Sequence[str]] = TRAITS
    attributes_of_clients: ClassVar[Sequence[str]] = ()
    on_trace: Callable[[list[Span]], object]

    def __init__(self, paths: Sequence[Path], on_read: OnRead | None = None, names: Iterable[Hashable] = ()) -> None:
        self.names: dict[Any, int] = {name: number for number, name in enumerate(("", *names))}
        self._paths = paths
        self._is_small = sum(path.stat().st_size for path in paths) <= SMALL
        self._on_read = on_read
        self._pieces: Iterator[bytes] | None = None
        self._line = 0  # bytes since its start
        self._leading = 0  # odd lines at the beginning of the file
        self._files: list[tuple[Text, Documents]] = []  # the readers of odd lines, for each file that was begun

    def name(self, span: Span) -> Hashable:
        """What has a number: the process of a span, or its service."""
        return span.service, span.address

    def read(self) -> bytes:
        """The next piece of a file; empty at its end."""
        if self._pieces is None:
            file = self._paths[len(self._files)]
            text = Text((), Limits())
            text.file = str(file)
            self._files.append((text, Documents(text.file)))
            self._pieces, self._line, self._leading = contents(file, PIECE, self._on_read), 0, 0
        try:
            piece = next(self._pieces, b"")
        except LogError:
            raise Unsuited from None
        end = piece.rfind(b"\n")
        self._line = self._line + len(piece) if end < 0 else len(piece) - end
        if self._line > MAX_LINE:
            raise Unsuited
        self._pieces = self._pieces if piece else None
        return piece

    def process(self, resource: str) -> int | None:
        """The number of the process that a resource describes; ``None`` if that is odd."""
        reader = SpanReader()
        with suppress(ValueError):  # a number may have too many digits
            value = json.loads(resource)
            span = reader.span(_SPAN, 1, value) if isinstance(value, dict) else None
            return None if span is None or reader.odd.count else self._number(self.name(span))
        return None

    def traits(self, traits: str) -> tuple[int, int, bool] | None:
        """The kind of a span, the number of the service that it calls, and whether that has answered."""
        kind, code, *attributes = traits.split("\0")
        tags = dict(zip(attributes[::2], attributes[1::2], strict=True))
        reader = SpanReader()
        span = reader.span(_SPAN | {"kind": int(kind), "status": {"code": int(code)}, "attributes": tags}, 1, {})
        if reader.odd.count or span.moved_us:
            return None
        return NUMBERED_KINDS.index(span.kind), self._called(span), span.answered

    def spans(self, number: int, line: bytes) -> list[Row]:
        """The spans of an odd line."""
        if self._is_small:
            raise Unsuited
        text, found = self._files[-1]
        readable = text.readable(line.decode(errors="surrogateescape").rstrip("\n"), number)
        spans: list[Span] = []
        for _, document, *_ in documents(iter((readable,)), without_unused_tags):
            if isinstance(document, LogError):
                document.line = number
            spans += found.read(document, number)
        if number == self._leading + 1:
            self._leading = number
            if {*found.formats} != {"OTLP"} and (spans or number > LEADING):
                raise Unsuited
        return [self._row(span) for span in spans]

    def trace(self, rows: Sequence[Row]) -> None:
        """Add a trace that is not an ordinary one."""
        self.on_trace([_span(row) for row in rows])

    def notes(self) -> list[str]:
        """Remarks on what was ignored."""
        return [note for text, found in self._files for note in text.notes() + found.notes()]

    def _row(self, span: Span) -> Row:
        start_us, end_us = (-1 if us is None else us for us in (span.start_us, span.end_us))
        return (
            divmod(int(span.trace, 16), 1 << 64), int(span.id, 16), int(span.parent or "0", 16), start_us, end_us,
            span.name, span.annotations, self._number(self.name(span)), self._called(span),
            NUMBERED_KINDS.index(span.kind), span.answered, span.moved_us != 0,
        )  # fmt: skip

    def _called(self, span: Span) -> int:
        return self._number(span.called) if self.attributes_of_clients else 0

    def _number(self, name: Hashable) -> int:
        return self.names.setdefault(name, len(self.names))


def _span(row: Row) -> Span:
    """The span of a row. The hash of its name and events takes their place, so that repetitions are recognised."""
    (high, low), span_id, parent, start_us, end_us, content, events, process, called, kind, answered, is_moved = row
    return Span(
        line=1,
        trace=f"{high:016x}{low:016x}" if high else f"{low:016x}",
        id=f"{span_id:016x}",
        parent=f"{parent:016x}" if parent else "",
        kind=NUMBERED_KINDS[kind],
        name=str(content),
        start_us=None if start_us < 0 else start_us,
        end_us=None if end_us < 0 else end_us,
        annotations=((0, ""),) * events,
        answered=answered,
        service=str(process),
        called=str(called),
        moved_us=int(is_moved),
    )


@dataclass(slots=True)
class Summary:
    """What a report says of a recording.

    Attributes:
        format: the name of its format.
        processes: the names of all processes.
        events, edges, messages: their numbers.
        judged: number of edges between two events that both have a time.
        largest_us: the largest time by which an effect has an earlier wall time than its cause, in microseconds.
        inverted: number of effects with an earlier wall time than their cause, by the kind of the edge.
        diagnosis: which process probably has a wrong wall clock.
        notes: remarks on parts of the log that were ignored.
        evidence: what the spans say about their clocks.
        names: the process of each service and address.
    """

    format: str
    processes: list[str]
    events: int
    edges: int = 0
    messages: int = 0
    judged: int = 0
    largest_us: int = 0
    inverted: Counter[str] = field(default_factory=Counter)
    diagnosis: Diagnosis = field(default_factory=lambda: Diagnosis(has_times=True))
    notes: list[str] = field(default_factory=list)
    evidence: Evidence = field(default_factory=Evidence)
    names: dict[tuple[str, str], str] = field(default_factory=dict)


def summary_of(paths: Sequence[Path], on_read: OnRead | None = None) -> Summary:
    """Summarise files of OTLP lines that are one recording. Errors are those of ``summarise``."""
    return _Edges(paths, on_read).summary()[1]


def summarise(paths: Sequence[Path], on_read: OnRead | None = None) -> list[tuple[list[str], Summary]]:
    """Summarise each recording in files of OTLP lines, however large they are.

    Files with spans of the same trace are one recording.

    Raises:
        Unsuited: the files must be read in the usual way.
        LogError: there are too many processes.
        OSError: a file cannot be read.
    """
    common, summary = _Edges(paths, on_read).summary()
    groups = joined(len(paths), common)
    if len(groups) > 1:
        return [found for group in groups for found in summarise([paths[file] for file in group], on_read)]
    return [([str(path) for path in paths], summary)]


def settle(paths: Sequence[Path], names: Mapping[tuple[str, str], str], offsets: Offsets) -> None:
    """Let the traces of a recording decide near the moments at which clocks were set: see ``Offsets.settle``.

    Args:
        paths: the files that were summarised.
        names: the process of each service and address, as in the summary.
        offsets: what was found of these files.
    """
    processes = ["", *names.values()]

    def on_call(trace: str, cause: str, effect: str, edge: Sampled) -> None:
        offsets.settle(trace[-16:], processes[int(cause)], processes[int(effect)], edge)

    lines = Lines(paths, names=names)
    lines.on_trace = lambda spans: record("", spans, on_call)
    near = {
        number: [
            (min(piece.until_ns, after.since_ns) - NEAR, max(piece.until_ns, after.since_ns) + NEAR)
            for piece, after in pairwise(offsets.moves.get(process, ()))
        ]
        for number, process in enumerate(processes)
    }
    read_traces(lines, len(paths), {number: times for number, times in near.items() if times})


class _Edges(Lines):
    """Counts the edges between processes, whose numbers are in place of their names."""

    def __init__(self, paths: Sequence[Path], on_read: OnRead | None = None) -> None:
        super().__init__(paths, on_read)
        self.on_trace = self._record
        self._events = 0
        self._notes = Counter[str]()
        self._odd = Evidence()  # of the traces that are not ordinary ones
        self._seen = set[int]()  # their processes, whose spans may have no start
        #: By cause, effect, and the position in ``KINDS``: the smallest difference of wall times, the number of edges, and of
        #: those whose effect is earlier by more than each of ``_UNITS_US``.
        self._tallies: dict[tuple[int, int, int], tuple[int, list[int]]] = {}

    def _record(self, spans: list[Span]) -> None:
        recording = record("OTLP", spans)
        events = recording.events
        self._odd.include(recording.evidence, {})
        self._events += len(events)
        self._seen.update(map(int, recording.processes))
        for note in recording.notes:
            count, what = note.split(" ", 1)
            self._notes[what] += int(count)
        for edge in recording.edges:
            cause, effect = events[edge.cause], events[edge.effect]
            later_us = (effect.wall_us or 0) - (cause.wall_us or 0)
            counts = [1, *(int(later_us < -unit_us) for unit_us in _UNITS_US)]
            self._add((int(cause.process), int(effect.process), KINDS.index(edge.kind)), later_us, counts)

    def summary(self) -> tuple[set[tuple[int, int]], Summary]:
        """Read all files. Returns the pairs of files that have a trace in common, too."""
        common, (events, orphans, moved, divided), tallies, processes, samples = read_edges(self, len(self._paths))
        if not processes and not self._events:
            raise Unsuited  # the usual reader says why there are no spans
        self._notes.update({Note.ORPHAN: orphans, Note.MOVED: moved, DIVIDED: divided})
        for key, tally in tallies.items():
            self._add(key, *tally)
        names = process_names(key for key, number in self.names.items() if number in self._seen.union(processes))
        named = {self.names[key]: name for key, name in names.items()}
        evidence = Evidence()
        evidence.include(self._odd, {str(number): name for number, name in named.items()})
        for number, counts in sorted(processes.items()):
            evidence.count(named[number], "", counts)
        for (cause, effect), sample in sorted(samples.items()):
            evidence.add_edges(named[cause], named[effect], sample)
        for (_, address), name in names.items():
            if name in evidence.processes:
                evidence.processes[name].clock = clock_at(address)
        found = Summary("OTLP", sorted(names.values()), self._events + events, names=names, evidence=evidence)
        differences: dict[tuple[str, str], Differences] = {}
        for (cause, effect, kind), (smallest_us, (count, earlier, *beyond)) in sorted(self._tallies.items()):
            pair = named[cause], named[effect]
            known = differences.setdefault(pair, Differences(smallest_us))
            unit_ns = max(evidence.processes[process].resolution_ns for process in pair)
            inverted = earlier if cause == effect else beyond[_UNITS_US.index(max(1, unit_ns // 1000)) - 1]
            known.smallest_us = min(known.smallest_us, smallest_us)
            known.edges += count
            known.inverted += inverted
            known.below += earlier - inverted
            known.responses += inverted if KINDS[kind] is EdgeKind.RESPONSE else 0
            found.edges += count
            found.messages += count if cause != effect else 0
            found.largest_us = max(found.largest_us, -smallest_us)
            found.inverted[KINDS[kind].value] += earlier
        found.judged = found.edges  # all spans of these traces have times
        found.diagnosis = diagnose_pairs(differences, found.processes, evidence)
        found.notes = [f"{count} {what}" for what in (*Note, DIVIDED) if (count := self._notes[what])] + self.notes()
        return common, found

    def _add(self, key: tuple[int, int, int], smallest_us: int, counts: Sequence[int]) -> None:
        known_us, known = self._tallies.get(key, (smallest_us, [0] * len(counts)))
        self._tallies[key] = min(known_us, smallest_us), [*map(add, known, counts)]
