"""A seeded history of a scan on the fake cluster: its producers, its collectors, and all that goes wrong."""

import json
import sqlite3
import time
from collections import Counter
from contextlib import closing, suppress
from random import Random
from typing import NamedTuple

from confluent_kafka import KafkaError

import flocktime.stream as fs
from flocktime.stream._scan import failures
from flocktime.stream.kafka._scanning import inbox, merge
from tests.kafka_fake.cluster import START_MS, Cluster, item, replace_sleep
from tests.kafka_fake.timed_scan import MAX_DELAY_MS, parse_stored, random_event, selects, timed_scan

YEAR_MS = 31_536_000_000
_PRODUCERS = 3


class UnevenCluster(Cluster):
    """Delivers the partitions in pieces, and at different speeds. ``at_request`` is called before each request."""

    def __init__(self, monkeypatch, random):
        super().__init__(monkeypatch, partitions=random.randint(1, 3))
        self.at_request = lambda: None
        self.paused = set()
        self._random = random
        self._on_assign = None

    def pause(self, partitions):
        self.paused |= {each.partition for each in partitions}

    def resume(self, partitions):
        self.paused -= {each.partition for each in partitions}

    def close(self):
        self.forget_member()
        self.paused = set()

    def describe_topics(self, *arguments, **options):
        self.at_request()
        return super().describe_topics(*arguments, **options)

    def list_offsets(self, request, request_timeout):
        self.at_request()
        return super().list_offsets(request, request_timeout)

    def store_offsets(self, offsets):
        self.at_request()
        super().store_offsets(offsets)

    def consume(self, _count, timeout):
        self.now += timeout or 0.002
        self.at_poll()
        self.at_request()
        found = []
        for number, position in self._positions.items():
            speed = 0.3 if number % 2 else 0.9
            if position < self.oldest[number]:
                found.append(item(number, code=KafkaError._AUTO_OFFSET_RESET))
            elif number not in self.hung | self.paused and self._random.random() < speed:
                piece = self.logs[number][position : position + self._random.choice([1, 7, 60])]
                self._positions[number] += len(piece)
                found += piece
        return found


class Message(NamedTuple):
    partition: int
    ms: int
    event: dict


class Producers:
    """Send each event within ``max_delay``, unless its partition has an outage.

    Attributes:
        future_share: The share of the messages whose timestamps are in the future.
        spread_s: After an outage, the producers reconnect within this many seconds of each other.
        sent: The events in the topic.
        delayed, future: The ids of the events that an outage has delayed, and of those with a time in the future.
    """

    def __init__(self, cluster, random, totals):
        self._cluster = cluster
        self._random = random
        self._totals = totals
        self._is_keyed = random.random() < 0.5
        self._is_dated_by_broker = random.random() < 0.3
        self.future_share = 0 if self._is_dated_by_broker else random.choice([0, 0.01])
        self.spread_s = random.choice([MAX_DELAY_MS / 1000, MAX_DELAY_MS / 1000, 20])
        self.sent = []
        self.delayed = set()
        self.future = set()
        self._unsent = _schedule(random)
        self._backlogs = [[] for _ in range(_PRODUCERS)]
        self._affected = set()
        self._outage_until = 0
        self._reconnects_at = [0] * _PRODUCERS

    def have_finished(self):
        return not self._unsent and not any(self._backlogs)

    def are_connected(self):
        return self._cluster.now >= max(self._reconnects_at)

    def begin_outage(self):
        """One partition, or each, does not answer for a while."""
        cluster, random = self._cluster, self._random
        numbers = range(len(cluster.logs))
        self._affected = random.choice([{random.choice(numbers)}, set(numbers)])
        cluster.hung = set(self._affected)
        length_s = random.uniform(3, 12)
        self._outage_until = cluster.now + length_s
        first = self._outage_until + random.uniform(0, 0.3 * length_s)
        self._reconnects_at = [first + random.uniform(0, self.spread_s) for _ in range(_PRODUCERS)]
        self._totals["outages"] += 1

    def catch_up(self):
        """Do all that happens until the cluster's time."""
        cluster = self._cluster
        while self._unsent and self._unsent[0][0] <= START_MS + 1000 * cluster.now:
            ms, event = self._unsent.pop(0)
            second = (ms - START_MS) / 1000
            self._reconnect(second)
            message = self._message(ms, event)
            producer = self._random.randrange(_PRODUCERS)
            if message.partition in self._affected and second < self._reconnects_at[producer]:
                self._backlogs[producer].append(message)
                self.delayed.add(event["id"])
            else:
                self._append(message)
        self._reconnect(cluster.now)
        if cluster.now >= self._outage_until:
            cluster.hung = set()

    def _reconnect(self, second):
        for producer in sorted(range(_PRODUCERS), key=self._reconnects_at.__getitem__):
            while self._backlogs[producer] and self._reconnects_at[producer] <= second:
                message = self._backlogs[producer].pop(0)
                if self._is_dated_by_broker:
                    message = message._replace(ms=START_MS + int(1000 * self._reconnects_at[producer]))
                    self._totals["delayed messages with the broker's time"] += 1
                self._append(message)

    def _message(self, ms, event):
        cluster, random = self._cluster, self._random
        if random.random() < 0.004:
            cluster.logs.append([])
            cluster.oldest.append(0)
            self._totals["added partitions"] += 1
        if random.random() < self.future_share:
            lead_ms = random.choice([20_000, 1_800_000, YEAR_MS])
            ms += lead_ms
            self._totals["future timestamps"] += 1
            if lead_ms == YEAR_MS and random.random() < 0.5:
                event["at"] = ms
                self.future.add(event["id"])
        choice = int(event["key"][1:]) if self._is_keyed else random.randrange(1000)
        return Message(choice % len(cluster.logs), ms, event)

    def _append(self, message):
        log = self._cluster.logs[message.partition]
        log.append(item(message.partition, len(log), message.ms, json.dumps(message.event).encode()))
        self.sent.append(message.event)


def _schedule(random):
    """Events with the times at which they are sent. All times are multiples of 50 ms, so timers often tie with events."""
    found, used, ms = [], set(), START_MS + 1000
    for number in range(500):
        [pause_ms] = random.choices([0, 100, 400, 30_000], [30, 40, 29, 0.6])
        ms += pause_ms
        at = ms - 50 * random.randrange(30)
        if at not in used:
            used.add(at)
            found.append((ms, random_event(random, number, at, waits_ms=(100, 500, 1000, 3000, 20_000))))
    return found


class Crash(BaseException):
    """The collector's process has been killed."""


class History:
    """Collectors run one after another, and an operator meddles between them. ``totals`` counts what has happened."""

    def __init__(self, seed, monkeypatch, folder):
        self._random = random = Random(seed)
        self.totals = Counter()
        self.expire_s = random.choice([None, 4, 30])
        self._cluster = UnevenCluster(monkeypatch, random)
        self.producers = Producers(self._cluster, random, self.totals)
        self._database = folder / "results.db"
        self._backup = folder / "backup.db"
        self._at_crash = folder / "crash.db"
        self._has_outages = random.random() < 0.6
        self._has_retention = random.random() < 0.3
        self._is_calm = False
        self._is_frozen = False
        #: After a crash, and until the collector has unwound: the group's offsets at the time of the crash.
        self._commits_at_crash = None
        self._cluster.at_poll = self._at_poll
        self._cluster.at_request = self._at_request
        self._clock_error_s = 0
        if not self._has_outages:
            _shrink_lookahead(monkeypatch)
        monkeypatch.setattr(time, "time", lambda: START_MS / 1000 + self._cluster.now + self._clock_error_s)
        # If a run happens to begin with failures, it suspects a typo and stores nothing for an hour.
        monkeypatch.setattr(failures, "_WITHHOLD_S", 20)
        monkeypatch.setattr(failures, "monotonic", lambda: self._cluster.now)
        replace_sleep(monkeypatch, self._pass_time)

    def play(self):
        """Return what the tables contain, after a last collector has had the time to fire all timers."""
        while not self.producers.have_finished():
            if not self.producers.future_share:  # A wrong timestamp would confirm a wrong clock.
                self._clock_error_s = self._random.choice([0, 0, 3600, -30])
                self.totals["wrong clocks"] += self._clock_error_s != 0
            self._collect(self._random.uniform(5, 60))
            self._pass_time(self._random.choice([0, 0, 1, 40]))
            self._meddle()
        self._is_calm = True
        self._clock_error_s = 0
        self._collect(100)
        with closing(sqlite3.connect(self._database)) as database:
            return parse_stored(*(database.execute(statement).fetchall() for statement in selects("results")))

    def _pass_time(self, seconds):
        self._cluster.now += seconds
        self.producers.catch_up()

    def _collect(self, seconds):
        with suppress(Crash), fs.Table(self._database, "results") as table:
            table.follow(self._cluster.results(timed_scan(self.expire_s), seconds))
        if self._commits_at_crash is not None:
            # A killed process would have stored nothing while the exception unwound the collector.
            _copy(self._at_crash, self._database)
            self._cluster.commits = self._commits_at_crash
            self._commits_at_crash = None
            self._cluster.close()

    def _happens(self, chance):
        return not self._is_calm and self._commits_at_crash is None and self._random.random() < chance

    def _at_request(self):
        self.producers.catch_up()
        if self._happens(0.002):
            _copy(self._database, self._at_crash)
            self._commits_at_crash = dict(self._cluster.commits)
            self.totals["crashes"] += 1
            raise Crash

    def _at_poll(self):
        self.producers.catch_up()
        if self._has_outages and self.producers.are_connected() and self._happens(0.005):
            self.producers.begin_outage()
        if not self._is_frozen and self._happens(0.002):
            self._freeze()

    def _freeze(self):
        """A standby runs while the current collector is frozen. It takes over if the time is long enough."""
        cluster, paused = self._cluster, self._cluster.paused
        self._is_frozen = True
        with cluster.frozen_member():
            cluster.close()
            self._collect(self._random.choice([8, 30, 30]))
        cluster.paused = paused
        self._is_frozen = False
        self.totals["frozen collectors"] += 1

    def _meddle(self):
        cluster, random = self._cluster, self._random
        if self._has_retention:
            for number, (offset, _) in cluster.commits.items():
                cluster.oldest[number] = offset
            self.totals["trims"] += 1
            return
        match random.choice(["back up", "restore", "move an offset"]):
            case "restore" if self._backup.exists():
                _copy(self._backup, self._database)
                self.totals["restored databases"] += 1
            case "move an offset":
                number = random.randrange(len(cluster.logs))
                cluster.commits[number] = random.randint(0, len(cluster.logs[number])), None
                self.totals["moved offsets"] += 1
            case _:
                _copy(self._database, self._backup)


def _shrink_lookahead(monkeypatch):
    """Make a few dozen messages a backlog, for which partitions are paused. An outage would delay more messages than that."""
    monkeypatch.setattr(inbox, "BATCH", 8)
    monkeypatch.setattr(merge, "LOOKAHEAD_BYTES", 10_000)
    monkeypatch.setattr(merge, "TOTAL_BYTES", 30_000)


def _copy(source, target):
    with closing(sqlite3.connect(source)) as original, closing(sqlite3.connect(target)) as copy:
        original.backup(copy)
