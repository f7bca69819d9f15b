"""Collector processes on PostgreSQL and a real source, and the scenarios that both sources run."""

import json
import signal
from contextlib import ExitStack

import psycopg

from tests.compatibility.versions import started
from tests.ledger.events import Events
from tests.ledger.judging import Ledger, kept_in
from tests.tables.operating import NUMERIC, migrate
from tests.waiting import LIMIT_S, until


class Deployment(ExitStack):
    """``source`` is a ``Stream`` or a ``Topic``. The collectors are killed at the end of the ``with`` block."""

    def __init__(self, source, database, folder, random):
        super().__init__()
        self.source = source
        self.database = database
        self.random = random
        self.url = database.url
        self.log = folder / "collectors.log"
        self._events = Events(random, source.start_ms)
        self._running = []

    def start(self, version="current"):
        """Start a collector, and wait until it works or stands by."""
        arguments = json.dumps({"database": self.url, "source": self.source.arguments})
        with self.log.open("a") as output:
            job = started(version, "tests.ledger.job", arguments, stdout=output, stderr=output)
            self._running.append(self.enter_context(job))
        self.working()
        return self._running[-1]

    def working(self):
        return self.random.choice(self._until(lambda: self.source.working(self._running)))

    def end(self, collector, how=signal.SIGTERM):
        self._running.remove(collector)
        collector.send_signal(how)
        collector.wait(LIMIT_S)

    def freeze(self, collector):
        """Pause a collector until the others have taken over, and have read further events."""
        collector.send_signal(signal.SIGSTOP)
        self.send()
        self.catch_up()
        collector.send_signal(signal.SIGCONT)

    def send(self):
        # Kafka's commit guard waits for a usable event after each start.
        self.source.send(self._events.take(150) + self._events.usable())

    def trim(self):
        """A subclass can delete the events that neither a restart nor the next backup needs."""

    def catch_up(self):
        self._until(lambda: sum(records for records, _, _ in self.database.counts()) == len(self._events.all))

    def check_ledger(self):
        """Close all windows, and check that each event is either counted or kept, exactly once."""
        self.source.send(self._events.usable() + self._events.closing())
        self.catch_up()
        self._until(lambda: not self.database.sql("SELECT 1 FROM results WHERE kind = 'early'"))
        while self._running:  # A collector stores its remaining output when it stops.
            self.end(self._running[0])
        Ledger(self.database, self._events.all).check_exact()

    def _until(self, condition):
        def has_ended():
            return any(collector.poll() is not None for collector in self._running)

        found = until(
            lambda: has_ended() or condition(),
            self.log.read_text,
            pause_s=0.05,
            ignoring=[psycopg.errors.UndefinedTable],
        )
        assert not has_ended(), self.log.read_text()
        return found


def survive_accidents(deployment, rounds):
    """In each round, one of two collectors is killed, stopped and frozen while events arrive, and the database is restored."""
    database = deployment.database
    deployment.start()
    deployment.start()
    deployment.send()
    deployment.catch_up()
    accidents = ["kill", "stop", "freeze", "restore"] * rounds
    deployment.random.shuffle(accidents)
    for accident in accidents:
        deployment.trim()
        with database.connection.transaction():
            database.sql("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            backup = database.back_up()
        victim = deployment.working()
        deployment.send()
        if accident == "freeze":
            deployment.freeze(victim)
        elif accident == "restore":
            deployment.catch_up()
            with database.connection.transaction():
                database.sql("SELECT pg_advisory_xact_lock(hashtext('flocktime '), 0); LOCK TABLE flocktime_progress")
                database.restore(backup)
        else:
            deployment.end(victim, signal.SIGKILL if accident == "kill" else signal.SIGTERM)
            deployment.start()
    deployment.check_ledger()


def upgrade(deployment, *, may_create_tables):
    """Replace a collector of the previous release while events arrive, roll back after a kill, and upgrade again."""
    database = deployment.database
    if not may_create_tables:
        deployment.url = migrate(database, NUMERIC)
    collector = deployment.start("previous")
    deployment.send()
    deployment.catch_up()
    for version, how in ("current", signal.SIGTERM), ("previous", signal.SIGKILL), ("current", signal.SIGKILL):
        successor = deployment.start(version)
        deployment.send()
        deployment.end(collector, how)
        deployment.send()
        deployment.catch_up()
        collector = successor
    deployment.check_ledger()
    assert kept_in(database)
