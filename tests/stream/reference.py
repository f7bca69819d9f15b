"""A slow run of a query. It keeps all records of each window, and looks at all windows for each record.

It supports records ``{"at", "received", "key", "value"}`` and the folds ``FOLDS``. Times are whole seconds. ``"at"`` may also
be a timestamp: its second selects the windows, and the whole timestamp decides the order within them.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from math import inf
from typing import Any

import flocktime.stream as fs
from flocktime import Timestamp

FOLDS = {
    "n": fs.count(),
    "total": fs.sum("value"),
    "mean": fs.mean("value"),
    "least": fs.min("value"),
    "most": fs.max("value"),
    "first": fs.first("value"),
    "last": fs.last("value"),
    "all": fs.collect("value"),
}


def second(at: int | Timestamp) -> int:
    return at.physical_us // 1_000_000 if isinstance(at, Timestamp) else at


@dataclass(eq=False)
class Window:
    key: Any
    start: int
    end: int
    closed: bool
    rank: Any = 0
    records: list[tuple[int | Timestamp, int, int]] = field(default_factory=list)
    panes: tuple[fs.Pane, ...] = ()
    changes: int = 0

    def value(self) -> dict[str, Any]:
        values = [value for _, _, value in sorted(self.records)]
        folds = {"total": sum(values), "mean": sum(values) / len(values), "least": min(values), "most": max(values)}
        return {"n": len(values), **folds, "first": values[0], "last": values[-1], "all": values}


class Reference:
    """Has the methods of ``Run``."""

    def __init__(self, query: fs.Query) -> None:
        self.windowed = query.windowed
        self.delay: Any = self.windowed.stream.max_delay
        self.keep: Any = self.delay + self.windowed.lateness
        self.clock: float = -inf
        self.windows: list[Window] = []
        self.fires: dict[bool, tuple[float, list[Window]]] = {False: (inf, []), True: (inf, [])}
        self.keys: dict[Any, int] = {}
        self.position = -1
        self.found: list[fs.Pane | fs.Aside] = []

    def feed(self, records: list[dict[str, Any]]) -> list[fs.Pane | fs.Aside]:
        for record in records:
            self.position += 1
            self.advance(record["received"])
            lead = second(record["at"]) - self.clock
            if lead > self.windowed.stream.max_lead:
                self.found.append(fs.Aside(record, self.position, "future", lead=lead))
            elif missed := self.add(record["at"], record["key"], record["value"]):
                self.found.append(fs.Aside(record, self.position, "late", tuple(missed), lead))
        return self.take()

    def tick(self, now: float) -> list[fs.Pane | fs.Aside]:
        self.advance(now)
        return self.take()

    def finish(self) -> list[fs.Pane | fs.Aside]:
        self.fires = {False: (inf, []), True: (inf, [])}
        self.advance(10**9)
        return self.take()

    def take(self) -> list[fs.Pane | fs.Aside]:
        found, self.found = self.found, []
        return found

    def next_time(self, window: Window) -> float:
        return window.end + (self.keep if window.closed else self.delay)

    def advance(self, clock: float) -> None:
        while (at := min([*map(self.next_time, self.windows), self.fires[False][0], self.fires[True][0]])) <= clock:
            for window in sorted(self.windows, key=self.order):
                if not window.closed and self.next_time(window) == at:
                    if not self.windowed.early:
                        window.rank = 0, self.order(window)
                    window.closed = True
                    self.emit(window, "on-time")
                if window.closed and self.next_time(window) == at:
                    if window.changes:
                        self.emit(window, "late")
                    self.windows.remove(window)
            for closed, (due, waiting) in self.fires.items():
                if due == at:
                    self.fires[closed] = (inf, [])
                    for window in waiting:
                        if window.changes and window.closed == closed:
                            self.emit(window, "late" if closed else "early")
        self.clock = max(self.clock, clock)

    def order(self, window: Window) -> Any:
        """The order of windows that close at the same time."""
        if isinstance(self.windowed.window, fs.Session):
            return self.keys[window.key], window.start
        if window.closed:  # Last corrections follow the order in which their windows could first emit a pane.
            return window.end, window.rank
        step, offset = self.windowed.window.step, self.windowed.window.offset
        return window.end, min(((second(time) - offset) // step, position) for time, position, _ in window.records)

    def add(self, time: int | Timestamp, key: Any, value: int) -> list[tuple[int, int]]:
        """Add a record, and return the windows that miss it."""
        missed = []
        for window in self.windows_of(second(time), key):
            if window.end + self.keep <= self.clock:
                missed.append((window.start, window.end))
                continue
            if window not in self.windows:
                window.rank = 1, self.position
                self.windows.append(window)
            window.records.append((time, self.position, value))
            window.closed = window.end + self.delay <= self.clock
            self.changed(window)
        return missed

    def windows_of(self, time: int, key: Any) -> list[Window]:
        """The windows of a record, in the order of their ends."""
        shape, own = self.windowed.window, [each for each in self.windows if each.key == key]
        if isinstance(shape, fs.Session):
            return [self.session(time, key, shape.gap, own)]
        last_start = (time - shape.offset) // shape.step * shape.step + shape.offset
        starts = range(last_start - shape.size + shape.step, last_start + 1, shape.step)
        known = {each.start: each for each in own}
        return [known.get(start) or Window(key, start, start + shape.size, False) for start in starts]

    def session(self, time: int, key: Any, gap: Any, own: list[Window]) -> Window:
        if not own:
            self.keys[key] = self.position
        joined = sorted(
            (each for each in own if each.start < time + gap and time < each.end), key=lambda each: each.start
        )
        session = joined[0] if joined else Window(key, time, time + gap, False)
        for other in joined[1:]:
            self.windows.remove(other)
            session.records += other.records
            session.panes += other.panes
            session.changes += other.changes
            other.changes = 0
            session.end = other.end
        session.start, session.end = min(session.start, time), max(session.end, time + gap)
        return session

    def changed(self, window: Window) -> None:
        window.changes += 1
        trigger = self.windowed.late if window.closed else self.windowed.early
        if isinstance(trigger, fs.Count) and window.changes >= trigger.n:
            self.emit(window, "late" if window.closed else "early")
        if isinstance(trigger, fs.Every):
            due, waiting = self.fires[window.closed]
            if window not in waiting:
                self.fires[window.closed] = (
                    min(due, (self.clock // trigger.seconds + 1) * trigger.seconds),
                    [*waiting, window],
                )

    def emit(self, window: Window, kind: Any) -> None:
        index = max((pane.index + 1 for pane in window.panes), default=0)
        pane = fs.Pane(window.key, window.start, window.end, 0, window.value(), kind, index, window.panes)
        self.found.append(pane)
        window.panes = (pane._replace(replaces=()),)
        window.changes = 0
