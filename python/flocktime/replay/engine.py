"""Replay a recording: one clock for each process, messages that carry timestamps, and events in a causal order."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from heapq import heappop, heappush
from typing import Protocol

from flocktime._backend import Clock, ManualSource, Timestamp
from flocktime.replay._skew.suspects import Diagnosis, diagnose
from flocktime.replay.judgement import Verdict, judge_timestamps, judge_wall_times
from flocktime.replay.recording import Event, LogError, Recording, quoted
from flocktime.replay.spans import on_cycles

__all__ = ["ClockFactory", "ReplayClock", "ReplayResult", "causal_order", "replay", "unlimited_clock"]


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
    """A recording whose events have timestamps, and the verdicts on its wall times and on these timestamps.

    Attributes:
        recording: the events and the causal edges between them.
        timestamps: the timestamp of each event, in the order of ``recording.events``.
        by_wall_clock: the verdict on the recorded wall times, or on the order of lines if the log has no times.
        by_timestamp: the verdict on the timestamps.
        repeated: number of timestamps that another event already has.
        strayed: number of timestamps that are earlier than the clock of their process, or later than every clock in
            their causal past.
        diagnosis: which process probably has a wrong wall clock.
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
        """Number of timestamps that break a guarantee of flocktime. It is 0, or flocktime has a defect."""
        return len(self.by_timestamp.inverted) + self.repeated + self.strayed

    def ordered(self) -> list[tuple[Timestamp, Event]]:
        """All events with their timestamps, in causal order."""
        return sorted(zip(self.timestamps, self.recording.events, strict=True), key=lambda pair: pair[0])

    def inversions(self) -> list[tuple[Event, Event]]:
        """Every cause and effect that the log's own times put in the wrong order."""
        events = self.recording.events
        return [(events[edge.cause], events[edge.effect]) for edge in self.by_wall_clock.inverted]


def replay(recording: Recording, *, number: int = 1, make_clock: ClockFactory = unlimited_clock) -> ReplayResult:
    """Give every event of a recording a timestamp, and judge wall times and timestamps by the causal edges.

    Args:
        recording: what ``read_log`` returned.
        number: distinguishes the node ids of several recordings, from 1.
        make_clock: creates the clocks, to show that a clock with a broken rule is detected.

    Raises:
        LogError: the causal order of the recording is a cycle.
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
    """The timestamp of each event, and how many have a time that no clock has shown.

    A mere counter would be causal, too, but tell no time. The physical part must lie between the reading of the process and
    the latest reading in its causal past. It may exceed the latter only by the carry of the logical counter.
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
    latest = dict.fromkeys(sources, 0)  # the latest reading in the causal past of each process
    past: dict[int, int] = {}  # and of each event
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
    """What the clock of the process shows at each event.

    This is the recorded wall time. An event without one has the time of the previous event of its process, or of the
    first event that has one. In a log without any times, the position of the event takes the place of the time.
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
    """The positions of all events, causes first, then by reading, then by position.

    The events of a process keep their own order unless the edges contradict it: a trace may say that an event happened
    first although its process gave it a later time.

    Raises:
        LogError: the causal order is a cycle.
    """
    events = recording.events
    effects: list[list[int]] = [[] for _ in events]
    causes_left = [0] * len(events)
    for edge in recording.edges:
        effects[edge.cause].append(edge.effect)
        causes_left[edge.effect] += 1
    queues = {process: positions[::-1] for process, positions in _by_process(events).items()}  # the next event is last
    ready: list[tuple[bool, int, int]] = []

    def add(position: int) -> None:
        """An event is out of turn if it is not the next one of its process. It must wait until no event is in turn."""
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
