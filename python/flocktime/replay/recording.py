"""The form into which every log is read: events, and the causal edges between them that the log implies."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum
from typing import Final, Generic, TypeVar

from flocktime._backend import Timestamp
from flocktime.replay._skew.evidence import Evidence

__all__ = ["Contents", "Edge", "EdgeKind", "Event", "Ignored", "Limits", "LogError", "Recording", "printable", "quoted"]

Found = TypeVar("Found")

#: The latest wall time that a log may contain, in microseconds. Clocks refuse timestamps of the last representable day.
#: A replay needs one more second: events that share a microsecond carry into the time, by 1 us for each 4,096 events.
LAST_US: Final = Timestamp.MAX.physical_us - 86_400_000_000 - 1_000_000

#: A log with more processes usually has its host column misread, and its vector clocks would be slow to compare.
MAX_PROCESSES: Final = 4096

#: Text that an error message quotes from a log is cut to this many characters.
MAX_QUOTED: Final = 60


class LogError(ValueError):
    """A log cannot be judged: it is unreadable, malformed or larger than a limit.

    Attributes:
        reason: what is wrong.
        line: the line of the log, from 1; ``None`` if no single line is at fault.
        file: the file of that line; empty if the log was not read from a path.
    """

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
    """The largest log that is read.

    Attributes:
        max_mib: size of the file, in MiB.
        max_events: number of events.
        max_clock_entries: number of entries in all vector clocks together.
    """

    max_mib: int = 64
    max_events: int = 200_000
    max_clock_entries: int = 4_000_000


@dataclass(frozen=True, slots=True)
class Event:
    """One event of a log.

    Attributes:
        process: the process in which it happened.
        label: its description.
        wall_us: its recorded wall time, in microseconds since 1970; ``None`` if the log has none.
        line: its line in the log, from 1.
        order: its place among the events of its process. Events with equal places keep the order of their lines.
        file: the file of that line; empty if the log was not read from a path.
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
    """``cause`` happened before ``effect``. Both are positions in the list of events.

    ``is_message`` marks the edges on which a replay sends a timestamp. All other edges follow from the messages and the
    order within each process; they are judged, too.
    """

    cause: int
    effect: int
    kind: EdgeKind
    is_message: bool = False


@dataclass(slots=True, repr=False)
class Recording:
    """A log that was read and checked.

    Attributes:
        format: the name of its format.
        events: its events, in the order of the log.
        edges: which event happened before which, as far as the log implies it.
        resolutions_us: the unit in which the clock of each process is recorded, such as 1,000 for whole milliseconds.
            Smaller differences between two clocks say nothing.
        notes: remarks on parts of the log that were ignored.
        evidence: what its spans say about their clocks.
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
        """Whether any event has a wall time."""
        return any(event.wall_us is not None for event in self.events)

    @property
    def processes(self) -> list[str]:
        """All processes, in the order of their first events."""
        return list(dict.fromkeys(event.process for event in self.events))


@dataclass(frozen=True, slots=True)
class Contents(Generic[Found]):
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
    """Counts the parts of a log that cannot be used. One odd line must not refuse a whole log."""

    def __init__(self, what: str) -> None:
        self._what = what
        self.count = 0
        self.first: LogError | None = None

    def add(self, reason: str, line: int, file: str = "") -> None:
        self.count += 1
        self.first = self.first or LogError(reason, line, file)

    def notes(self) -> list[str]:
        """The number of these parts with the first reason, or nothing."""
        return [f"{self.count} {self._what}, first at {self.first}"] if self.first else []


def quoted(text: str) -> str:
    """Text of a log for an error message: printable, on one line, and short."""
    cut = text if len(text) <= MAX_QUOTED else text[: MAX_QUOTED - 3] + "..."
    return f"'{printable(cut)}'"


def printable(text: str) -> str:
    """The text with control characters and unpaired surrogates escaped."""
    if text.isprintable():
        return text
    return "".join(char if char.isprintable() else char.encode("unicode_escape").decode() for char in text)
