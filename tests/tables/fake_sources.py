"""Real collectors and readers on fake servers, so that a seed decides each arrival and each fault."""

import json
import threading
from contextlib import suppress
from itertools import count
from types import SimpleNamespace

from flocktime.stream._table import pending, progress, transactions
from flocktime.stream.kafka import results as kafka_results
from flocktime.stream.kafka._client.group import Group
from flocktime.stream.kafka._reader import readers
from flocktime.stream.redis import _scripts
from flocktime.stream.redis import results as redis_results
from flocktime.stream.redis._collecting import collector, following, lease
from tests.kafka_fake import sessions as kafka


def simulate_time(monkeypatch):
    """Each look at the time takes 0.2 s, so heartbeats and checkpoints fall between the batches."""
    ticks = count()
    for module in progress, transactions, collector, following:
        monkeypatch.setattr(module, "monotonic", lambda: next(ticks) / 5)
    for module in "redis._collecting.lease", "redis._collecting.checkpoints", "kafka._reader":
        monkeypatch.setattr(f"flocktime.stream.{module}.monotonic", lambda: 0)
    monkeypatch.setattr(collector, "POLL_S", 0)
    monkeypatch.setattr(pending, "ROWS_PER_STATEMENT", 3)
    monkeypatch.setattr(lease, "warn_without_timeout", lambda *_: None)


class Crash(BaseException):
    pass


class Redis:
    """Runs the collector's scripts. Entries arrive between the calls, and ``before_call`` injects faults until the last entry."""

    def __init__(self, history, before_call):
        self.random, self.before_call, self.hash, self.entries, self.now = history.random, before_call, {}, [], 0
        self.future = [(ms, record) for ms, records in history.log for record in records]
        self.records, self.end, self.idle, self.stop = [], history.log[-1][0] + 10**6, 0, threading.Event()
        self.has_backlog = False

    def add(self, ms, record):
        self.now = max(self.now, ms)
        self.entries.append([f"{self.now}-{len(self.records)}", ["n", str(len(self.records))]])
        self.records.append(record)

    def restart(self):
        """Let ``follow`` run again after the last entry. Faults continue until the collector has read all entries."""
        self.stop.clear()
        self.has_backlog = True

    def execute_command(self, _eval, script, _two, _stream, _key, me, _serial, _group, _lease, _table, *arguments, **_):
        if self.future or self.has_backlog:
            self.before_call(self)
        if script == _scripts.CLAIM:
            self.hash["owner"] = me
        elif script == _scripts.LOAD:
            return [self.hash.get(name) for name in arguments]
        elif script == _scripts.CONTAINS:
            return any(entry[0] == arguments[0] for entry in self.entries)
        elif self.hash.get("owner") != me:
            return 0
        elif script == _scripts.SAVE:
            values = (each if isinstance(each, bytes) else str(each).encode() for each in arguments[1::2])
            self.hash.update(zip(arguments[::2], values, strict=True))
        elif script == _scripts.READ:
            return self.read(tuple(map(int, arguments[0].split("-"))))
        return 1

    def read(self, cursor):
        for _ in range(min(len(self.future), self.random.randrange(3))):
            self.add(*self.future.pop(0))
        self.now = max(self.now, self.future[0][0] - self.random.choice([0, 300]) if self.future else self.end)
        unread = [entry for entry in self.entries if tuple(map(int, entry[0].split("-"))) > cursor]
        batch = unread[: self.random.randint(1, 6)]
        self.has_backlog = self.has_backlog and bool(unread)
        self.idle = 0 if unread or self.future else self.idle + 1
        if self.idle > 12:
            self.stop.set()
        text = json.dumps(batch, ensure_ascii=False).encode(errors="surrogateescape")
        return [self.now, len(self.entries), 0, b"0-0", batch == unread, text]

    def go_back(self, snapshots, resend):
        del snapshots[self.random.randrange(len(snapshots)) + 1 :]
        self.hash, size = {**snapshots[-1][0], "owner": None}, snapshots[-1][1]
        lost, self.entries = self.entries[size:], self.entries[:size]
        for _, (_, number) in lost if resend else ():
            self.add(self.now, self.records[int(number)])

    def follow(self, query, database):
        while not self.stop.is_set():
            decode = lambda fields: self.records[int(fields["n"])]  # noqa: E731
            source = redis_results(query, self, "s", name="q", retention=None, decode=decode, aside=id, stop=self.stop)
            with suppress(Crash), database.table(run=None) as table:
                table.follow(source)


class KafkaMember:
    """A reader that has just been assigned the only partition. ``group`` contains the committed position."""

    def __init__(self, history, database, group):
        self.random, self.log, self.group = history.random, history.log, group
        self.messages = kafka.messages(self.log)
        for message in self.messages:
            message.leader_epoch = int
        source = kafka_results(
            history.query(), {"group.id": "g"}, "t", records=lambda message: message.value(), aside=id
        )
        self.reader = reader = source.unstarted
        self.table = database.table(run=source)
        reader.store_in(self.table._store)
        topic = SimpleNamespace(name="t", id="id", describe=list, offsets_at=self.offsets_at)
        topic.ranges = lambda _: {0: (0, len(self.log))}
        member = SimpleNamespace(committed=lambda _: [group], store=self.store)
        reader._topic, reader._member, reader._stop = topic, member, threading.Event()
        reader._resumer = reader._plan.resumer(Group("g", topic, member))
        reader._assign([0])
        readers.discard(reader)  # No loop runs that would end its metrics.

    def offsets_at(self, times):
        return {n: next((at for at, entry in enumerate(self.log) if entry[0] >= ms), -1) for n, ms in times.items()}

    def store(self, _number, offset, metadata, _leader_epoch):
        if self.random.random() < 0.7:  # The client commits later.
            self.group.offset, self.group.metadata = offset, metadata

    def step(self):
        """Do a little work, and return whether there is more."""
        work, random = self.reader._work[0], self.random
        partition = work.run
        self.reader._yielding.size = random.choice([1, 3, 100])
        self.reader._feeding.size = 100
        if work.is_busy:
            assert not list(self.reader._turn(work))
        elif partition.position >= partition.ready and partition.clock and random.random() < 0.3:
            work.outbox += partition.early_panes(partition.clock + random.randrange(20_000))
        else:
            work.inbox += self.messages[partition.position :][: random.randint(1, 9)]
        return work.is_busy or partition.position < len(self.messages)

    def finish(self):
        while self.step():
            pass
        self.reader._store_all()
