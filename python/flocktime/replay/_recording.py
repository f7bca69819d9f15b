"""The data model for all log formats: the events of a log, and the causal edges that the log implies."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum
from typing import Final

from flocktime.replay._skew.evidence import Evidence

#: The maximum number of processes in a recording. With more processes, vector clocks would be slow to compare. A log that exceeds
#: the limit may also have been misread, with the wrong field taken as the host name.
MAX_PROCESSES: Final = 4096


class LogError(ValueError):
    """A trace file or log is unreadable, malformed or larger than a limit.

    Attributes:
        reason: What is wrong.
        line: The line number, starting at 1, or ``None`` if the error does not concern a single line.
        file: The path of the file. Empty if the log was not read from a path.
    """

    __module__ = "flocktime.replay"

    def __init__(self, reason: str, line: int | None = None, file: str = "") -> None:
        super().__init__(reason, line, file)
        self.reason = reason
        self.line = line
        self.file = file

    def __str__(self) -> str:
        if not self.file:
            return self.reason if self.line is None else f"line {self.line}: {self.reason}"
        return f"{self.file}: {self.reason}" if self.line is None else f"{self.file}:{self.line}: {self.reason}"


@dataclass(frozen=True, slots=True)
class Limits:
    """Size limits for reading traces and logs. Input that exceeds a limit is rejected with ``LogError``.

    Attributes:
        max_mib: The maximum size of each file, in MiB.
        max_events: The maximum number of events. A span has two events: its start and its end.
        max_clock_entries: The maximum total number of entries in the vector clocks of one file.
    """

    max_mib: int = 64
    max_events: int = 200_000
    max_clock_entries: int = 4_000_000


@dataclass(frozen=True, slots=True)
class Event:
    """One event of a recording, such as a log entry or the start of a span.

    Attributes:
        process: The name of the process in which the event happened.
        label: The log message, or the name of the span and what happened.
        wall_us: The recorded wall-clock time in microseconds since 1970, or ``None`` if no time was recorded.
        line: The line number in the file, starting at 1.
        order: The sort key of the event within its process. Ties are broken by line order.
        file: The path of the file. Empty if the log was not read from a path.
    """

    process: str
    label: str
    wall_us: int | None
    line: int
    order: int
    file: str = field(default="", compare=False)


class EdgeKind(Enum):
    """The reason why a cause is known to have happened before its effect. The value is the name in reports."""

    NEXT = "next in process"
    CLOCK = "clock entry"
    REQUEST = "request"
    RESPONSE = "response"
    PARENT = "parent span"
    MESSAGE = "message"
    DURATION = "duration"


@dataclass(frozen=True, slots=True)
class Edge:
    """A happened-before relation between two events.

    Attributes:
        cause: The index of the earlier event in ``Recording.events``.
        effect: The index of the later event.
        kind: Why the order is known.
        is_message: Whether ``replay`` sends a timestamp along this edge. The other edges follow from the messages and from
            the order within each process. ``replay`` checks both sorts of edge.
    """

    cause: int
    effect: int
    kind: EdgeKind
    is_message: bool = False


@dataclass(slots=True, repr=False)
class Recording:
    """Validated trace data from one run of a system: events and the causal edges between them. ``read_log`` returns it.

    Attributes:
        format: The name of the input format.
        events: The events, in input order.
        edges: The happened-before relations that the input implies.
        resolutions_us: The clock resolution of each process in microseconds, such as 1,000 for whole milliseconds.
            Smaller differences between two clocks are not evidence of clock skew.
        notes: Messages about parts of the input that were ignored.
        evidence: The latencies measured between processes, from which clock offsets are estimated.
    """

    format: str
    events: list[Event]
    edges: list[Edge]
    resolutions_us: dict[str, int] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)
    evidence: Evidence = field(default_factory=Evidence)

    def __repr__(self) -> str:
        return f"<Recording of {len(self.events)} events in {len(self.processes)} processes ({self.format})>"

    @property
    def has_times(self) -> bool:
        """Whether any event has a wall-clock time."""
        return any(event.wall_us is not None for event in self.events)

    @property
    def processes(self) -> list[str]:
        """The names of all processes, in order of first appearance."""
        return list(dict.fromkeys(event.process for event in self.events))


@dataclass(frozen=True, slots=True)
class Contents[Found]:
    """What a reader found in one file.

    Attributes:
        file: the path of the file; empty if the log was not read from a path.
        format: the name of its format.
        found: its spans, or its events with vector clocks.
        events: the number of events.
        notes: remarks on parts that were ignored.
    """

    file: str
    format: str
    found: list[Found]
    events: int
    notes: list[str]


class Ignored:
    """Counts one kind of tolerated defect in a log, such as invalid lines, and keeps the first error for the report."""

    def __init__(self, what: str) -> None:
        self._what = what
        self.count = 0
        self.first: LogError | None = None

    def add(self, reason: str, line: int, file: str = "") -> None:
        self.count += 1
        self.first = self.first or LogError(reason, line, file)

    def notes(self) -> list[str]:
        """Return a note with the number of defects and the first error, or an empty list if there were no defects."""
        return [f"{self.count} {self._what}, first at {self.first}"] if self.first else []
