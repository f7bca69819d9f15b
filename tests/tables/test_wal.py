"""The size of SQLite's write-ahead log."""

import sqlite3
from contextlib import closing

import flocktime.stream as fs
from tests.tables.storage import pane

LIMIT = 16 * 1024 * 1024


def test_the_wal_shrinks_after_a_long_read(tmp_path):
    """An unfinished cursor makes the WAL grow. Once it is closed, further writes free the space."""
    path, wal = tmp_path / "results.db", tmp_path / "results.db-wal"
    with fs.Table(path, "results", run="test") as table, closing(sqlite3.connect(path)) as reader:
        table.write([pane("a", n=1), pane("b", n=1), pane("c", n=1)])
        cursor = reader.execute("SELECT * FROM results")
        for minute in range(20):
            table.write(pane("large", minute, text="x" * 1_000_000))
        assert wal.stat().st_size > LIMIT
        cursor.close()
        for minute in range(3):
            table.write(pane("small", minute, n=1))
        assert wal.stat().st_size <= LIMIT
