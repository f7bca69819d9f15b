"""A stream on a real Redis, and a topic on a real Kafka, with the same methods."""

import time
from uuid import uuid4

from tests.ledger.events import PARTITIONS


class Stream:
    """The ids of the entries are in the future, so only they close windows, however busy the machine is."""

    def __init__(self, server):
        self._client = server.client
        self.arguments = {"url": server.url}
        self.start_ms = 1000 * (int(time.time()) + 1_000_000)

    def send(self, events):
        with self._client.pipeline() as transaction:
            for event in events:
                transaction.xadd("events", {"json": event.text}, id=f"{event.arrival_ms}-*")
            transaction.execute()

    def working(self, processes):
        """Return the collector that holds the lease, in a list. The list is empty until all others stand by."""
        callers = {each["name"] for each in self._client.client_list() if each["cmd"] == "eval"}
        if not all(str(process.pid) in callers for process in processes):
            return []
        owner = self._client.hget("flocktime:checkpoint:{events}:ledger", "owner") or b""
        return [process for process in processes if owner.endswith(b"-%d" % process.pid)]


class Topic:
    def __init__(self, broker):
        self._broker = broker
        self._name = uuid4().hex
        broker.create(self._name, PARTITIONS)
        config = {"bootstrap.servers": broker.address, "group.id": self._name}
        config |= {"session.timeout.ms": 3000, "heartbeat.interval.ms": 200}
        self.arguments = {"topic": self._name, "config": config}
        self.start_ms = 1000 * (int(time.time()) - 6 * 3600)

    def send(self, events):
        messages = [(event.partition, event.text, event.arrival_ms) for event in events]
        # If a new partition rejects the first request, a second request in flight could overtake it.
        self._broker.send(self._name, messages, **{"max.in.flight": 1})

    def working(self, processes):
        """Return all collectors once they share the partitions, or else an empty list."""
        [answer] = self._broker.admin.describe_consumer_groups([self._name]).values()
        if answer.exception() is not None:  # A new broker has no coordinator yet.
            return []
        shares = [len(member.assignment.topic_partitions) for member in answer.result().members]
        is_shared = len(shares) == len(processes) and all(shares) and sum(shares) == PARTITIONS
        return list(processes) if is_shared else []
