"""The recipes for result tables in production, on real Redis and PostgreSQL servers."""

import json
import subprocess
import threading
from types import SimpleNamespace

import psycopg
import pytest
from alembic.autogenerate import compare_metadata
from alembic.config import Config
from alembic.runtime.environment import EnvironmentContext
from sqlalchemy import MetaData, NullPool, create_engine

import flocktime.stream as fs
from flocktime.stream.redis import results
from tests.databases import postgres_tool
from tests.docs.pages import recipe, source
from tests.redis_streams.collecting import fill
from tests.tables.operating import (
    BILL_ASIDES,
    IN_MILLISECONDS,
    NUMERIC,
    PAGE,
    RECOMPUTE,
    final_rows,
    migrate,
)
from tests.tables.storage import FOLLOWED

pytestmark = [pytest.mark.processes, pytest.mark.parametrize("database", ["postgresql"], indirect=True)]

#: 2100-01-01, in seconds. While the ids are ahead of the server's time, they alone decide the log clock.
FUTURE = 4_102_444_800
STREAM = fs.Stream(time="at", max_delay=2)
MINUTES = STREAM.window(fs.Tumbling(60), by="key", lateness=300, late=fs.Every(3600)).agg(n=fs.count())
SESSIONS = STREAM.window(fs.Session(100), by="key", lateness=300).agg(n=fs.count())
TABLES = (*FOLLOWED, "flocktime_asides")
MONTHLY = (
    "window_end, window_start)\n);",
    """window_end, window_start)) PARTITION BY RANGE (window_start);
    CREATE TABLE results_2100_01 PARTITION OF results FOR VALUES FROM ('2100-01-01Z') TO ('2100-02-01Z');""",
)


@pytest.fixture
def follow(client, monkeypatch):
    """Follows the stream to its end."""
    stop = threading.Event()
    monkeypatch.setattr("flocktime.stream.redis._collecting.steps.time", SimpleNamespace(sleep=lambda _: stop.set()))

    def run(url, query=MINUTES, table="results", **options):
        stop.clear()
        source = results(query, client, "events", name="test", retention=None, stop=stop, **options)
        with fs.Table(url, table) as opened:
            opened.follow(source)

    return run


def send(client, key, second, *, arrival=None, **fields):
    """Add an event. Its time and its arrival are in seconds after ``FUTURE``."""
    at = f"2100-01-01T00:{second // 60:02}:{second % 60:02}Z"
    fill(client, 1, start=1000 * (FUTURE + (arrival or second)), key=key, at=at, **fields)


def definitions(database):
    """The columns and indexes of the four tables."""
    columns = database.sql(f"""SELECT table_name, column_name, data_type, is_nullable, column_default
        FROM information_schema.columns WHERE table_name IN {TABLES} ORDER BY table_name, ordinal_position""")
    indexes = database.sql(f"SELECT indexdef FROM pg_indexes WHERE tablename IN {TABLES} ORDER BY indexname")
    return columns, indexes


@pytest.mark.parametrize(("unit", "changes"), [(None, []), ("ms", [NUMERIC])])
def test_the_migration_creates_what_follow_creates(database, follow, unit, changes):
    """The page's statements cannot drift from the product."""
    follow(database.url, fs.Stream(unit=unit).window(fs.Tumbling(60)).agg(n=fs.count()))
    created = definitions(database)
    database.sql(f"DROP TABLE {', '.join(TABLES)}")
    migrate(database, *changes)
    assert definitions(database) == created


def test_a_collector_without_create_recomputes_a_table(client, database, follow):
    """The grants are sufficient, and a view survives."""
    url = migrate(database)
    with psycopg.connect(url) as connection, pytest.raises(psycopg.errors.InsufficientPrivilege):
        connection.execute("CREATE TABLE public.other ()")
    database.sql("CREATE VIEW report AS SELECT key FROM results")
    send(client, "a", 0)
    send(client, "open", 100)
    follow(url)
    database.sql(RECOMPUTE)
    assert database.keys() == []
    follow(url)
    assert database.sql("SELECT * FROM report") == [("a",)]
    assert database.counts() == [(2, 0, 0)]


def test_a_renamed_table_continues_with_its_renamed_checkpoint(client, database, follow):
    """The collector needs no old entry for that."""
    send(client, "a", 0)
    follow(database.url)
    client.xtrim("events", 0, approximate=False)
    database.sql("""ALTER TABLE results RENAME TO renamed;
        UPDATE flocktime_progress SET table_name = 'renamed'; UPDATE flocktime_checkpoints SET table_name = 'renamed'""")
    send(client, "open", 100)
    follow(database.url, table="renamed")
    assert database.sql("SELECT key FROM renamed") == [("a",)]


def test_alembic_drops_only_other_tables(database):
    """Without the recipe, autogenerate drops all five tables too. The recipe hides no table with a similar name."""
    migrate(database, MONTHLY)
    database.sql("CREATE TABLE obsolete (); CREATE TABLE results_archive ()")
    engine = create_engine(database.url.replace("postgresql:", "postgresql+psycopg:"), poolclass=NullPool)
    context = EnvironmentContext(Config(), None)

    def dropped():
        return {table.name for _, table in compare_metadata(context.get_context(), MetaData())}

    with engine.connect() as connection:
        context.configure(connection=connection)
        assert dropped() == {*TABLES, "results_2100_01", "obsolete", "results_archive"}
        recipe(PAGE, "def include_name", context=context, connection=connection, target_metadata=MetaData())
        assert dropped() == {"obsolete", "results_archive"}


def test_a_row_is_final_once_its_lateness_has_passed(client, database, follow):
    """The last correction is included, although its trigger has not fired, and the next event is late."""
    url = migrate(database)
    assert final_rows(database) == []
    send(client, "a", 0)
    send(client, "a", 1, arrival=361)
    follow(url)
    assert (database.rows(), final_rows(database)) == ([("a", {"n": 1})], [])
    send(client, "a", 2, arrival=362)
    follow(url)
    assert final_rows(database) == [("a", {"n": 2})]
    assert database.counts() == [(3, 1, 0)]


def test_final_rows_with_a_unit(client, database, follow):
    """The page's conversion selects the expired window, but not the window that has only closed."""
    url = migrate(database, NUMERIC)
    for key, second in ("expired", 0), ("closed", 60), ("open", 360):
        send(client, key, second)
    follow(url, fs.Stream(unit="ms").window(fs.Tumbling(60), by="key", lateness=300).agg(n=fs.count()))
    assert final_rows(database, IN_MILLISECONDS) == [("expired", {"n": 1})]


def test_a_session_is_final_only_after_the_longest_session(client, database, follow):
    """A late event reopens a session, whose old row then outlasts the lateness."""
    url = migrate(database)
    longest = "'300 seconds'", f"'{300 + 640} seconds'"
    send(client, "a", 0)
    send(client, "a", 90, arrival=110)
    for second in range(180, 541, 90):
        send(client, "a", second)
    follow(url, SESSIONS)
    assert final_rows(database) == [("a", {"n": 1})], "the unchanged statement selects a row that will change"
    assert final_rows(database, longest) == []
    send(client, "open", 1600)
    follow(url, SESSIONS)
    assert final_rows(database, longest) == [("a", {"n": 7})]


def test_each_aside_is_stored_once(client, database, follow):
    """A recomputation adds no row, and keeps the mark of a billed event."""
    url = migrate(database)
    send(client, "a", 0)
    send(client, "a", 1, arrival=400, amount="19.99")
    send(client, "a", 2, arrival=400, amount="\0\ud800", ratio=float("nan"))
    for text in b"\xff\0", b'{"key": "no time"}', b"[" * 5000:
        client.xadd("events", {"json": text}, id=f"{1000 * (FUTURE + 400)}-*")
    follow(url)
    assert database.sql(source(PAGE, "AS example"))[0][:3] == ("late", None, 2)
    billed = database.sql(BILL_ASIDES)
    database.sql(RECOMPUTE)
    follow(url)
    assert database.counts() == [(6, 2, 3)]
    assert database.sql("SELECT count(*), count(handled_at) FROM flocktime_asides") == [(5, 5)]
    late = sorted((record, windows) for reason, record, windows, _ in billed if reason == "late")
    assert [json.loads(record)["amount"] for record, _ in late] == ["19.99", "\0\ud800"]
    assert json.loads(late[0][1]) == [["2100-01-01 00:00:00.000000+00:00", "2100-01-01 00:01:00.000000+00:00"]]


def test_a_recomputation_deletes_the_asides_that_it_counts(client, database, follow):
    """The corrected query accepts the event that the first query has rejected."""
    url = migrate(database)
    send(client, "a", 0, cents=1)
    send(client, "a", 1)
    send(client, "open", 100, cents=1)
    minutes = STREAM.window(fs.Tumbling(60), by="key")
    follow(url, minutes.agg(n=fs.sum(lambda event: event["cents"])))
    database.sql(RECOMPUTE)
    follow(url, minutes.agg(n=fs.sum(lambda event: event.get("cents", 1))))
    assert (database.rows(), database.sql(BILL_ASIDES)) == ([("a", {"n": 2})], [])


def test_each_aside_is_billed_once_while_others_arrive(client, database, follow):
    """An event that is stored during an invoice is on the next invoice, and a failed invoice marks nothing."""
    url = migrate(database)

    def reject(key):
        send(client, key, 0, arrival=400)
        follow(url)

    def bill():
        return [json.loads(record)["key"] for _, record, _, _ in database.sql(BILL_ASIDES)]

    reject("first")
    with database.connection.transaction(force_rollback=True):
        assert bill() == ["first"]
    with database.connection.transaction():
        assert bill() == ["first"]
        reject("second")
    assert bill() == ["second"]
    assert bill() == []


def test_only_asides_that_were_handled_long_ago_are_deleted(client, database, follow):
    """A dismissed event is not billed either."""
    url = migrate(database)
    send(client, "future", 3000, arrival=1)
    send(client, "late", 0, arrival=400)
    follow(url)
    database.sql(source(PAGE, "AND reason = 'future'"))
    for days, reasons in (29, [("future",), ("late",)]), (2, [("late",)]):
        database.sql(f"UPDATE flocktime_asides SET handled_at = handled_at - interval '{days} days'")
        database.sql(source(PAGE, "DELETE FROM flocktime_asides"))
        assert database.sql("SELECT reason FROM flocktime_asides ORDER BY reason") == reasons
    assert [reason for reason, *_ in database.sql(BILL_ASIDES)] == ["late"]


@pytest.mark.parametrize(("may_delete", "counts"), [(True, [2]), (False, [1, 2])])
def test_row_security_needs_a_policy_for_delete(client, database, follow, may_delete, counts):
    """Without that policy, nothing fails, but a session that has grown keeps its old row."""
    url = migrate(database)
    database.sql("""ALTER TABLE results ENABLE ROW LEVEL SECURITY;
        CREATE POLICY reading ON results FOR SELECT USING (true);
        CREATE POLICY inserting ON results FOR INSERT WITH CHECK (true);
        CREATE POLICY updating ON results FOR UPDATE USING (true)""")
    if may_delete:
        database.sql("CREATE POLICY deleting ON results FOR DELETE USING (true)")
    send(client, "a", 0)
    send(client, "open", 250)
    follow(url, SESSIONS)
    send(client, "a", 50, arrival=260)
    follow(url, SESSIONS)
    assert sorted(value["n"] for _, value in database.rows()) == counts


def test_a_partitioned_table_is_restored_into_an_empty_database(client, database, follow, tmp_path):
    """``pg_restore --clean`` fails. After the other restore, the collector continues until a month has no partition."""
    url = migrate(database, MONTHLY)
    send(client, "a", 0)
    send(client, "b", 100)
    follow(url)
    dump = tmp_path / "results.dump"
    subprocess.run([postgres_tool("pg_dump"), "--format=custom", f"--file={dump}", database.url], check=True)
    restore = [postgres_tool("pg_restore"), "--single-transaction", f"--dbname={database.url}", dump]
    refused = subprocess.run([*restore, "--clean", "--if-exists"], capture_output=True, text=True, check=False)
    assert "cannot drop inherited constraint" in refused.stderr
    database.sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
    subprocess.run(restore, check=True)
    send(client, "c", 200)
    follow(url)
    assert database.keys() == ["a", "b"]
    for day in 40, 41:
        fill(client, 1, start=1000 * (FUTURE + 86_400 * day), key="d", at="2100-02-10T00:00:00Z")
    with pytest.raises(psycopg.errors.CheckViolation, match="no partition"):
        follow(url)


def test_a_publication_of_all_tables_includes_the_checkpoints(database, follow):
    """That also holds for a publication that is older than the tables."""
    with database.connection.transaction(force_rollback=True):
        database.sql("CREATE PUBLICATION everything FOR ALL TABLES")
        follow(database.url)
        published = database.sql("SELECT tablename FROM pg_publication_tables")
    assert ("flocktime_checkpoints",) in published
