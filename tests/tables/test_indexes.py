"""The cost of a pane in PostgreSQL depends neither on a user's indexes nor on deleted rows. The tests count reads, not time."""

import re
from datetime import timedelta
from pathlib import Path
from unittest.mock import patch

import pytest

from tests.tables.claiming import Claimed
from tests.tables.storage import DISCONNECT_OTHERS, pane

pytestmark = [pytest.mark.processes, pytest.mark.parametrize("database", ["postgresql"], indirect=True)]

REFERENCE = Path(__file__).parents[2] / "docs/reference/tables.md"
KEYS = 1000
ROWS = """SELECT seq_tup_read + (SELECT sum(idx_tup_read) FROM pg_stat_user_indexes WHERE relname = 'results')
    FROM pg_stat_user_tables"""
SEARCHES = "SELECT idx_scan FROM pg_stat_user_tables"
PAGES = "SELECT heap_blks_read + heap_blks_hit + idx_blks_read + idx_blks_hit FROM pg_statio_user_tables"


def reads_of(database, counter, action):
    def total():
        database.sql(DISCONNECT_OTHERS)  # A connection reports as it ends.
        database.sql("SELECT pg_stat_force_next_flush()")
        return database.sql(f"{counter} WHERE relname = 'results'")[0][0]

    before = total()
    action()
    return total() - before


def write(table, panes):
    table.write((0, panes))


def follow(table, panes):
    claim = Claimed(table)
    for claim.progress.sample in panes:
        claim.add(claim.progress.sample)
    claim.commit()


def follow_row_by_row(table, panes):
    with patch("flocktime.stream._table.postgresql_bulk.MANY_ROWS", KEYS + 1):
        follow(table, panes)


@pytest.mark.parametrize("store", [write, follow, follow_row_by_row])
@pytest.mark.parametrize("column", ["window_start", "window_end"])
@pytest.mark.parametrize(("keys", "minutes"), [(0, 0), (10, 300), (KEYS, 3)], ids=str)
def test_an_index_on_a_bound_is_not_used_for_a_pane(database, store, column, keys, minutes):
    """That holds for new windows and for sessions that grow, without statistics, and with statistics that lack the window."""
    table = database.table()
    follow(table, [pane(key, -minute - 1) for minute in range(minutes) for key in range(keys)])
    database.sql(f"ALTER TABLE results SET (autovacuum_enabled = off); CREATE INDEX ON results ({column})")
    if keys:
        database.sql("ANALYZE results")
    new = [pane(key) for key in range(KEYS)]
    grown = [old._replace(end=old.end + timedelta(seconds=1), index=1, replaces=(old,)) for old in new]
    reads = [reads_of(database, ROWS, lambda panes=panes: store(table, panes)) / KEYS for panes in (new, grown)]
    print("rows per pane:", *reads)
    assert max(reads) <= 5


def test_a_new_row_needs_one_search(database):
    """When a window closes, ``follow`` searches the primary key about once for each row, not three times."""
    table = database.table()
    follow(table, [pane(key) for key in range(KEYS)])
    searches = reads_of(database, SEARCHES, lambda: follow(table, [pane(key, 1) for key in range(KEYS)]))
    assert len(database.rows()) == 2 * KEYS
    assert searches < 1.5 * KEYS


def test_a_write_does_not_read_deleted_rows(database):
    """The first keys are deleted, and no vacuum has removed them yet."""
    table = database.table()
    follow(table, [pane(key) for key in range(10_000, 20_000)])
    database.sql("ALTER TABLE results SET (autovacuum_enabled = off)")
    table.write(pane(20_000))
    before = reads_of(database, PAGES, lambda: table.write(pane(20_001)))
    database.sql("DELETE FROM results WHERE key < '19000'")
    assert reads_of(database, PAGES, lambda: table.write(pane(20_002))) < 2 * before


def test_a_write_does_not_scan_the_index_entries_of_its_key(database):
    """The key has a long history in this partition and in a neighbour."""
    table = database.table()
    follow(table, [pane("long", minute) for minute in range(10_000)] + [pane("short")])
    database.sql("ALTER TABLE results SET (autovacuum_enabled = off)")
    for partition in 0, 1:
        short, long = (
            reads_of(database, PAGES, lambda key=key, at=partition: table.write((at, [pane(key, 5000)])))
            for key in ("short", "long")
        )
        assert long < 2 * short


def test_the_advised_index_accepts_a_long_key(database, rng):
    """An ordinary index would refuse that key at each restart."""
    table = database.table()
    table.write(pane("a"))
    database.sql(re.search("`(CREATE INDEX .*?)`", REFERENCE.read_text("utf-8"))[1])
    table.write(pane(key := rng.randbytes(5000).hex(), 1))
    assert database.keys() == ["a", key]
