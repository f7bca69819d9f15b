"""Real collectors on fake servers. A seed decides each event and each fault."""

import json
from collections import Counter
from contextlib import suppress
from random import Random
from types import SimpleNamespace

import flocktime.stream as fs
from flocktime.stream import kafka, redis
from flocktime.stream._table.store import Store
from tests.kafka_fake.cluster import START_MS, Cluster, item
from tests.ledger.events import PARTITIONS, Events, query
from tests.ledger.judging import kept_in
from tests.tables.fake_sources import Crash, Redis, simulate_time

#: Faults after which each event must still have exactly its usual fate.
KILL = "kills"
STOP = "stops"
TAKEOVER = "takeovers from a frozen collector"
RESTORE = "restores of the database"
REBALANCE = "rebalances"
REWIND = "rewinds"
#: Faults that can change the fate of an event.
WRONG_QUERY = "wrong queries"
LOST_WRITES = "lost writes of Redis"


class History:
    """What both sources share. A subclass runs one collector in ``_collect``, and calls ``_disturb`` before each request.

    Attributes:
        faults: How often each fault has occurred.
        excused: The events that the broker has lost before they were kept.
    """

    def __init__(self, seed, database, monkeypatch):
        print(f"history {seed}")
        self.random = random = Random(seed)
        self.database = database
        self.events = Events(random, START_MS)
        self._unsent = self.events.take(80)
        window, early = random.choice([(fs.Tumbling(5), None), (fs.Tumbling(5), fs.Count(2)), (fs.Session(2), None)])
        self._options = {
            "window": window,
            "early": early,
            "has_filter": random.random() < 0.5,
        }
        self._has_wrong_queries = random.random() < 0.6
        self.faults = Counter()
        self.excused = set()
        self._backups = []
        self._is_dead = self._is_stopped = self._is_frozen = False
        self._stop = SimpleNamespace(is_set=lambda: self._is_stopped)
        self._perform = Store.perform
        monkeypatch.setattr(Store, "perform", lambda store, transaction: self._risk(store, transaction))

    def run(self):
        """Restart the collector until all events have arrived. Then let the right query read to the end, without faults."""
        while self._unsent:
            self._run_collector()
        self._send(self.events.usable() + self.events.closing())
        self._is_dead = self._is_stopped = False
        self._collect(query(**self._options))

    def _run_collector(self):
        options = self._options
        if self._has_wrong_queries and self.random.random() < 0.3:
            self.faults[WRONG_QUERY] += 1
            options = options | {"also_needs": self.random.choice(["tip", "misspelt"])}
        self._is_dead = self._is_stopped = False
        with suppress(Crash):
            self._collect(query(**options))

    def _risk(self, store, transaction):
        """Perform a transaction. A kill can come directly before or after it."""
        self._maybe_kill()
        result = self._perform(store, transaction)
        self._maybe_kill()
        return result

    def _maybe_kill(self):
        if self._happens(KILL, 0.015):
            self._is_dead = True
        if self._is_dead:  # A killed collector cannot clean up.
            raise Crash

    def _happens(self, fault, probability):
        if not self._unsent or self._is_dead or self.random.random() >= probability:
            return False
        self.faults[fault] += 1
        return True

    def _disturb(self):
        self._maybe_kill()
        if self._happens(STOP, 0.02):
            self._is_stopped = True
        if self._backups and self._may_restore() and self._happens(RESTORE, 0.02):
            self.database.restore(self.random.choice(self._backups))
        if self._unsent and self.random.random() < 0.05:
            self._backups.append(self.database.back_up())
        if not self._is_frozen and not self._is_stopped and self._happens(TAKEOVER, 0.015):
            self._is_frozen = True
            self._take_over()
            self._is_frozen = self._is_dead = self._is_stopped = False

    def _send_some(self):
        if not self._unsent:
            return
        size = self.random.randrange(4)
        self._send(self._unsent[:size])
        del self._unsent[:size]
        if not self._unsent:
            self._is_stopped = True


class OnRedis(History):
    def __init__(self, seed, database, monkeypatch):
        super().__init__(seed, database, monkeypatch)
        simulate_time(monkeypatch)
        self._server = _Stream(self.random, self._before_call)
        self._loses_writes = self.random.random() < 0.3
        self._snapshots = []

    def _may_restore(self):
        """If both stores lose writes, the collector may refuse to continue."""
        return not self._loses_writes

    def _collect(self, chosen):
        self._server.idle = 0
        source = redis.results(chosen, self._server, "s", name="q", retention=None, stop=self._stop)
        with self.database.table(run=None) as table:
            table.follow(source)

    def _take_over(self):
        self._run_collector()

    def _send(self, events):
        for event in events:
            self._server.append(event)

    def _before_call(self):
        server = self._server
        self._disturb()
        if self.random.random() < 0.5:
            self._send_some()
        if self._loses_writes and self._backups:
            self._maybe_lose_writes()
        if not self._unsent and server.idle > 2:
            self._is_stopped = True

    def _maybe_lose_writes(self):
        server = self._server
        if self.random.random() < 0.1:
            self._snapshots.append((dict(server.hash), len(server.entries)))
        if self._snapshots and self._happens(LOST_WRITES, 0.02):
            before = {entry_id for entry_id, _ in server.entries}
            server.go_back(self._snapshots, resend=False)
            lost = {server.events[entry_id] for entry_id in before - {entry_id for entry_id, _ in server.entries}}
            self.excused |= lost - self._safely_kept()

    def _safely_kept(self):
        has_table = "flocktime_asides" in self.database.followed()
        return {event for event, _ in kept_in(self.database)} if has_table else set()


class _Stream(Redis):
    """A Redis whose entries contain the text of events, and arrive only through ``append``."""

    def __init__(self, random, before_call):
        super().__init__(SimpleNamespace(random=random, log=[(0, [])]), None)
        self._before_call = before_call
        self.end = 0
        #: The id of the event in each entry that was ever added.
        self.events = {}

    def append(self, event):
        self.now = event.arrival_ms
        entry_id = f"{self.now}-{len(self.events)}"
        self.events[entry_id] = event.id
        self.entries.append([entry_id, ["json", event.text.decode(errors="surrogateescape")]])

    def execute_command(self, *arguments, **options):
        self._before_call()
        return super().execute_command(*arguments, **options)


class OnKafka(History):
    def __init__(self, seed, database, monkeypatch):
        super().__init__(seed, database, monkeypatch)
        self._cluster = cluster = Cluster(monkeypatch, PARTITIONS)
        monkeypatch.setattr("time.time", lambda: 1_800_000_000 + cluster.now)
        cluster.at_poll = self._before_poll
        cluster.store_offsets = self._store_offsets
        self._quiet_until = None

    def _run_collector(self):
        self._is_dead = False
        stored = self._stored_offsets()
        if stored and not self._is_frozen and self._happens(REWIND, 0.2):
            number, offset = self.random.choice(sorted(stored.items()))
            self._cluster.commits[number] = self.random.randint(0, offset), None
        super()._run_collector()

    def _may_restore(self):
        """An operator's offset that is ahead of the restored table would tell the collector to skip messages."""
        return all(metadata is not None for _, metadata in self._cluster.commits.values())

    def _stored_offsets(self):
        if not self.database.followed():
            return {}
        rows = self.database.sql("SELECT partition, position FROM flocktime_checkpoints")
        return {number: json.loads(position)["source"]["offset"] for number, position in rows}

    def _collect(self, chosen):
        self._cluster.forget_member()
        self._quiet_until = self._cluster.now + 20
        with self.database.table(run=None) as table:
            table.follow(kafka.results(chosen, self._cluster.config, "topic", stop=self._stop))

    def _take_over(self):
        with self._cluster.frozen_member():
            self._run_collector()

    def _send(self, events):
        for event in events:
            log = self._cluster.logs[event.partition]
            log.append(item(event.partition, len(log), event.arrival_ms, event.text))
            if self._options["has_filter"] and self.random.random() < 0.2:
                log.append(item(event.partition, len(log), event.arrival_ms, json.dumps({"heartbeat": True}).encode()))

    def _store_offsets(self, offsets):
        if not self._is_dead and self.random.random() < 0.7:  # The client commits later.
            Cluster.store_offsets(self._cluster, offsets)

    def _before_poll(self):
        cluster = self._cluster
        self._disturb()
        if self._unsent:
            cluster.now += self.random.choice([0, 1, 6])
        elif cluster.now > self._quiet_until:
            self._is_stopped = True
        if self._happens(REBALANCE, 0.04):
            cluster.rebalance(self.random.sample(range(PARTITIONS), self.random.randint(1, PARTITIONS)))
        self._send_some()
