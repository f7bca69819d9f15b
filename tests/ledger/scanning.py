"""A scan whose outputs depend on the order of its events, events from skewed clocks, and the plain loop that judges the scan."""

import json
from zlib import crc32

import flocktime.stream as fs
from flocktime import Clock, Timestamp
from flocktime.testing import ManualSource, SkewedSource
from tests.ledger.events import COUNTED, Event

EXPIRE_S = 3


def step(state, record):
    """Output a checksum of the key's ids so far. A failing record modifies the state before it raises."""
    state["checksum"] = crc32(record["id"].encode(), state["checksum"])
    if record["fails"]:
        raise ValueError("this record fails")
    return state, [record["id"], state["checksum"]]


STREAM = fs.Stream(time="flocktime", max_delay=1, max_lead=1)
QUERY = STREAM.scan(step, by="user", initial={"checksum": 0}, expire=EXPIRE_S)


class CausalEvents:
    """Like ``Events``. A user's next event is caused by the previous event, but comes from any of three services."""

    def __init__(self, random, start_ms):
        self._random = random
        self._time = ManualSource(start_us=1000 * start_ms)
        self._clocks = [Clock(source=SkewedSource(offset, source=self._time)) for offset in (-0.2, 0, 0.2)]
        self._causes = {}
        self._count = 0
        self.all = []

    def take(self, size):
        """Return further events in the order of their arrival. The network delays each event by up to 0.5 s."""
        events = sorted((self._create() for _ in range(size)), key=lambda event: event.arrival_ms)
        self._time.advance(500_000)
        self.all += events
        return events

    def usable(self):
        return self.take(3)

    def closing(self):
        """Return an event that closes all earlier windows. Its own window stays open."""
        self._time.advance(100_000_000)
        return self.take(1)

    def _create(self):
        random = self._random
        self._time.advance(random.choice([0, 1_000, 50_000, 500_000]))
        user, clock = str(random.randrange(8)), random.choice(self._clocks)
        if user in self._causes:
            clock.update(self._causes[user])
        self._causes[user] = clock.now()
        self._count += 1
        fails = random.random() < 0.1
        record = {"id": f"e{self._count}", "user": user, "flocktime": str(self._causes[user]), "fails": fails}
        arrival_ms = self._time() // 10**6 + random.randrange(500)
        return Event(record["id"], "bad" if fails else COUNTED, arrival_ms, 0, json.dumps(record).encode())


def plain_loop(events):
    """Return the outputs of each user, and how often a state has expired."""
    records = [json.loads(event.text) for event in events if event.fate == COUNTED]
    outputs, states, latest_us, expired = {}, {}, {}, 0
    for record in sorted(records, key=lambda record: Timestamp.from_str(record["flocktime"])):
        user, now_us = record["user"], Timestamp.from_str(record["flocktime"]).physical_us
        if user in states and now_us - latest_us[user] >= EXPIRE_S * 10**6:
            del states[user]
            expired += 1
        states[user], output = step(states.get(user, {"checksum": 0}), record)
        latest_us[user] = now_us
        outputs.setdefault(user, []).append(output)
    return outputs, expired
