"""Summarise OTLP JSON Lines of any size for the report.

The compiled backend counts the edges, which are pairs of cause and effect, without keeping all events in memory.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import pairwise
from operator import add
from typing import Final, NamedTuple

from flocktime._backend import read_edges
from flocktime.replay._formats import joined
from flocktime.replay._formats._otlp_lines import DIVIDED, Lines, Unsuited
from flocktime.replay._formats.span_fields import _SESSION
from flocktime.replay._formats.text import FilePath, OnRead, files_of, name_of
from flocktime.replay._origins import Origin, assign_clocks, process_names
from flocktime.replay._recording import EdgeKind
from flocktime.replay._sessions import Sessions, origin_among
from flocktime.replay._skew.evidence import Evidence, Sampled
from flocktime.replay._skew.messages import Messages
from flocktime.replay._skew.suspects import Diagnosis, Differences, Pair, diagnose_pairs
from flocktime.replay._spans import Note, Span, record_with_counts

_UNITS_US: Final = (0, 1, 1_000, 1_000_000)
#: The edge kinds, indexed by the numbers that the compiled backend uses for them.
KINDS: Final = (EdgeKind.DURATION, EdgeKind.PARENT, EdgeKind.REQUEST, EdgeKind.RESPONSE, EdgeKind.MESSAGE)


@dataclass(slots=True)
class Summary:
    """The statistics of a recording that the report shows.

    Attributes:
        format: the name of its format.
        processes: the names of all processes.
        events, edges, messages: the number of events, of edges, and of edges that are messages (see ``Edge.is_message``).
        judged: number of edges between two events that both have a time.
        largest_us: the size of the largest inversion (an effect with an earlier wall time than its cause), in microseconds.
        inverted: number of effects with an earlier wall time than their cause, by the kind of the edge.
        diagnosis: which process probably has a wrong wall clock.
        notes: remarks about the log, for example about parts that were ignored.
        evidence: the latencies and counters from which clock offsets are estimated. Only the fast path sets this field.
        names: maps the ``Origin`` of each process to its name. Only the fast path sets this field.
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
    names: dict[Origin, str] = field(default_factory=dict)


class _Found(NamedTuple):
    """The result of ``read_edges``. Processes are identified by number instead of by name.

    Attributes:
        common: pairs of indexes that connect related files. Files are related if they contain spans of the same trace, or if a
            consumer in one file links to a trace in the other. Each part of a split trace (see ``divided``) counts as a
            separate trace.
        events: the number of events, except in the unusual traces that the compiled backend passes to Python.
        orphans: the number of spans whose parent was not found, except in the unusual traces.
        moved: the number of spans whose times were changed by an earlier clock correction, except in the unusual traces.
        divided: the number of detected splits. A trace is split into parts if its spans are too far apart in the input.
        tallies: the edge statistics, in the format of ``_Edges._tallies``.
        processes: the counters of each ``Process``.
        samples: the sampled edges, in the format of ``Evidence.edges``.
        messages: the raw bytes for ``Messages.by_pair``, if the caller requested messages.
    """

    common: set[tuple[int, int]]
    events: int
    orphans: int
    moved: int
    divided: int
    tallies: dict[tuple[int, int, int], tuple[int, list[int]]]
    processes: dict[int, list[int]]
    samples: dict[tuple[int, int], dict[Sampled, int]]
    messages: dict[tuple[int, int], bytes]


def summary_of(files: Sequence[FilePath], on_read: OnRead | None = None, messages: Messages | None = None) -> Summary:
    """Summarise OTLP JSON Lines files as one recording. If ``messages`` is given, add the recording's messages to it.

    Raises the same exceptions as ``summarise``.
    """
    return _read(files, on_read, messages)[1]


def summarise(
    paths: Sequence[FilePath], on_read: OnRead | None = None, is_wanted: Callable[[list[FilePath]], bool] = bool
) -> list[tuple[list[str], Summary]]:
    """Group OTLP JSON Lines files of any size into recordings. Return the file names and the summary of each recording.

    The files of a folder form one recording. Files with spans of the same trace also form one recording, unless those spans are
    too far apart in the input.

    If there are several recordings, some may be omitted. A recording is omitted if ``is_wanted`` returns false for its files,
    or if it needs the fallback reader.

    Raises:
        Unsuited: the fast path cannot read the files together, so the caller must use the fallback reader.
        LogError: there are too many processes.
    """
    files: list[FilePath] = []
    together: list[tuple[int, int]] = []
    for path in paths:
        first = len(files)
        files += files_of([path])
        together += pairwise(range(first, len(files)))
    common, summary = _read(files, on_read)
    groups = [[files[number] for number in numbers] for numbers in joined(len(files), [*common, *together])]
    if len(groups) == 1:
        return [(list(map(name_of, files)), summary)]
    found = []
    for group in filter(is_wanted, groups):
        with suppress(Unsuited):
            found.append((list(map(name_of, group)), summary_of(group, on_read)))
    return found


def _read(
    files: Sequence[FilePath], on_read: OnRead | None, messages: Messages | None = None
) -> tuple[set[tuple[int, int]], Summary]:
    """Read the files. Return the pairs of related files (see ``_Found.common``), and the summary.

    The files may be read again if they contain sessions of browsers or phones, because only the whole recording shows which
    sessions count as processes.
    """
    edges = _Edges(files, on_read, messages)
    read = edges.read_files()
    if not (edges.mentions_sessions and edges._possible_devices):
        return edges.summary(read)
    sessions, notes = _SessionCounter(files, edges._possible_devices).count().choose()
    if sessions:
        edges = _Edges(files, None, messages, sessions)
        read = edges.read_files()
    common, summary = edges.summary(read)
    summary.notes += notes
    return common, summary


class _SessionCounter(Lines):
    """Counts the sessions of the processes that may be browsers or phones."""

    def __init__(self, paths: Sequence[FilePath], devices: set[Origin]) -> None:
        super().__init__(paths)
        self.on_trace = lambda _: None
        self._with_sessions = devices
        self._sessions = Sessions()

    def name(self, span: Span) -> Origin:
        self._sessions.add(span)
        return span.origin

    def count(self) -> Sessions:
        read_edges(self, len(self._paths), False)
        return self._sessions


class _Edges(Lines):
    """Counts the edges (pairs of cause and effect) in traces. While reading, it identifies processes by number, not by name."""

    def __init__(
        self,
        paths: Sequence[FilePath],
        on_read: OnRead | None,
        messages: Messages | None,
        sessions: Collection[Origin] = (),
    ) -> None:
        super().__init__(paths, on_read)
        self.mentions_sessions = False
        self._sessions = sessions
        self._with_sessions = {session._replace(session="") for session in sessions}
        self._messages, self._odd_messages = messages, Messages()
        self.on_trace = self._record
        self._events = 0
        self._notes = Counter[str]()
        self._odd = Evidence()  # The evidence from the unusual traces, which the compiled backend passes to Python.
        # The processes in the unusual traces. They are tracked separately, because ``_odd`` lacks a process if none of its spans
        # has a start time.
        self._seen = set[int]()
        # The same, including the processes that have no event with a time. They are not listed, but affect the others' names.
        self._mentioned = set[int]()
        #: The edge statistics. Each key is (cause, effect, index in ``KINDS``), and each value is (smallest wall-time difference,
        #: counts). ``counts[0]`` is the number of edges. ``counts[i + 1]`` is the number of edges that are inverted by more than
        #: ``_UNITS_US[i]``.
        self._tallies: dict[tuple[int, int, int], tuple[int, list[int]]] = {}

    def name(self, span: Span) -> Origin:
        return origin_among(span, self._sessions)

    def read(self) -> bytes:
        piece = super().read()
        # This search misses a ``session.id`` key that is split between two pieces. That is acceptable, because sessions matter
        # only if there are at least two. The key then occurs more than once, and one match is enough.
        self.mentions_sessions = self.mentions_sessions or f'"{_SESSION}"'.encode() in piece
        return piece

    def _record(self, spans: list[Span]) -> None:
        recording, notes = record_with_counts("OTLP", spans, None if self._messages is None else self._odd_messages.add)
        events = recording.events
        self._odd.include(recording.evidence, {})
        self._events += len(events)
        self._seen.update(map(int, recording.processes))
        self._mentioned.update(int(span.service) for span in spans)
        self._notes.update(notes)
        for edge in recording.edges:
            cause, effect = events[edge.cause], events[edge.effect]
            later_us = (effect.wall_us or 0) - (cause.wall_us or 0)
            counts = [1, *(int(later_us < -unit_us) for unit_us in _UNITS_US)]
            self._add((int(cause.process), int(effect.process), KINDS.index(edge.kind)), later_us, counts)

    def read_files(self) -> _Found:
        return _Found(**read_edges(self, len(self._paths), self._messages is not None))

    def summary(self, read: _Found) -> tuple[set[tuple[int, int]], Summary]:
        """Summarise what was read. Return the pairs of related files (see ``_Found.common``), and the summary."""
        if not read.processes and not self._events:
            raise Unsuited  # The fallback reader will report why there are no spans.
        self._notes.update({Note.ORPHAN: read.orphans, Note.MOVED: read.moved, DIVIDED: read.divided})
        for key, tally in read.tallies.items():
            self._add(key, *tally)
        seen = self._seen.union(read.processes)
        mentioned = seen | self._mentioned
        all_names = process_names(origin for origin, number in self.names.items() if number in mentioned)
        names = {origin: name for origin, name in all_names.items() if self.names[origin] in seen}
        named = {self.names[origin]: name for origin, name in names.items()}
        evidence = self._evidence(read, named)
        assign_clocks(evidence, all_names)
        if self._messages is not None:
            self._hand_over(self._messages, read, named)
        found = Summary("OTLP", sorted(names.values()), self._events + read.events, names=names, evidence=evidence)
        self._judge(found, named)
        found.notes = [f"{count} {what}" for what in (*Note, DIVIDED) if (count := self._notes[what])] + self.notes()
        return read.common, found

    def _evidence(self, read: _Found, named: dict[int, str]) -> Evidence:
        evidence = Evidence()
        evidence.include(self._odd, {str(number): name for number, name in named.items()})
        for number, counts in sorted(read.processes.items()):
            evidence.count(named[number], "", counts)
        for (cause, effect), sample in sorted(read.samples.items()):
            evidence.add_edges(named[cause], named[effect], sample)
        return evidence

    def _hand_over(self, messages: Messages, read: _Found, named: dict[int, str]) -> None:
        for (cause, effect), numbers in self._odd_messages.by_pair.items():
            messages.by_pair[named[int(cause)], named[int(effect)]] += numbers
        for pair in sorted(read.messages):
            messages.by_pair[named[pair[0]], named[pair[1]]].frombytes(read.messages.pop(pair))

    def _judge(self, found: Summary, named: dict[int, str]) -> None:
        """Fill in the edge counts, the inversion statistics and the diagnosis of ``found``."""
        evidence = found.evidence
        differences: dict[Pair, Differences] = {}
        for (cause, effect, kind), (smallest_us, (count, earlier, *beyond)) in sorted(self._tallies.items()):
            pair = Pair(named[cause], named[effect])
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
        found.judged = found.edges  # In a trace, both events of every edge have a time.
        found.diagnosis = diagnose_pairs(differences, found.processes, evidence)

    def _add(self, key: tuple[int, int, int], smallest_us: int, counts: Sequence[int]) -> None:
        known_us, known = self._tallies.get(key, (smallest_us, [0] * len(counts)))
        self._tallies[key] = min(known_us, smallest_us), [*map(add, known, counts)]
