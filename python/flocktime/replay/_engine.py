"""Replay the events of a recording in causal order. Each process gets a clock, and each message carries a timestamp."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from heapq import heappop, heappush
from typing import Protocol

from flocktime._backend import Clock, ManualSource, Timestamp
from flocktime._common.quoting import quoted
from flocktime.replay._judgement import Verdict, judge_timestamps, judge_wall_times
from flocktime.replay._recording import Event, LogError, Recording
from flocktime.replay._skew.suspects import Diagnosis, diagnose
from flocktime.replay._spans import on_cycles


class ReplayClock(Protocol):
    """The methods of a clock that a replay calls."""

    def now(self) -> Timestamp: ...

    def update_many(self, timestamps: list[Timestamp], /) -> Timestamp: ...


#: Creates the clock of a process from its node id and its time source.
ClockFactory = Callable[[int, ManualSource], ReplayClock]


def unlimited_clock(node: int, source: ManualSource) -> ReplayClock:
    """A clock without a drift limit: it accepts every timestamp, however wrong the clocks of the log were."""
    return Clock(node=node, source=source, max_drift=None)


@dataclass(slots=True, repr=False)
class ReplayResult:
    """The result of ``replay``: a timestamp for each event, the inversions, and a diagnosis of the clocks.

    Attributes:
        recording: The events and the causal edges between them.
        timestamps: The timestamp of each event, in the order of ``recording.events``.
        by_wall_clock: The inversions when events are sorted by wall-clock time, or by line if the log has no times.
        by_timestamp: The inversions when events are sorted by timestamp.
        repeated: The number of duplicate timestamps.
        strayed: The number of timestamps that are earlier than the wall clock of their process, or later than every wall
            clock in their causal past.
        diagnosis: Which processes probably have a wrong wall clock.
    """

    recording: Recording
    timestamps: list[Timestamp]
    by_wall_clock: Verdict
    by_timestamp: Verdict
    repeated: int
    strayed: int
    diagnosis: Diagnosis

    def __repr__(self) -> str:
        inverted, judged = len(self.by_wall_clock.inverted), self.by_wall_clock.judged
        return f"<ReplayResult: {inverted} of {judged} effects before their causes by wall clock; {self.diagnosis}>"

    @property
    def contradictions(self) -> int:
        """The number of violations of flocktime's guarantees. Any value other than 0 indicates a bug in flocktime."""
        return len(self.by_timestamp.inverted) + self.repeated + self.strayed

    def ordered(self) -> list[tuple[Timestamp, Event]]:
        """Return all ``(timestamp, event)`` pairs in causal order."""
        return sorted(zip(self.timestamps, self.recording.events, strict=True), key=lambda pair: pair[0])

    def inversions(self) -> list[tuple[Event, Event]]:
        """Return the ``(cause, effect)`` pairs that the recorded wall-clock times put in the wrong order."""
        events = self.recording.events
        return [(events[edge.cause], events[edge.effect]) for edge in self.by_wall_clock.inverted]


def replay(recording: Recording, *, number: int = 1, make_clock: ClockFactory = unlimited_clock) -> ReplayResult:
    """Assign a timestamp to every event, then check both wall-clock times and timestamps against the causal edges.

    Each process gets a clock without a drift limit, whose source returns the recorded times. An event that receives messages
    merges the timestamps of their senders. The same input always produces the same timestamps.

    Args:
        recording: The result of ``read_log``.
        number: A number from 1 upwards that becomes part of the node ids. If you merge the events of several recordings,
            give each recording a different number.
        make_clock: Creates the clock of a process from a node id and a time source. Tests use it to inject broken clocks.

    Returns:
        A ``ReplayResult`` with the timestamps, the inversions and a diagnosis of the clocks.

    Raises:
        LogError: The causal edges contain a cycle.

    >>> from flocktime.replay import read_log
    >>> result = replay(read_log(['shop {"shop":1}', "12:00:00.100 asks", 'stock {"stock":1, "shop":1}', "12:00:00.040 looks"]))
    >>> len(result.by_wall_clock.inverted), result.contradictions
    (1, 0)
    >>> [event.process for timestamp, event in result.ordered()]
    ['shop', 'stock']
    >>> result.diagnosis.is_either  # with only two clocks, either may be wrong
    True
    """
    readings = _readings(recording)
    timestamps, strayed = _timestamps(recording, readings, number, make_clock)
    wall_us = [event.wall_us for event in recording.events] if recording.has_times else readings
    return ReplayResult(
        recording=recording,
        timestamps=timestamps,
        by_wall_clock=judge_wall_times(recording.edges, wall_us),
        by_timestamp=judge_timestamps(recording.edges, timestamps),
        repeated=len(timestamps) - len(set(timestamps)),
        strayed=strayed,
        diagnosis=diagnose(recording),
    )


def _timestamps(
    recording: Recording, readings: Sequence[int], number: int, make_clock: ClockFactory
) -> tuple[list[Timestamp], int]:
    """Return the timestamp of each event, and the number of timestamps whose physical time is out of bounds.

    The lower bound is the clock reading of the event's process. The upper bound is the highest reading at the event or in its
    causal past, plus an allowance for overflows of the logical counter. These bounds are checked because causal order alone is a
    weak test: a plain counter that ignores the time would pass it.
    """
    sources = {process: ManualSource() for process in recording.processes}
    clocks = {
        process: make_clock(number << 32 | position, source)
        for position, (process, source) in enumerate(sources.items(), 1)
    }
    senders: dict[int, list[int]] = defaultdict(list)
    for edge in recording.edges:
        if edge.is_message:
            senders[edge.effect].append(edge.cause)
    timestamps: dict[int, Timestamp] = {}
    carries = len(recording.events) // (Timestamp.MAX.logical + 1)
    latest = dict.fromkeys(sources, 0)  # The highest clock reading that each process has made or heard of so far.
    past: dict[int, int] = {}  # For each event, the value of ``latest`` for its process just after the event.
    strayed = 0
    for position in causal_order(recording, readings):
        process, reading = recording.events[position].process, readings[position]
        sources[process].set(reading)
        received = [timestamps[sender] for sender in senders.get(position, ())]
        timestamp = clocks[process].update_many(received) if received else clocks[process].now()
        heard = (past[sender] for sender in senders.get(position, ()))
        timestamps[position] = timestamp
        past[position] = latest[process] = max(reading, latest[process], *heard)
        strayed += not reading <= timestamp.physical_us <= past[position] + carries
    return [timestamps[position] for position in range(len(recording.events))], strayed


def _readings(recording: Recording) -> list[int]:
    """Return the reading of the process's clock at each event.

    The reading is the recorded wall time. An event without a wall time repeats the previous reading of its process. Events
    before a process's first wall time use that first time. If a process has no wall times, its readings are 0.

    If the whole log has no wall times, the readings are 1, 2, 3 and so on, in the order of the events.
    """
    if not recording.has_times:
        return list(range(1, len(recording.events) + 1))
    readings = [0] * len(recording.events)
    for positions in _by_process(recording.events).values():
        times = (recording.events[position].wall_us for position in positions)
        last = next((time for time in times if time is not None), 0)
        for position in positions:
            time = recording.events[position].wall_us
            last = last if time is None else time
            readings[position] = last
    return readings


def _by_process(events: Sequence[Event]) -> dict[str, list[int]]:
    """The positions of the events of each process, in the order in which they happened there."""
    queues: dict[str, list[int]] = defaultdict(list)
    for position in sorted(range(len(events)), key=lambda position: events[position].order):
        queues[events[position].process].append(position)
    return queues


def causal_order(recording: Recording, readings: Sequence[int]) -> list[int]:
    """Return the indexes of all events in topological order, so that each cause precedes its effects.

    The events of each process normally keep their own order. But the edges take priority: a trace may show that an event
    happened first although its process gave it a later time. Such a conflict can also reorder the events of other processes.

    Any remaining ties are broken by clock reading, then by index.

    Raises:
        LogError: the causal edges contain a cycle.
    """
    events = recording.events
    effects: list[list[int]] = [[] for _ in events]
    causes_left = [0] * len(events)
    for edge in recording.edges:
        effects[edge.cause].append(edge.effect)
        causes_left[edge.effect] += 1
    # The events of each process in reverse order. Finished events are popped from the end, so the last item is the next event.
    queues = {process: positions[::-1] for process, positions in _by_process(events).items()}
    ready: list[tuple[bool, int, int]] = []

    def add(position: int) -> None:
        """Add an event to the ``ready`` heap. Events that are next in their own process take priority over all other events."""
        heappush(ready, (queues[events[position].process][-1] != position, readings[position], position))

    for position, left in enumerate(causes_left):
        if not left:
            add(position)
    done = [False] * len(events)
    order: list[int] = []
    while ready:
        *_, position = heappop(ready)
        if done[position]:
            continue
        done[position] = True
        order.append(position)
        queue = queues[events[position].process]
        while queue and done[queue[-1]]:
            queue.pop()
        for effect in effects[position]:
            causes_left[effect] -= 1
            if not causes_left[effect]:
                add(effect)
        if queue and not causes_left[queue[-1]]:
            add(queue[-1])
    if len(order) < len(events):
        left_causes = {edge.effect: edge.cause for edge in recording.edges if not done[edge.cause]}
        event = events[on_cycles(dict(sorted(left_causes.items())))[0]]
        what = f"an event of {quoted(event.process)} ({quoted(event.label)})"
        raise LogError(f"the causal order is a cycle: {what} happened before itself", event.line)
    return order
