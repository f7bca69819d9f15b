"""A migration changes the result table in PostgreSQL while a collector runs."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from flocktime.stream._table.postgresql_bulk import MANY_ROWS
from flocktime.stream._table.statements import columns
from tests.tables.claiming import claimed, create
from tests.tables.operating import migrate
from tests.tables.storage import pane
from tests.tables.watching import WAITING_FOR_US
from tests.waiting import until

pytestmark = [pytest.mark.processes, pytest.mark.parametrize("database", ["postgresql"], indirect=True)]


def store_many_rows(claim):
    for key in range(MANY_ROWS):
        claim.add(pane(key))
    claim.commit()


@contextmanager
def blocked_by(database, statement):
    """Begin a migration with this statement, and enter the block once a collector waits for it. Both then commit."""
    claim = claimed(database, "results")
    with ThreadPoolExecutor(1) as pool:
        with database.connection.transaction():
            database.sql(statement)
            storing = pool.submit(store_many_rows, claim)
            until(lambda: storing.done() or database.sql(WAITING_FOR_US))
            assert not storing.done(), storing.exception()
            yield
        storing.result()


@pytest.fixture(params=["results", "child"])
def migrated(request, database):
    """The name of the table that the migration changes: the result table, or its only partition."""
    if request.param == "child":
        create(database, "results", "timestamptz", "PARTITION BY RANGE (window_start)")
        database.sql("CREATE TABLE child PARTITION OF results DEFAULT")
    return request.param


def test_a_waiting_collector_cannot_deadlock_a_migration(database, migrated):
    """A collector that waits for ``CREATE INDEX`` holds no lock that a later ``ALTER TABLE`` needs."""
    with blocked_by(database, f"CREATE INDEX ON {migrated} (window_end)"):
        # PostgreSQL could resolve a deadlock by aborting the collector, whose retry would hide the fault.
        assert not database.sql(f"""SELECT mode FROM pg_locks
            WHERE granted AND relation = to_regclass('{migrated}') AND pid IN ({WAITING_FOR_US})""")
        database.sql(f"ALTER TABLE {migrated} ALTER kind SET NOT NULL")
    assert len(database.rows()) == MANY_ROWS


def test_a_new_trigger_does_not_see_later_rows(database, migrated):
    """A trigger that is committed while the collector waits fires after each single row."""
    database.sql("""CREATE TABLE seen (rows bigint);
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN INSERT INTO seen SELECT count(*) FROM results; RETURN NULL; END $$""")
    with blocked_by(database, f"CREATE INDEX ON {migrated} (window_end)"):
        database.sql(f"CREATE TRIGGER note AFTER INSERT ON {migrated} FOR EACH ROW EXECUTE FUNCTION note()")
    assert database.sql("TABLE seen ORDER BY rows") == [(rows,) for rows in range(1, MANY_ROWS + 1)]


def test_an_idle_collector_does_not_wait_for_an_index(database):
    """A collector without new rows commits its progress while an index is built."""
    claim = claimed(database, "results")
    with database.connection.transaction():
        database.sql("CREATE INDEX ON results (window_end)")
        claim.progress.counts["records"] = 7
        claim.commit()
        assert database.counts() == [(7, 0, 0)]


def test_the_table_lock_needs_no_further_privilege(database):
    """A role whose ``INSERT`` and ``UPDATE`` privileges cover only columns can store many rows."""
    database.url = migrate(database)
    names = ", ".join(columns("timestamptz", "jsonb"))
    database.sql(f"""REVOKE INSERT, UPDATE ON results FROM collector;
        GRANT INSERT ({names}), UPDATE (value, kind, revision) ON results TO collector""")
    store_many_rows(claimed(database, "results"))
    assert len(database.rows()) == MANY_ROWS
