"""One trial: two runs of a collector, with their own topic, consumer group, database and relay."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import suppress
from functools import cached_property
from pathlib import Path
from uuid import uuid4

from confluent_kafka import KafkaException

from tests.kafka.broker import Broker, Event, until
from tests.kafka.sweep import checks
from tests.kafka.sweep.collector import LOG, Collector
from tests.kafka.sweep.faults import Fault
from tests.kafka.sweep.protocol import TOPIC_PREFIX
from tests.kafka.sweep.relay import Relay
from tests.kafka.sweep.scenarios import FIRST_OFFSETS, PARTITIONS, PARTS, Scenario, records, rejected
from tests.kafka.sweep.storage import InPostgreSQL, InSQLite

#: The pause between two checks of the table.
_PAUSE_S = 0.5


class Stalled(Exception):
    """A collector has not made progress in time. The cause may be a busy machine."""


class Trial:
    """The table and the log are checked during each wait.

    Args:
        faults: What the relay applies.
        folder: An empty folder for the database and the log.
        patience_s: The limit of each wait.
        postgres: The folder with the socket of a server, if the scenario needs one.

    Attributes:
        restarts: How often a collector has ended with an exception. It is then started again, as a service manager would do.
    """

    def __init__(
        self,
        broker: Broker,
        scenario: Scenario,
        faults: list[Fault],
        folder: Path,
        patience_s: float,
        postgres: str | None,
    ) -> None:
        self._broker = broker
        self._scenario = scenario
        self._folder = folder
        self._patience_s = patience_s
        self._group = uuid4().hex
        self._topic = TOPIC_PREFIX + self._group
        self._storage = InSQLite(folder) if postgres is None else InPostgreSQL(postgres)
        self._faults = faults
        self._sent = list[checks.Sent]()
        self._collectors = list[Collector]()
        self.restarts = 0
        self.relay = Relay(broker.address, faults, lambda: broker.move_leaders(self._topic))

    @cached_property
    def _batch(self) -> set[checks.Row]:
        return checks.batch_rows(self._scenario)

    def perform(self) -> None:
        """Raises ``Wrong``, ``Stalled``, or ``KafkaException`` if a request of the test itself fails."""
        (self._folder / LOG).touch()
        try:
            self._broker.create(self._topic, len(PARTITIONS), retention_ms="-1", message_timestamp_after_max_ms="0")
            self._play()
        finally:
            for collector in self._collectors:
                collector.process.kill()
            self.relay.close()
            self._storage.close()
            with suppress(KafkaException):  # This only saves the broker's memory, and must not hide a wrong result.
                self._broker.delete(self._topic)

    def _play(self) -> None:
        if self._scenario.has_second_member:
            self._with_second_member()
        elif self._scenario.fails_resume:
            self._run(self._broker.address, PARTS[:1], FIRST_OFFSETS[0])
            self._run(self.relay.address, PARTS[1:], FIRST_OFFSETS[1])
        else:
            self._run(self.relay.address, PARTS[:2], FIRST_OFFSETS[0])
            self._run(self._broker.address, PARTS[2:], FIRST_OFFSETS[1])
        final = until(self._checked_snapshot)
        checks.check_final_rows(final, self._batch)
        checks.check_final_asides(final)
        if self._scenario.in_postgresql and not self._faults:
            assert self._storage.has_shared_a_transaction()

    def _run(self, address: str, parts: tuple[list[int], ...], first_offset: int) -> None:
        """Run a collector. It finds the first part in the topic, and gets each further part when it is idle."""
        self._send(parts[0])
        if self._scenario.is_trimmed:
            for partition in PARTITIONS:
                self._broker.delete_before(self._topic, first_offset, partition)
        collector = self._start(address)
        self._wait_until_idle()
        for part in parts[1:]:
            self._send(part)
            self._wait_until_idle()
        self._stop(collector)

    def _with_second_member(self) -> None:
        """A second member takes a partition in the middle of a window, and returns it in the middle of the next window."""
        self._send(PARTS[0])
        first = self._start(self._broker.address)
        self._wait_until_idle()

        second = self._start(self.relay.address)
        self._wait_until(lambda _: self._is_shared(), "the members have not shared the partitions")
        self._send(PARTS[1])
        self._wait_until_idle()
        self._stop(second)

        self._send(PARTS[2])
        self._wait_until_idle()
        self._stop(first)

    def _is_shared(self) -> bool:
        [answer] = self._broker.admin.describe_consumer_groups([self._group]).values()
        return [len(member.assignment.topic_partitions) for member in answer.result().members] == [1, 1]

    def _send(self, minutes: list[int]) -> None:
        part = records(minutes)
        events = [Event(record["pump"], record, record["at"]) for record in part]
        events += [Event(partition, value, ms) for partition, _, value, ms in rejected(minutes)]
        # If a new partition rejects the first request, a second request in flight could overtake it.
        self._broker.send(self._topic, events, **{"max.in.flight": 1})
        earlier = self._sent[-1].total if self._sent else 0
        wanted = sum(record["is_wanted"] for record in part) // len(PARTITIONS)
        self._sent.append(checks.Sent(time.time(), earlier + wanted))

    def _start(self, address: str) -> Collector:
        config = self._scenario.config | {"bootstrap.servers": address, "group.id": self._group}
        collector = Collector(self._scenario, config, self._topic, self._folder, self._storage.url)
        self._collectors.append(collector)
        return collector

    def _stop(self, collector: Collector) -> None:
        collector.process.terminate()
        collector.process.join(self._patience_s)
        if collector.process.is_alive():
            raise Stalled(f"the collector has not ended within {self._patience_s} s after SIGTERM")
        checks.check_exit_code(collector.process.exitcode)
        self._collectors.remove(collector)
        self._checked_snapshot()

    def _wait_until_idle(self) -> None:
        sent_at = self._sent[-1].at
        self._wait_until(lambda snapshot: snapshot.is_idle_after(sent_at), "the collector has not caught up")

    def _wait_until(self, condition: Callable[[checks.Snapshot], bool], failure: str) -> None:
        deadline = time.monotonic() + self._patience_s
        while True:
            snapshot = self._checked_snapshot()
            if snapshot is not None and condition(snapshot):
                return
            if time.monotonic() > deadline:
                raise Stalled(f"{failure} within {self._patience_s} s")
            for collector in self._collectors:
                if not collector.process.is_alive():
                    checks.check_exit_code(collector.process.exitcode)
                    self.restarts += 1
                    collector.start()
            time.sleep(_PAUSE_S)

    def _checked_snapshot(self) -> checks.Snapshot | None:
        checks.check_log((self._folder / LOG).read_text())
        snapshot = checks.read_snapshot(self._storage)
        if snapshot is not None:
            checks.check_complete_until(snapshot, self._batch)
            checks.check_idle_until(snapshot, self._sent)
        return snapshot
