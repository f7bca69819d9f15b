"""One history: writes and interrupted pulls in a random order, and then pulls until nothing changes.

The message of a failure begins with its kind: stuck, diverged, lost or refused.
"""

from __future__ import annotations

from contextlib import suppress
from itertools import count, permutations
from unittest.mock import patch

from flocktime import Clock
from flocktime.integrations.replication import ReplicationError, _rules
from flocktime.testing import ManualSource
from tests.orms.histories.model import Model
from tests.orms.histories.schema import TABLES
from tests.orms.histories.writer import COMMON_VALUES, Writer

TRANSACTIONS = 45
ROUNDS = 10
#: The largest skew is beyond the drift limit, so the other clocks do not follow it.
SKEWS_US = [0, 0, 50_000, 5_000_000, 86_400_000_000]
START_US = 1_800_000_000_000_000


class History:
    def __init__(self, replicas, rng, writers):
        self.replicas, self.rng = replicas, rng
        self.model, self.steps, self.numbers = Model(), [], count(COMMON_VALUES)
        self.writers = [Writer(self, replica) for replica in replicas[:writers]]
        self.sources = [ManualSource(START_US) for _ in replicas]
        for replica, source in zip(replicas, self.sources, strict=True):
            source.advance(rng.choice(SKEWS_US))
            replica.clock = Clock(node=rng.getrandbits(31), source=source)

    def log(self, replica, step):
        self.steps.append(f"{self.replicas.index(replica)}: {step}")

    def run(self):
        with patch.object(_rules, "SENT_ROWS", self.rng.choice([2, 5, 500])):
            self.populate()
            for _ in range(TRANSACTIONS):
                self.step()
            self.cure()
            self.converge()
        self.check()

    def populate(self):
        """Start with shared rows, so that the writers meet."""
        first, *others = self.replicas
        for table in TABLES.values():
            for _ in range(3):
                self.writers[0].add(table, first.live(table).values())
        for replica in others:
            replica.pull_tables(TABLES, first.fetch, first.name)

    def step(self):
        for source in self.sources:
            source.advance(10_000)
        self.rng.choice(self.writers).transact()
        if self.rng.random() < 0.1:
            self.cure()
        if self.rng.random() < 0.3:
            with suppress(ConnectionError):
                self.disturbed_pull(*self.rng.sample(self.replicas, 2))

    def disturbed_pull(self, receiver, sender):
        """The connection may break at one request, and any database may be written before another."""
        requests, broken, written = count(), self.rng.randrange(25), self.rng.randrange(25)

        def fetch(model, since):
            request = next(requests)
            if request == broken:
                self.log(receiver, f"is interrupted at {model.__name__}")
                raise ConnectionError
            if request == written:
                self.rng.choice(self.writers).transact()
            batch = sender.fetch(model, since)
            receiver.model(model.__name__)  # the replicas share their models, which need the receiver's clock again
            return batch

        error = self.pull(receiver, sender, fetch)
        # A relay that was interrupted may lack the write that has freed a value. The only writer never does.
        if [sender] == [writer.replica for writer in self.writers]:
            assert error is None, f"stuck: {error}"

    def pull(self, receiver, sender, fetch):
        """Returns the error if a table stops."""
        self.log(receiver, f"pulls from {self.replicas.index(sender)}")
        try:
            receiver.pull_tables(self.rng.sample(list(TABLES), len(TABLES)), fetch, sender.name)
        except ReplicationError as error:
            self.log(receiver, f"stops: {error}")
            return error
        return None

    def cure(self):
        """End each real collision once, in one database, by changing or deleting a row through the ORM."""
        for table in TABLES.values():
            for rows in self.model.collisions(table):
                for row in self.rng.sample(rows, len(rows) - 1):
                    self._cure_row(table, row["id"])

    def _cure_row(self, table, key):
        if self.model.rows(table)[key]["deleted"]:
            return
        owners = [writer for writer in self.writers if key in writer.replica.live(table)]
        # With skewed clocks, only a write on top of the latest version is sure to win.
        writer = max(owners, key=lambda owner: owner.replica.rows(table)[key]["sync_version"])
        self.log(writer.replica, "cures a collision")
        self.rng.choice([writer.step_aside, writer.delete])(table, key)

    def converge(self):
        for _ in range(ROUNDS):
            before = self.contents()
            errors = [self.pull(receiver, sender, sender.fetch) for receiver, sender in permutations(self.replicas, 2)]
            after = self.contents()
            if not any(errors) and all(rows == copies[0] for copies in after.values() for rows in copies):
                return
            if after == before:
                assert not any(errors), f"stuck: {next(filter(None, errors))}"
                return
        raise AssertionError(f"diverged: rows still change after {ROUNDS} rounds")

    def contents(self):
        return {table: [replica.rows(table) for replica in self.replicas] for table in TABLES.values()}

    def check(self):
        for table, (first, *others) in self.contents().items():
            for other in others:
                different = [
                    (first.get(key), other.get(key)) for key in first | other if first.get(key) != other.get(key)
                ]
                assert not different, f"diverged: {table.name} has {different}"
            self.model.check(table, first)
