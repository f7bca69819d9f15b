"""What only PostgreSQL has: connections that break, locks that expire, roles and PgBouncer."""

from concurrent.futures import ThreadPoolExecutor

import pytest

import flocktime.stream as fs
from flocktime.stream._table.postgresql import PostgreSQL
from flocktime.stream._table.postgresql_requests import FROZEN_S
from tests.tables.storage import DISCONNECT_OTHERS, in_postgresql, pane, through_pgbouncer

psycopg = pytest.importorskip("psycopg")

pytestmark = pytest.mark.processes


@pytest.fixture
def database(postgres):
    with in_postgresql(postgres) as database:
        yield database


def test_a_pane_takes_two_round_trips(database, tmp_path):
    """The server ends each reply with ``ReadyForQuery``."""
    table = database.table()
    table.write(pane("a"))
    connection = table._store.database._db.pgconn
    with (tmp_path / "trace").open("w") as trace:
        connection.trace(trace.fileno())
        table.write(pane("b"))
        connection.untrace()
    assert (tmp_path / "trace").read_text().count("ReadyForQuery") == 2


def test_a_write_reconnects(database):
    """Servers and proxies close idle connections."""
    table = database.table()
    for key in "abc":
        database.sql(DISCONNECT_OTHERS)
        table.write(pane(key))
    assert database.keys() == ["a", "b", "c"]


def test_a_frozen_collector_loses_its_lock(database, monkeypatch):
    """Its successor can write, and the collector itself continues after the freeze."""
    frozen, successor = database.table(), database.table()
    frozen.write(pane("a"))
    execute = frozen._store.database.execute

    def freeze_after(statements):
        rows = execute(statements)
        monkeypatch.undo()
        successor.write(pane("b"))
        return rows

    monkeypatch.setattr(frozen._store.database, "_BEGIN", PostgreSQL._BEGIN.replace(f"'{FROZEN_S}s'", "'200ms'"))
    monkeypatch.setattr(frozen._store.database, "execute", freeze_after)
    frozen.write(pane("c"))
    assert database.keys() == ["a", "b", "c"]


def test_a_pane_does_not_read_the_history_of_its_key(database):
    """That holds for a new window and for a repeat."""

    def rows_read():
        database.sql(DISCONNECT_OTHERS)  # A connection reports as it ends.
        counts = "SELECT seq_tup_read + idx_tup_read FROM pg_stat_user_tables JOIN pg_stat_user_indexes USING (relid)"
        return database.sql(counts)[0][0]

    table = database.table()
    table.write([pane("a", minute) for minute in range(1000)])
    before = rows_read()
    for minute in 0, 500, 2000:
        table.write(pane("a", minute))
    assert 0 < rows_read() - before < 50


def test_a_role_needs_no_right_to_create_tables(database):
    """The error contains the statement and the privileges for an administrator."""
    database.sql("CREATE ROLE restricted LOGIN")
    table = fs.Table(database.url.replace("postgres@", "restricted@"), "results", run="test")
    with pytest.raises(psycopg.errors.InsufficientPrivilege) as refused:
        table.write(pane("a"))
    database.sql(refused.value.__notes__[0].partition(": ")[2])
    database.sql("GRANT SELECT, INSERT, UPDATE, DELETE ON results TO restricted")
    table.write(pane("a"))
    assert database.keys() == ["a"]


def test_the_search_path_selects_a_schema(database):
    """A table of the same name in another schema is not touched."""
    database.sql("CREATE SCHEMA reports; CREATE TABLE results (id int)")
    fs.Table(f"{database.url}&options=-csearch_path%3Dreports", "results").replace([pane("a")])
    assert database.sql("SELECT key FROM reports.results") == [("a",)]
    database.sql("DROP SCHEMA reports CASCADE")


def test_collectors_share_the_connections_of_pgbouncer(database, postgres):
    """In transaction mode, each write may get another connection of the server, and leaves no setting on it."""

    def collect(partition):
        with fs.Table(url, "results", run="test") as table:
            for minute in range(20):
                table.write((partition, [pane("a", minute)]))

    with through_pgbouncer(database, postgres) as url, ThreadPoolExecutor(4) as pool:
        list(pool.map(collect, range(4)))
        with psycopg.connect(url) as application:
            assert application.execute("SHOW lock_timeout").fetchone() == ("0",)
    assert len(database.rows()) == 80
