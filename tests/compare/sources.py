"""A Redis stream and a Kafka topic in simulated time, with the same methods. Real collectors read them."""

import json
import sys
from copy import deepcopy
from types import SimpleNamespace

from flocktime.stream.kafka import _reader
from flocktime.stream.kafka._resuming import resumer as _resuming
from flocktime.stream.redis import _scripts, results
from flocktime.stream.redis._collecting import steps
from tests.kafka_fake.cluster import START_MS, Cluster


class Redis:
    """Answers the collector's scripts. A claim always succeeds, as it does once the lease of a killed collector has expired.

    Attributes:
        logs: The events of the only partition, including the deleted events.
        oldest: The number of deleted events in that partition.
    """

    def __init__(self, history, monkeypatch):
        self._history = history
        self._seconds = 0.0
        self.empty()
        monkeypatch.setattr(steps, "time", SimpleNamespace(sleep=self._sleep))
        for name, module in list(sys.modules.items()):
            if name.startswith(("flocktime.stream.redis.", "flocktime.stream._table.")) and "monotonic" in vars(module):
                monkeypatch.setattr(module, "monotonic", lambda: self._seconds)

    def empty(self):
        self.logs = [[]]
        self.oldest = [0]
        self._entries = []
        self._hashes = {}

    def send(self, event, record):
        self.logs[0].append(event)
        self._entries.append([f"{event.arrival}-{event.id}", ["json", json.dumps(record)]])

    def replica(self):
        return deepcopy((self.logs, self.oldest, self._entries, self._hashes))

    def promote(self, replica):
        self.logs, self.oldest, self._entries, self._hashes = replica

    def unneeded(self, _partition):
        """How many entries ``retention`` may trim."""
        return min((int(each.get("position", 0)) for each in self._hashes.values()), default=0)

    def reset(self, name):
        """Do what ``RecordsDeleted`` advises."""
        self._hashes.pop(_scripts.key_beside("events", "checkpoint", name), None)

    def results(self, name, query):
        end = self._seconds + 8
        stop = SimpleNamespace(is_set=lambda: self._seconds >= end)
        return results(query, self, "events", name=name, retention=None, aside=id, stop=stop)

    def get_connection_kwargs(self):
        return {"socket_timeout": 5}

    def execute_command(self, _eval, script, _two, _stream, key, _me, _serial, _group, _lease, _table, *arguments, **_):
        self._history.raise_if_killed()
        fields = self._hashes.setdefault(key, {})
        if script == _scripts.LOAD:
            return [fields.get(name) for name in arguments]
        if script == _scripts.CONTAINS:
            return any(entry[0] == arguments[0] for entry in self._entries[self.oldest[0] :])
        if script == _scripts.READ:
            return self._read(arguments[0])
        if script == _scripts.SAVE:
            values = (each if isinstance(each, bytes) else str(each).encode() for each in arguments[1::2])
            fields.update(zip(arguments[::2], values, strict=True))
        return 1

    def _read(self, cursor):
        unread = [entry for entry in self._entries[self.oldest[0] :] if _order(entry[0]) > _order(cursor)]
        batch = unread[:20]
        latest = self._entries[-1][0] if self._entries else "0-0"
        text = json.dumps(batch).encode()
        return [self._history.now, len(self._entries), self.oldest[0], latest.encode(), batch == unread, text]

    def _sleep(self, _seconds):
        self._seconds += 2
        self._history.at_poll()


def _order(entry_id):
    return tuple(map(int, entry_id.split("-")))


class Kafka:
    """Each collector has its own committed offsets. Its wall clock differs from the broker's clock by ``skew_ms``."""

    def __init__(self, history, monkeypatch, partitions, skew_ms):
        self._cluster = Cluster(monkeypatch, partitions)
        self._cluster.at_poll = history.at_poll
        self.logs = [[] for _ in range(partitions)]
        self.oldest = self._cluster.oldest
        self._commits = {}
        for module in _reader, _resuming:
            monkeypatch.setattr(module, "time", SimpleNamespace(time=lambda: (history.now + skew_ms) / 1000))

    def empty(self):
        """Delete the topic, and create it again."""
        self._cluster.topic_id += "+"
        self._commits = {}
        for number, log in enumerate(self.logs):
            log.clear()
            self._cluster.logs[number].clear()
            self.oldest[number] = 0

    def send(self, event, record):
        self.logs[event.partition].append(event)
        self._cluster.send((event.arrival - START_MS) / 1000, event.partition, **record)

    def unneeded(self, partition):
        """How many messages all groups have read. Their open windows may still need them."""
        return min((each.get(partition, [0])[0] for each in self._commits.values()), default=0)

    def reset(self, name):
        """Do what ``RecordsDeleted`` advises."""
        self._commits[name] = {number: (oldest, "") for number, oldest in enumerate(self.oldest)}

    def results(self, name, query):
        self._cluster.commits = self._commits.setdefault(name, {})
        return self._cluster.results(query, 7, aside=id)
