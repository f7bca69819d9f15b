"""Turn events with vector clocks into a recording: check the clocks, and derive the causal order from them.

A vector clock has one entry per host. For example, an event on host ``h`` with the clock ``{"h": 3, "g": 2}`` is the third event
of ``h``, and two events of ``g`` happened before it.

Each event gets an edge from the previous event of its host. It also gets an edge from every other host whose entry has increased
since then. In the example, if the entry for ``g`` has increased, that edge starts at the second event of ``g``. Wall times and
timestamps do not affect the edges.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from flocktime._common.quoting import quoted
from flocktime._parsing.wall_times import WrittenTime, anchor_us, in_one_order, without_false_offsets
from flocktime.replay._formats._packed_clocks import PackedClocks
from flocktime.replay._judgement import resolution_us
from flocktime.replay._recording import MAX_PROCESSES, Edge, EdgeKind, Event, Ignored, LogError, Recording

Histories = dict[str, list[int]]  # The indexes of each host's events, in the order in which they happened.


@dataclass(frozen=True, slots=True)
class Entry:
    """An event as a log states it.

    Attributes:
        file, line: where it is in the log.
        host: the process in which it happened.
        clock: its vector clock.
        text: its description.
        time: its wall time; ``None`` if it has none.
    """

    file: str
    line: int
    host: str
    clock: dict[str, int]
    text: str
    time: WrittenTime | None

    def error(self, reason: str) -> LogError:
        return LogError(reason, self.line, self.file)


def record(log_format: str, files: Sequence[Sequence[Entry]]) -> Recording:
    """Build a recording from the entries of these files.

    Raises:
        LogError: the vector clocks are invalid or contradict each other, an event is missing, or there are too many hosts.
    """
    entries = [entry for file in files for entry in file]
    histories = _histories(entries)
    recording = Recording(log_format, [], _edges(entries, histories))
    written = [time for file in files for time in _usual_times(file)]
    for positions in histories.values():
        own = {position: time for position in positions if (time := written[position]) is not None}
        for position, time in zip(own, without_false_offsets([*own.values()]), strict=True):
            written[position] = time
    times = _wall_times(entries, in_one_order(written), recording)
    recording.events = [
        Event(entry.host, entry.text, time, entry.line, entry.clock[entry.host], entry.file)
        for entry, time in zip(entries, times, strict=True)
    ]
    return recording


def own_entry_missing(file: str, line: int, host: str, clock: dict[str, int], hint: str = "") -> LogError:
    """The error for an event whose clock has no entry for its own host."""
    names = ", ".join(quoted(name) for name in list(clock)[:3]) or "no host"
    more = f" and {len(clock) - 3} more" if len(clock) > 3 else ""
    return LogError(f"the clock of an event of {quoted(host)} names only {names}{more}{hint}", line, file)


def _wall_times(
    entries: Sequence[Entry], written: Sequence[WrittenTime | None], recording: Recording
) -> list[int | None]:
    """Return the wall time of each entry in microseconds, or ``None`` where the time is missing or invalid.

    Also add the clock resolutions, and notes on missing or invalid times, to ``recording``. Missing times are noted only if at
    least one entry has a valid time.
    """
    anchor = anchor_us(time for time in written if time is not None and not time.problem)
    impossible = Ignored("event(s) whose time is impossible, so they have none")
    times: list[int | None] = []
    by_host: dict[str, list[int]] = defaultdict(list)
    units: dict[str, int] = {}
    for entry, time in zip(entries, written, strict=True):
        us = None if time is None or time.problem else time.near(anchor)
        times.append(us)
        if time is not None and us is None:
            impossible.add(time.problem or "this year has no 29 February", entry.line, entry.file)
        elif time is not None and us is not None:
            by_host[entry.host].append(us)
            units[entry.host] = min(time.unit_us, units.get(entry.host, time.unit_us))
    recording.resolutions_us = {host: max(units[host], resolution_us(own)) for host, own in by_host.items()}
    if by_host:
        recording.notes += _notes_on_times(written, [us for us in times if us is not None])
    recording.notes += impossible.notes()
    return times


def _notes_on_times(written: Sequence[WrittenTime | None], known_us: Sequence[int]) -> Iterator[str]:
    """Yield notes about missing or incomplete times, and about the assumptions made for them."""
    times = [time for time in written if time is not None]
    if without := len(written) - len(times):
        yield f"{without} event(s) without a wall time, so no wall clock is judged by them"
    for missing in ("year", "date"):
        if all(time.problem or time.missing == missing for time in times):
            yield f"the times have no {missing}, so they are shown in the year 2000"
    is_ambiguous = all(time.readings[1:] for time in times)
    if is_ambiguous and max(known_us) - min(known_us) > 86_400_000_000:
        order = next(order for time in times for order, us in time.readings if us == time.us)
        yield f"the order of day, month and year is not evident: read with the {order}"


def _usual_times(entries: Sequence[Entry]) -> list[WrittenTime | None]:
    """Return the time that the logger wrote for each entry, or ``None`` for an entry without such a time.

    The logger is assumed to write the time at a fixed position, for example as the second word of each line. So only times at the
    file's most common position are used, and a time elsewhere is treated as part of the message. If fewer than half of the
    entries have a time at that position, all results are ``None``.
    """
    places = Counter(entry.time.place for entry in entries if entry.time is not None)
    usual, count = places.most_common(1)[0] if places else (0, 0)
    if 2 * count < len(entries):
        return [None] * len(entries)
    return [entry.time if entry.time is not None and entry.time.place == usual else None for entry in entries]


def _histories(entries: Sequence[Entry]) -> Histories:
    """Return the indexes of each host's events, sorted by the host's own counter instead of by their order in the log.

    Raises:
        LogError: there are too many hosts, a clock has no counter for its own host, or a host's events are not numbered
            1, 2, 3 and so on.
    """
    numbered: dict[str, dict[int, int]] = defaultdict(dict)
    for position, entry in enumerate(entries):
        own = entry.clock.get(entry.host)
        if own is None:
            raise own_entry_missing(entry.file, entry.line, entry.host, entry.clock)
        if own == 0:
            raise entry.error(f"an event of {quoted(entry.host)} has 0 as its own entry; the first is 1")
        earlier = numbered[entry.host].setdefault(own, position)
        if earlier != position:
            also = f"line {entries[earlier].line}"
            if entries[earlier].file != entry.file:
                also += f" of {entries[earlier].file}; are these the logs of several executions?"
            # A counter that restarts at 1 after other events suggests a second execution.
            elif own == 1 and position - earlier > 1:
                also += ". If the log has several executions, split it into one file for each"
            raise entry.error(f"event {own} of {quoted(entry.host)} is in the log twice: also on {also}")
        if len(numbered) > MAX_PROCESSES:
            raise entry.error(
                f"more than {MAX_PROCESSES} hosts. If the host is misread, pass a pattern (replay --pattern). "
                "Otherwise, record a run with fewer hosts"
            )
    histories = {host: [events[own] for own in sorted(events)] for host, events in numbered.items()}
    for host, positions in histories.items():
        for expected, position in enumerate(positions, 1):
            own = entries[position].clock[host]
            if own != expected:
                follows = f"event {own} of {quoted(host)} follows event {expected - 1}"
                raise entries[position].error(f"{follows}: event {expected} is missing")
    return histories


def _edges(entries: Sequence[Entry], histories: Histories) -> list[Edge]:
    """Return the causal edges between the events.

    Each event gets an edge from the previous event of its host, if any. If its counter for another host has increased, for
    example to 5, it also gets an edge from that host's fifth event.

    Raises:
        LogError: a counter in a vector clock decreases, refers to a missing event, or is smaller than the same counter in the
            clock of a cause.
    """
    steps = [step for positions in histories.values() for step in zip([None, *positions], positions, strict=False)]
    # Validate all counters before packing the clocks, because a counter that is too large could overflow its bit field.
    learned = [
        _learned(entries[position], {} if previous is None else entries[previous].clock, histories)
        for previous, position in steps
    ]
    packed = PackedClocks([entry.clock for entry in entries], {host: len(own) for host, own in histories.items()})
    edges: list[Edge] = []
    for (previous, position), causes in zip(steps, learned, strict=True):
        if previous is not None:
            edges.append(Edge(previous, position, EdgeKind.NEXT))
        unmerged, senders = packed.compare(position, causes)
        if unmerged is not None:
            raise _not_merged(entries[position], unmerged, entries[causes[unmerged]])
        for name, cause in causes.items():
            edges.append(Edge(cause, position, EdgeKind.CLOCK, is_message=name in senders))
    return edges


def _learned(entry: Entry, known: dict[str, int], histories: Histories) -> dict[str, int]:
    """Find the other hosts whose counters have increased since the previous clock, ``known``.

    Return a map from each of these hosts to the index of the event that its new counter refers to.
    """
    for name, count in known.items():
        if entry.clock.get(name, 0) < count:
            event = f"event {entry.clock[entry.host]} of {quoted(entry.host)}"
            now = f"{entry.clock[name]} events" if name in entry.clock else "no event"
            raise entry.error(f"{event} knows {now} of {quoted(name)}, but its previous event knew {count}")
    causes = {}
    for name, count in entry.clock.items():
        if name != entry.host and count > known.get(name, 0):  # An entry of 0 refers to no event.
            positions = histories.get(name, [])
            if count > len(positions):
                hint = "" if positions else "; if that process has a log of its own, give both files together"
                named = f"the clock names event {count} of {quoted(name)}"
                raise entry.error(f"{named}, but the log has {len(positions)} events of it{hint}")
            causes[name] = positions[count - 1]
    return causes


def _not_merged(entry: Entry, name: str, cause: Entry) -> LogError:
    """Create the error for a clock that refers to an event, but has not merged that event's clock."""
    other, count = next(item for item in cause.clock.items() if entry.clock.get(item[0], 0) < item[1])
    return entry.error(
        f"the clock names event {entry.clock[name]} of {quoted(name)}, which knew event {count} of {quoted(other)}; "
        f"the clock itself names only {entry.clock.get(other, 0)}"
    )
