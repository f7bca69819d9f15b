"""The query of the sweep, and the entries that it reads."""

import json
import time
from typing import NamedTuple

import flocktime.stream as fs

STREAM = "events"
#: All times are seconds after this moment in the future. So only the entries' ids close windows, however busy the machine is.
BASE = int(time.time()) + 1_000_000
GAP_S = 10
MAX_DELAY_S = 1

_EVENTS = fs.Stream(time="at", unit="s", max_delay=MAX_DELAY_S, max_lead=2_000_000)
QUERY = _EVENTS.window(fs.Session(GAP_S), by="key", lateness=300, early=fs.Count(2)).agg(n=fs.count())
#: An entry for each reason of an aside.
REJECTED = {
    "bad": "a bad entry",
    "late": json.dumps({"key": "a", "at": 1}),
    "future": json.dumps({"key": "a", "at": BASE + 10_000_000}),
}


class Step(NamedTuple):
    """Entries that arrive together: the entries of ``REJECTED``, and some events.

    Attributes:
        arrival: The time in the ids. With 0, the entries arrive at the present time, so a collector can trim them.
        events: Keys with event times, such as ``"a5 b20"``.
    """

    arrival: int
    events: str

    @property
    def records(self):
        return [{"key": event[0], "at": BASE + int(event[1:])} for event in self.events.split()]

    def add_to(self, client):
        entry_id = f"{1000 * (BASE + self.arrival)}-*" if self.arrival else "*"
        with client.pipeline() as transaction:
            for text in [*REJECTED.values(), *map(json.dumps, self.records)]:
                transaction.xadd(STREAM, {"json": text}, id=entry_id)
            transaction.execute()


STEPS = [
    Step(0, "a0 a5 b2 b20"),  # opens sessions
    Step(0, "a12 b11 c90"),  # extends and merges them
    Step(50, "a45 c50 d49"),  # closes the first sessions
    Step(70, "a8 b28 c69"),  # corrects them
    Step(900, ""),  # closes all sessions
]
