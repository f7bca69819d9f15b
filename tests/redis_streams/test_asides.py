"""Without ``aside=``, ``follow`` stores each rejected entry of Redis once, and a plain loop raises for a bad record."""

import asyncio
import json
import statistics
from contextlib import aclosing, suppress

import psycopg
import pytest
import redis.asyncio

import flocktime.stream as fs
from flocktime.stream._table import asides, progress
from flocktime.stream._table.postgresql import PostgreSQL
from flocktime.stream._table.transactions import Transactions
from flocktime.stream.redis import RecordsDeleted, results_async
from flocktime.stream.redis._collecting import following
from flocktime.stream.redis._collecting.lease import Lease
from tests.redis_streams.collecting import CHECKPOINT, fill
from tests.redis_streams.following import FUTURE, follow_fixture, only_postgresql, only_sqlite, source_fixture  # noqa: F401
from tests.tables.operating import migrate
from tests.tables.storage import through_pgbouncer

pytestmark = pytest.mark.processes

MINUTES = fs.Stream(time="at", unit="ms", max_delay=1).window(fs.Tumbling(60), by="key")
CENTS = MINUTES.agg(cents=fs.sum(lambda event: event["cents"]))
#: The same query after a correction. It also accepts the field ``amount``.
EITHER = MINUTES.agg(cents=fs.sum(lambda event: event.get("cents") or event["amount"]))


class Killed(BaseException):
    """Ends a collector without its last checkpoint."""


def send(client, second, count=1, **fields):
    """Add events that arrive so many seconds after ``FUTURE``, and return the last id."""
    ms = FUTURE + 1000 * second
    return fill(client, count, start=ms, **{"key": "a", "at": ms, **fields}).decode()


def kept(database, columns="position"):
    return database.sql(f"SELECT {columns} FROM flocktime_asides ORDER BY position")


@pytest.fixture
def follow_until_killed(follow, monkeypatch):
    """Commits after each step, but dies before it stores a checkpoint."""

    def die(*_):
        raise Killed

    def run(query=CENTS):
        with monkeypatch.context() as patch, suppress(Killed):
            patch.setattr(progress, "HEARTBEAT_S", 0)
            patch.setattr(following.TableSink, "save", die)
            follow(query=query)

    return run


def test_each_rejected_event_has_a_row(client, database, follow):
    """Filtered and undecodable entries do not shift the positions, and no malformed entry stops the collector."""
    send(client, 0, cents=1)
    send(client, 1, skip=True)
    broken = client.xadd("events", {"json": b"\xff\0"}, id=f"{FUTURE + 2000}-0").decode()
    bad = send(client, 3, amount="\0\ud800é")
    future = send(client, 4, cents=2, at=FUTURE + 3_600_000)
    late = send(client, 100, cents=3, at=FUTURE)
    follow(query=CENTS, where=lambda event: "skip" not in event)
    assert database.rows() == [("a", {"cents": 1})]
    assert database.counts() == [(6, 1, 3)]
    assert kept(database, "position, reason") == [(broken, "bad"), (bad, "bad"), (future, "future"), (late, "late")]
    records = [json.loads(record) for (record,) in kept(database, "record")]
    assert (records[0], records[1]["amount"]) == ({"json": "\udcff\0"}, "\0\ud800é")
    assert kept(database, "error")[1] == ("KeyError('cents')",)
    assert json.loads(kept(database, "windows")[3][0]) == [[str(FUTURE), str(FUTURE + 60_000)]]


@only_sqlite
def test_only_a_timestamp_makes_equal_entries_one_event(client, database, follow):
    """A writer resends an event under a new id, but another producer's equal entries are separate events."""
    for fields in {"json": "{}"}, {"json": "{}", "flocktime": "2100-01-01T00:00:00Z"}:
        for _ in range(2):
            client.xadd("events", fields)
    follow(query=CENTS)
    send(client, 0, cents=1)
    follow(query=CENTS)
    assert [("flocktime" in record) for (record,) in kept(database, "record")] == [False, False, True]


@only_sqlite
def test_an_aside_function_replaces_the_table(client, database, follow):
    """A program that handles its asides needs no further table."""
    send(client, 0, amount=1)
    found = []
    follow(query=CENTS, aside=found.append)
    assert [each.reason for each in found] == ["bad"]
    assert not database.sql("SELECT 1 FROM sqlite_master WHERE name = 'flocktime_asides'")


@only_sqlite
def test_each_failed_result_has_a_row_without_a_record(client, database, follow):
    """Equal errors of different keys are told apart."""
    for key in "a", "b":
        send(client, 0, key=key, cents=1)
    send(client, 100, cents=1)
    follow(query=MINUTES.agg(spread=fs.apply(statistics.stdev, "cents")))
    rows = database.sql("SELECT record, windows, substr(error, 1, 24) FROM flocktime_asides ORDER BY error")
    window = json.dumps([[str(FUTURE), str(FUTURE + 60_000)]])
    assert rows == [(None, window, f"key '{key}': StatisticsError") for key in "ab"]


@only_sqlite
def test_the_asides_in_a_loops_checkpoint_are_stored(client, database, source, follow):
    """A collector with an ``aside`` function saves the asides that it has not delivered yet."""
    send(client, 0, cents=1)
    send(client, 1, count=2, amount=5)
    with pytest.raises(ZeroDivisionError):
        list(source(CENTS, aside=lambda _: 1 / 0))
    follow(query=CENTS)
    assert [(position, json.loads(record)["amount"]) for position, record in kept(database, "position, record")] == [
        (None, 5),
        (None, 5),
    ]


def test_a_rollback_deletes_the_asides_that_it_counts(client, database, follow, follow_until_killed, monkeypatch):
    """Only the unhandled asides after the checkpoint are deleted, and an event that is still bad returns."""
    monkeypatch.setattr(asides, "PIECE_ROWS", 2)
    before = send(client, 0, amount=100)
    send(client, 1, cents=1)
    follow(query=CENTS)
    handled = send(client, 2, count=5, amount=10)
    bad = send(client, 3)
    follow_until_killed()
    assert len(kept(database)) == 7
    database.sql(f"UPDATE flocktime_asides SET handled_at = CURRENT_TIMESTAMP WHERE position = '{handled}'")
    send(client, 100, cents=1)
    follow(query=EITHER)
    assert database.rows() == [("a", {"cents": 51})]
    assert kept(database) == [(before,), (handled,), (bad,)]


@only_sqlite
def test_an_interrupted_deletion_is_completed(client, database, follow, follow_until_killed, monkeypatch):
    """The lease is renewed between two pieces, and the next collector deletes the remaining pieces."""
    monkeypatch.setattr(asides, "PIECE_ROWS", 2)
    send(client, 0, count=5, amount=1)
    follow_until_killed()

    def die(_):
        raise Killed

    with monkeypatch.context() as patch, pytest.raises(Killed):
        patch.setattr(Lease, "renew_if_due", die)
        follow(query=EITHER)
    assert len(kept(database)) == 4
    follow(query=EITHER)
    assert kept(database) == []


@only_sqlite
@pytest.mark.parametrize("loss", ["first entry", "last entry", "everything"])
def test_asides_stay_if_redis_has_lost_their_entries(client, database, follow, follow_until_killed, loss):
    """Their rows are then the only record of those events."""
    send(client, 0, cents=1)
    follow(query=CENTS)
    first, last = send(client, 1, amount=1), send(client, 2, amount=2)
    follow_until_killed()
    if loss == "first entry":
        client.xtrim("events", 1, approximate=False)
    elif loss == "last entry":
        client.xdel("events", last)
    else:
        client.flushall()
    with suppress(RecordsDeleted):
        follow(query=EITHER)
    assert kept(database) == [(first,), (last,)]


def test_asides_stay_if_an_earlier_entry_was_deleted(client, database, follow, follow_until_killed):
    """The restart cannot reach their entries, and the producer's ``MAXLEN`` deletes those entries next."""
    send(client, 0, cents=1)
    follow(query=CENTS)
    send(client, 1, cents=1)
    bad = send(client, 2, amount=1)
    follow_until_killed()
    client.xtrim("events", 1, approximate=False)
    with pytest.raises(RecordsDeleted):
        follow(query=CENTS)
    assert kept(database) == [(bad,)]


@only_sqlite
def test_asides_stay_after_a_collector_that_stores_none(client, database, follow, follow_until_killed):
    """That collector has passed their entries, so no later restart reads them again."""
    send(client, 0, cents=1)
    bad = send(client, 1, amount=1)
    follow_until_killed()
    follow(query=CENTS, aside=id)
    follow(query=EITHER)
    assert kept(database) == [(bad,)]


def test_the_limit_drops_asides_until_rows_are_deleted(client, database, follow, monkeypatch, caplog):
    """The results continue meanwhile, and an error is logged."""
    monkeypatch.setattr(asides, "MOST_BYTES", 1000)
    monkeypatch.setattr(asides, "is_due", lambda *_: True)
    send(client, 0, cents=1)
    send(client, 1, count=3)
    follow(query=CENTS)
    send(client, 100)
    follow(query=CENTS)
    assert (len(kept(database)), database.keys()) == (3, ["a"])
    assert [each.levelname for each in caplog.records if "further rejected events are lost" in each.message] == [
        "ERROR"
    ]
    database.sql("DELETE FROM flocktime_asides")
    later = send(client, 101)
    follow(query=CENTS)
    assert kept(database) == [(later,)]


def test_the_size_is_estimated_from_a_sample(client, database, follow, monkeypatch):
    """A tenth of the rows shows whether the limit is reached."""
    monkeypatch.setattr(asides, "SAMPLE_ROWS", 200)
    send(client, 0, cents=1)
    send(client, 1, count=2000)
    follow(query=CENTS)
    [(size,)] = database.sql("SELECT sum(size) FROM flocktime_asides")
    for second, limit, rows in (2, 0.8 * size, 2000), (3, 1.2 * size, 2001):
        monkeypatch.setattr(asides, "MOST_BYTES", int(limit))
        send(client, second)
        follow(query=CENTS)
        assert len(kept(database)) == rows


@only_sqlite
def test_a_backlog_of_asides_is_stored_in_bounded_transactions(client, database, follow, monkeypatch):
    """Memory does not grow with the backlog, although no pane and no heartbeat causes a commit."""
    monkeypatch.setattr(progress, "PENDING_BYTES", 1)
    monkeypatch.setattr(progress, "HEARTBEAT_S", 3600)
    sizes = []
    commit = Transactions.commit

    def measured(self, checkpoints, **options):
        sizes.extend(each.kept.size for each in checkpoints)
        commit(self, checkpoints, **options)

    monkeypatch.setattr(Transactions, "commit", measured)
    send(client, 0, count=5000)
    follow(query=CENTS)
    assert len(kept(database)) == 5000
    assert max(sizes) < sum(sizes) / 4


@only_postgresql
def test_a_commit_without_asides_needs_no_further_request(client, database, follow, monkeypatch):
    """Its requests are the same as with an ``aside`` function."""
    requests = []
    commit = Transactions.commit
    original = PostgreSQL._requests

    def counted(self, statements, bind):
        for request in original(self, statements, bind):
            requests.append(request)
            yield request

    def watched(self, checkpoints, **options):
        with monkeypatch.context() as patch:
            patch.setattr(PostgreSQL, "_requests", counted)
            commit(self, checkpoints, **options)

    monkeypatch.setattr(progress, "HEARTBEAT_S", 3600)
    follow(0, 1)
    monkeypatch.setattr(Transactions, "commit", watched)
    follow(2, aside=id)
    with_function = len(requests)
    follow(3)
    assert len(requests) == 2 * with_function > 0


@only_postgresql
def test_asides_are_stored_and_deleted_behind_pgbouncer(client, database, follow, follow_until_killed, postgres):
    """No setting or prepared statement outlasts a transaction."""
    send(client, 0, count=30, amount=1)
    follow_until_killed()
    send(client, 1, count=20)
    with through_pgbouncer(database, postgres) as url:
        follow(query=EITHER, url=url)
    assert len(kept(database)) == 20


@only_postgresql
def test_a_large_batch_is_deleted_within_a_statement_timeout(
    client, database, follow, follow_until_killed, monkeypatch
):
    """A trigger stands in for the timeout: it cancels each statement that deletes more rows than one piece."""
    monkeypatch.setattr(asides, "PIECE_ROWS", 100)
    send(client, 0, count=1050, amount=1)
    follow_until_killed()
    database.sql("""CREATE FUNCTION cancel() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
            IF (SELECT count(*) FROM deleted) > 100 THEN RAISE 'too slow'; END IF; RETURN NULL; END $$;
        CREATE TRIGGER cancel AFTER DELETE ON flocktime_asides REFERENCING OLD TABLE AS deleted EXECUTE FUNCTION cancel()""")
    assert len(kept(database)) == 1050
    follow(query=EITHER)
    assert kept(database) == []


@only_postgresql
@pytest.mark.parametrize("missing", [["flocktime_asides"], ["results", "flocktime_progress", "flocktime_asides"]])
def test_one_error_has_the_statements_for_all_missing_tables(client, database, follow, missing):
    """It is raised before the collector asks for the lease, and its statements are sufficient."""
    url = migrate(database)
    database.sql(f"DROP TABLE {', '.join(missing)}")
    with pytest.raises(psycopg.errors.InsufficientPrivilege) as raised:
        follow(0, url=url)
    assert not client.exists(CHECKPOINT)
    script = raised.value.__notes__[0].partition("DELETE: ")[2]
    assert script.count("CREATE TABLE") == len(missing)
    database.sql(f"{script}; GRANT SELECT, INSERT, UPDATE, DELETE ON {', '.join(missing)} TO collector")
    follow(1, url=url)
    assert database.keys() == ["0"]


@only_postgresql
@pytest.mark.parametrize("privilege", ["SELECT", "INSERT", "DELETE"])
def test_a_missing_privilege_is_found_at_the_start(client, database, follow, privilege):
    """Otherwise the collector would fail at its first rejected event, or at its next restart."""
    url = migrate(database)
    database.sql(f"REVOKE {privilege} ON flocktime_asides FROM collector")
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="needs SELECT, INSERT and DELETE"):
        follow(0, url=url)
    assert not client.exists(CHECKPOINT)


@only_postgresql
def test_the_new_table_gets_the_grants_of_the_checkpoints(database, follow, caplog):
    """A dashboard that may not read the checkpoints stays locked out, and the warning names the role that still reads."""
    for role in "charts", "backup":
        with suppress(psycopg.errors.DuplicateObject):
            database.sql(f"CREATE ROLE {role}")
    database.sql("ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT SELECT ON TABLES TO charts, backup")
    follow(0, aside=id)
    assert "flocktime_asides: backup, charts." in caplog.text
    database.sql("REVOKE ALL ON flocktime_checkpoints FROM charts")
    caplog.clear()
    follow(1)
    follow(2)
    for role, may_read in ("charts", False), ("backup", True):
        assert database.sql(f"SELECT has_table_privilege('{role}', 'flocktime_asides', 'SELECT')") == [(may_read,)]
    assert caplog.text.count("read-only roles") == caplog.text.count("flocktime_asides: backup.") == 1


@only_sqlite
@pytest.mark.parametrize("kind", ["plain", "with a table", "asynchronous"])
def test_a_loop_raises_before_it_passes_a_bad_record(server, client, database, source, kind):
    """The error names the entry, the cause and the remedy, and the corrected query counts the record."""

    async def fetch_one():
        async with redis.asyncio.Redis.from_url(server.url, socket_timeout=5) as own:
            panes = results_async(CENTS, own, "events", name="test", retention=None)
            async with aclosing(panes):
                await anext(panes)

    def loop():
        if kind == "asynchronous":
            return asyncio.run(fetch_one())
        panes = source(CENTS)
        if kind == "with a table":
            database.table(run=panes).close()
        return list(panes)

    send(client, 0, cents=1)
    bad = send(client, 1, amount=10)
    send(client, 100, cents=1)
    with pytest.raises(ValueError, match=f"position {bad}, KeyError: 'cents'.*field names.*aside="):
        loop()
    assert [pane.value for pane in source(EITHER)] == [{"cents": 11}]


def test_a_loop_raises_for_an_undecodable_entry(client, source):
    """Such an entry never reaches the query."""
    entry = client.xadd("events", {"json": "{"}).decode()
    with pytest.raises(ValueError, match=f"position {entry}, JSONDecodeError"):
        list(source())


def test_a_loop_raises_for_an_entry_that_decodes_to_none(client, source):
    """That happens if ``decode`` looks up a renamed field with ``get``. Redis has no tombstones."""
    bad = send(client, 0, cents=1)
    with pytest.raises(ValueError, match=f"position {bad}"):
        list(source(query=CENTS, decode=lambda fields: fields.get("renamed")))


@only_sqlite
def test_the_fields_of_an_entry_that_decodes_to_none_are_stored(client, database, follow):
    """A record of ``null`` could not be billed."""
    send(client, 0, cents=1)
    client.xadd("events", {"renamed": "7"}, id=f"{FUTURE + 1000}-0")
    follow(query=CENTS, decode=lambda fields: json.loads(fields.get("json", "null")))
    assert kept(database, "reason, record") == [("bad", '{"renamed": "7"}')]


def test_a_loop_passes_late_events_and_failed_results(client, source):
    """Neither is a record that the query cannot read."""
    send(client, 0, cents=1)
    send(client, 100, cents=1, at=FUTURE)
    query = MINUTES.agg(spread=fs.apply(statistics.stdev, "cents"))
    assert [pane.value for pane in source(query)] == [{"spread": None}]


def test_an_omitted_window_gets_a_row_without_a_record(client, database, follow):
    """The query begins on a trimmed stream, so its first window may lack events."""
    send(client, 0, 4, cents=1)
    send(client, 120, cents=1)
    send(client, 240, cents=1)
    client.xtrim("events", 4, approximate=False)
    follow(query=CENTS)
    [(record, windows, error)] = kept(database, "record, windows, error")
    assert (record, json.loads(windows)) == (None, [[str(FUTURE), str(FUTURE + 60_000)]])
    assert "Redis has deleted entries that the window of 'a' may need" in error
