"""``follow`` keeps its lease during a slow transaction, but the transaction never depends on Redis."""

import sqlite3
import threading
from contextlib import closing
from types import SimpleNamespace

import pytest

import flocktime.stream as fs
from flocktime.stream._table import pending, progress, transactions
from flocktime.stream._table.sqlite import SQLite
from flocktime.stream._table.statements import UPSERT_IF_CHANGED
from flocktime.stream.redis import results
from flocktime.stream.redis._collecting import checkpoints, collector, following, lease
from flocktime.stream.redis._collecting.renewal import Renewal
from flocktime.stream.redis._scripts import RENEW, SAVE
from tests.redis_streams.collecting import CHECKPOINT, PAST, RUNNING_COUNT, fill, set_constants
from tests.waiting import LIMIT_S, until

pytestmark = [pytest.mark.processes, pytest.mark.parametrize("database", ["sqlite"], indirect=True)]

KEYS = 5
MINUTES = fs.Stream().window(fs.Tumbling(60), by="key").agg(n=fs.count())


@pytest.fixture
def follow(client, database, monkeypatch):
    """Stores five rows, with one statement for each row. The argument is called after each of those statements."""
    clock = SimpleNamespace(now=0)
    stop = threading.Event()
    execute = SQLite.execute
    set_constants(monkeypatch.setattr, SAVE_EVERY_S=3600)  # A checkpoint would split the transaction.
    monkeypatch.setattr(pending, "ROWS_PER_STATEMENT", 1)
    monkeypatch.setattr(transactions, "RETRY_S", 0)
    monkeypatch.setattr("flocktime.stream.redis._collecting.steps.time", SimpleNamespace(sleep=lambda _: stop.set()))
    for module in progress, transactions, lease:
        monkeypatch.setattr(module, "monotonic", lambda: clock.now)
    for key in range(KEYS):
        fill(client, 1, start=PAST, key=key)

    def run(after_row):
        def observed(statements):
            for statement in statements:
                yield statement
                if statement[0] == UPSERT_IF_CHANGED:
                    after_row(clock)

        monkeypatch.setattr(SQLite, "execute", lambda self, statements: execute(self, observed(statements)))
        with fs.Table(database.url, "results") as table:
            table.follow(results(MINUTES, client, "events", name="test", retention=None, stop=stop))

    return run


@pytest.fixture
def instant_renewals(monkeypatch):
    """Each renewal ends before the next statement, because the collector skips a renewal while the previous one runs."""
    start = Renewal.start

    def start_and_wait(renewal):
        start(renewal)
        renewal._thread.join()

    monkeypatch.setattr(Renewal, "start", start_and_wait)


def serial(client):
    """Each renewal of the lease increases it."""
    return int(client.hget(CHECKPOINT, "serial"))


def outage():
    error = sqlite3.OperationalError("database is locked")
    error.sqlite_errorname = "SQLITE_BUSY"
    return error


@pytest.mark.usefixtures("instant_renewals")
def test_a_slow_transaction_renews_the_lease(client, database, follow, caplog):
    """Each statement takes two seconds. Afterwards, the collector still owns its lease."""
    serials = []

    def take_two_seconds(clock):
        serials.append(serial(client))
        clock.now += 2

    follow(take_two_seconds)
    assert serials == [serials[0] + number for number in range(KEYS)]
    assert (len(database.keys()), caplog.text) == (KEYS, "")


@pytest.mark.usefixtures("instant_renewals")
def test_attempts_that_fail_at_once_do_not_renew_the_lease(client, follow):
    """A healthy standby must be able to take over."""
    serials = []

    def fail_five_times(clock):
        clock.now += 2
        if len(serials) < 5:
            serials.append(serial(client))
            raise outage()

    follow(fail_five_times)
    assert serials == [serials[0]] * 5


@pytest.mark.usefixtures("instant_renewals")
def test_only_two_slow_attempts_renew_the_lease(client, follow):
    """Each of five attempts fails at its second row."""
    serials = []

    def fail_at_the_second_row(clock):
        clock.now += 2
        serials.append(serial(client))
        if len(serials) <= 10 and len(serials) % 2 == 0:
            raise outage()

    follow(fail_at_the_second_row)
    assert serials[-1] == serials[0] + 2


def test_the_transaction_commits_after_redis_has_lost_its_entries(client, database, follow):
    """The rows are then the only copy of those results."""

    def lose_everything(clock):
        clock.now += 2
        client.flushall()

    follow(lose_everything)
    assert len(database.keys()) == KEYS


def test_the_transaction_commits_while_redis_hangs(client, database, follow, monkeypatch):
    """PostgreSQL would end a transaction that waits for Redis. Here the renewal returns only after the commit."""
    execute_command = client.execute_command
    has_hung = threading.Event()

    def hang_until_the_commit(*arguments, **options):
        if RENEW in arguments and threading.current_thread().name == "flocktime-lease":
            with closing(sqlite3.connect(database.url, timeout=LIMIT_S)) as reader:
                until(lambda: reader.execute("SELECT count(*) FROM results").fetchone() == (KEYS,))
            has_hung.set()
        return execute_command(*arguments, **options)

    def take_two_seconds(clock):
        clock.now += 2

    monkeypatch.setattr(client, "execute_command", hang_until_the_commit)
    follow(take_two_seconds)
    assert has_hung.is_set()


@pytest.mark.parametrize("save_s", [11, 120])
def test_checkpoints_are_at_most_four_minutes_apart(client, database, monkeypatch, save_s):
    """That holds for a large state, and after a save that a starved machine has made slow."""
    clock = SimpleNamespace(now=0)
    saves = []
    execute_command, save_state = client.execute_command, checkpoints.runs.save

    def slow_save(*arguments, **options):
        clock.now += save_s
        return save_state(*arguments, **options)

    def note_saves(*arguments, **options):
        if SAVE in arguments:
            saves.append(clock.now)
        return execute_command(*arguments, **options)

    def pause(_seconds):
        clock.now += 10
        fill(client, 1)

    for module in checkpoints, collector, following:
        monkeypatch.setattr(module, "monotonic", lambda: clock.now)
    monkeypatch.setattr(following, "STATE_BYTES_PER_S", 1)
    monkeypatch.setattr(checkpoints.runs, "save", slow_save)
    monkeypatch.setattr(client, "execute_command", note_saves)
    monkeypatch.setattr("flocktime.stream.redis._collecting.steps.time", SimpleNamespace(sleep=pause))
    stop = SimpleNamespace(is_set=lambda: len(saves) >= 2)
    with fs.Table(database.url, "results") as table:
        table.follow(results(RUNNING_COUNT, client, "events", name="test", retention=None, stop=stop))
    assert saves[1] - saves[0] == 240 + save_s
