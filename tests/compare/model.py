"""The right rows of a query, counted from all events that were ever sent. This uses none of flocktime's windows.

All times are milliseconds since 1970, and all durations are milliseconds.
"""

from collections import Counter, defaultdict
from datetime import datetime, time, timedelta
from typing import NamedTuple
from zoneinfo import ZoneInfo

ZONE = ZoneInfo("Europe/Berlin")


class Event(NamedTuple):
    id: int
    partition: int
    user: str
    at: int
    arrival: int
    epoch: int


class Window(NamedTuple):
    user: str
    start: int
    end: int


class Rules(NamedTuple):
    """A query. ``size`` is the gap of sessions, and ``step`` is the distance between the starts of aligned windows."""

    kind: str
    size: int
    step: int
    delay: int
    lead: int
    lateness: int
    #: The filter omits each event whose id is a multiple of this number, unless the number is 0.
    omits: int

    @property
    def keep(self):
        """How long after its end a window accepts events."""
        return self.delay + self.lateness

    def wants(self, number):
        return not self.omits or number % self.omits != 0

    def bounds_around(self, at):
        """The start and the end of each aligned window that contains this time."""
        if self.kind == "calendar":
            day = datetime.fromtimestamp(at // 1000, ZONE).date()
            midnights = (datetime.combine(each, time(), ZONE) for each in (day, day + timedelta(days=1)))
            return [tuple(1000 * int(each.timestamp()) for each in midnights)]
        return [(start, start + self.size) for start in range(at // self.step * self.step, at - self.size, -self.step)]

    def count(self, events):
        """Return the events of each window."""
        wanted = [each for each in events if self.wants(each.id) and each.at <= each.arrival + self.lead]
        if self.kind == "session":
            return self._sessions(wanted)
        windows = defaultdict(list)
        for event in wanted:
            for start, end in self.bounds_around(event.at):
                if event.arrival < end + self.keep:
                    windows[Window(event.user, start, end)].append(event)
        return dict(windows)

    def _sessions(self, events):
        sessions = {}
        for event in events:
            live = [each for each in sessions if each.user == event.user and event.arrival < each.end + self.keep]
            near = [each for each in live if each.start - self.size < event.at < each.end]
            if near or event.arrival < event.at + self.size + self.keep:
                members = [event, *(member for each in near for member in sessions.pop(each))]
                times = [each.at for each in members]
                sessions[Window(event.user, min(times), max(times) + self.size)] = members
        return sessions


class Truth:
    """What a view must contain."""

    def __init__(self, old, new, events):
        self._rules = old, new
        self.old = old.count(events)
        self.new = new.count(events)

    def windows(self, cut, *, per_key=False):
        if per_key:
            before = {window: events for window, events in self.old.items() if window.start < cut}
            handovers = defaultdict(lambda: cut)
            for window in before:
                handovers[window.user] = max(handovers[window.user], window.end)
            # Each new session that ends after the handover must be shown, because the old sessions lack its later events.
            return before | {
                window: events for window, events in self.new.items() if window.end > handovers[window.user]
            }
        before = {window: events for window, events in self.old.items() if window.end <= cut}
        return before | {window: events for window, events in self.new.items() if window.end > cut}

    def is_seamless(self, cut, omitted, *, per_key=False):
        """Whether this cut neither repeats nor skips an event. The old windows in ``omitted`` have no rows."""
        if self._rules[0].kind != "session":
            return all(cut in [end for _, end in rules.bounds_around(int(cut) - 1)] for rules in self._rules)
        shown = _occurrences(self.windows(cut, per_key=per_key))
        without_row = _occurrences({window: self.old[window] for window in omitted})
        in_both = _occurrences(self.old) & _occurrences(self.new)
        return all(shown[event] == 1 for event in in_both if event not in without_row)


def _occurrences(windows):
    return Counter(event for events in windows.values() for event in events)
