"""What the report says of OTLP lines of any size. The compiled core counts their edges, and keeps no events."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from operator import add
from pathlib import Path
from typing import Final

from flocktime._backend import read_edges, read_traces
from flocktime.replay._skew.evidence import Evidence, Sampled
from flocktime.replay._skew.offsets import NEAR_STEP_NS, Offsets
from flocktime.replay._skew.suspects import Diagnosis, Differences, Pair, diagnose_pairs
from flocktime.replay.formats import joined
from flocktime.replay.formats._otlp_lines import DIVIDED, Lines, Unsuited
from flocktime.replay.formats.text import OnRead
from flocktime.replay.recording import EdgeKind
from flocktime.replay.spans import Note, Span, clock_at, process_names, record

_UNITS_US: Final = (0, 1, 1_000, 1_000_000)
#: The kinds of edges by their numbers.
KINDS: Final = (EdgeKind.DURATION, EdgeKind.PARENT, EdgeKind.REQUEST, EdgeKind.RESPONSE, EdgeKind.MESSAGE)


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
            (min(segment.until_ns, after.since_ns) - NEAR_STEP_NS, max(segment.until_ns, after.since_ns) + NEAR_STEP_NS)
            for segment, after in pairwise(offsets.moves.get(process, ()))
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
        found.judged = found.edges  # all spans of these traces have times
        found.diagnosis = diagnose_pairs(differences, found.processes, evidence)
        found.notes = [f"{count} {what}" for what in (*Note, DIVIDED) if (count := self._notes[what])] + self.notes()
        return common, found

    def _add(self, key: tuple[int, int, int], smallest_us: int, counts: Sequence[int]) -> None:
        known_us, known = self._tallies.get(key, (smallest_us, [0] * len(counts)))
        self._tallies[key] = min(known_us, smallest_us), [*map(add, known, counts)]
