"""A standby is refused if a running collector stores the same name in another table, and in no other case."""

import json
import threading
from contextlib import ExitStack

import pytest

import flocktime.stream as fs
from flocktime.stream._table import progress
from flocktime.stream._table.sqlite import SQLite
from flocktime.stream.redis import results
from flocktime.stream.redis._collecting import other_table
from tests.redis_streams.collecting import CHECKPOINT, QUICK, fill, set_constants
from tests.redis_streams.following import FUTURE, MINUTES, only_sqlite
from tests.waiting import until

pytestmark = pytest.mark.processes


class Follower:
    """Runs ``follow`` in a thread, and counts how often it has looked at the holder of the lease."""

    def __init__(self, client, url, name):
        self.error = None
        self.looks = 0
        self._stop = threading.Event()
        source = results(MINUTES, client, "events", name="test", retention=None, stop=self._stop)
        self._thread = threading.Thread(target=self._run, args=[url, name, source], daemon=True)
        self._thread.follower = self
        self._thread.start()

    def _run(self, url, name, source):
        try:
            with fs.Table(url, name) as table:
                table.follow(source)
        except Exception as error:
            self.error = error

    def check_stands_by(self, client=None):
        """With a client, also wait for several commits of the holder."""
        for _ in range(4):
            looks = self.looks
            report = client and client.hget(CHECKPOINT, "table")
            until(lambda: self.error or self.looks > looks)  # noqa: B023  # called at once
            until(lambda: client is None or client.hget(CHECKPOINT, "table") != report)  # noqa: B023
        assert self.error is None

    def stop(self):
        self._stop.set()
        until(lambda: not self._thread.is_alive())


@pytest.fixture
def start(client, monkeypatch):
    """Starts a collector. The stream has one closed window, and then stays idle."""
    set_constants(monkeypatch.setattr, **QUICK)
    monkeypatch.setattr(progress, "HEARTBEAT_S", 0.02)
    look = other_table.OtherTableCheck.look

    def counted(check, **options):
        yield from look(check, **options)
        threading.current_thread().follower.looks += 1

    monkeypatch.setattr(other_table.OtherTableCheck, "look", counted)
    fill(client, 2, start=FUTURE, step=120_000, key=1)
    with ExitStack() as stack:

        def start_one(url, name="results"):
            follower = Follower(client, url, name)
            stack.callback(follower.stop)
            return follower

        yield start_one


@pytest.fixture
def first(start, client, database):
    follower = start(database.url)
    until(lambda: client.hget(CHECKPOINT, "followed") == f"{FUTURE + 120_000}-0".encode() and database.rows())
    return follower


def check_takes_over(client, database, name="results"):
    fill(client, 1, start=FUTURE + 240_000, key=1)
    until(lambda: database.sql(f"SELECT count(*) FROM {name}") == [(2,)])


@pytest.mark.parametrize("place", ["table", "database"])
def test_a_second_table_is_refused(start, first, client, database, tmp_path, place):
    """The error names the remedies, and the first table continues."""
    second = start(database.url, "second") if place == "table" else start(tmp_path / "other.db")
    until(lambda: second.error)
    with pytest.raises(ValueError, match=r"in another table.*another name.*stop the other table's collectors"):
        raise second.error
    check_takes_over(client, database)
    assert first.error is None


def test_a_standby_may_spell_the_address_differently(start, first, client, database, tmp_path):
    """It stands by, and then takes over. Redis gets no part of an address."""
    url = f"{database.url}&application_name=standby"
    if database.kind == "sqlite":
        (tmp_path / "folder").mkdir()
        url = f"sqlite:///{tmp_path}/folder/../results.db"
    start(url).check_stands_by(client)
    [(details,)] = database.sql("SELECT details FROM flocktime_progress")
    identity, token = client.hget(CHECKPOINT, "table").decode().split()
    assert (identity, len(token)) == (json.loads(details)["identity"], 16)
    first.stop()
    check_takes_over(client, database)


@only_sqlite
def test_a_standby_may_use_a_copy_of_the_database(start, first, client, database, tmp_path):
    """A replica or a backup keeps the identity, even if the collector has restarted since the copy."""
    database.sql(f"VACUUM INTO '{tmp_path}/copy.db'")
    first.stop()
    start(database.url)
    until(lambda: client.hexists(CHECKPOINT, "owner"))
    start(tmp_path / "copy.db").check_stands_by(client)


@only_sqlite
@pytest.mark.parametrize(
    "identity", ["json_remove(details, '$.identity')", "json_set(details, '$.identity', json('[]'))"]
)
def test_a_restore_without_the_identity_keeps_the_standby(start, first, client, database, identity):
    """A backup of 0.15.0 has no identity, so the running collector chooses another. A damaged identity is replaced too."""
    standby = start(database.url)
    standby.check_stands_by(client)
    before = client.hget(CHECKPOINT, "table").split()[0]
    database.sql(f"UPDATE flocktime_progress SET token = 'restored', details = {identity}")
    until(lambda: client.hget(CHECKPOINT, "table").split()[0] != before)
    standby.check_stands_by(client)
    assert first.error is None


@only_sqlite
@pytest.mark.parametrize("procedure", ["switch", "rename"])
def test_a_holder_that_reports_no_commit_is_awaited(start, first, client, database, procedure):
    """That holder was killed, is a loop, or runs 0.15.0. Once its lease ends, the new or renamed table gets all rows."""
    first.stop()
    client.hset(CHECKPOINT, "owner", "another collector")
    if procedure == "rename":
        database.sql("ALTER TABLE results RENAME TO second")
        for table in "flocktime_progress", "flocktime_checkpoints":
            database.sql(f"UPDATE {table} SET table_name = 'second'")
        database.sql("CREATE VIEW results AS SELECT * FROM second")
    start(database.url, "second").check_stands_by()
    client.hdel(CHECKPOINT, "owner")
    until(lambda: database.sql("SELECT 1 FROM flocktime_checkpoints WHERE table_name = 'second'"))
    check_takes_over(client, database, "second")


@only_sqlite
def test_the_last_commit_of_a_stopping_collector_refuses_nobody(start, first, client, database, monkeypatch):
    """The holder releases the lease while the standby reads its own table."""
    take_survey = other_table.take_survey

    def after_a_release(*arguments, **options):
        first.stop()
        return take_survey(*arguments, **options)

    monkeypatch.setattr(other_table, "take_survey", after_a_release)
    second = start(database.url, "second")
    until(lambda: second.error or database.sql("SELECT 1 FROM flocktime_checkpoints WHERE table_name = 'second'"))
    assert second.error is None


@only_sqlite
@pytest.mark.usefixtures("first")
def test_a_standby_survives_an_outage_of_its_database(start, client, database, monkeypatch, caplog):
    """It cannot compare the tables, so it only warns."""

    def unavailable(*_, **__):
        raise ConnectionError

    monkeypatch.setattr(other_table, "take_survey", unavailable)
    monkeypatch.setattr(SQLite, "is_outage", lambda _, error: isinstance(error, ConnectionError))
    start(database.url).check_stands_by(client)
    assert "cannot check the table results while standing by" in caplog.text
