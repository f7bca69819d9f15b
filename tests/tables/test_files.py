"""The paths and files of SQLite. On Windows, ``tmp_path`` has a drive letter, and an open file cannot be removed."""

import sqlite3
import sys
from pathlib import Path

import pytest

import flocktime.stream as fs
from tests.tables.storage import in_sqlite, pane


@pytest.mark.parametrize(
    "spell",
    [Path, str, Path.as_posix, lambda path: f"sqlite:///{path}", lambda path: f"sqlite:///{path.as_posix()}"],
    ids=["path", "text", "slashes", "url", "url-with-slashes"],
)
def test_each_spelling_of_a_path_opens_the_same_file(spell, tmp_path):
    """A drive letter is not taken for the scheme or the user of a URL."""
    folder = tmp_path / "Zoë @ work"
    folder.mkdir()
    with fs.Table(spell(folder / "results.db"), "results") as table:
        table.replace([pane("a")])
    with in_sqlite(folder) as database:
        assert database.keys() == ["a"]


def test_the_file_can_be_removed_after_close(tmp_path):
    """No connection and no write-ahead log remains, although the ``Table`` still exists."""
    path = tmp_path / "results.db"
    table = fs.Table(path, "results", run="test")
    table.write(pane("a"))
    table.close()
    path.unlink()
    assert list(tmp_path.iterdir()) == []


def test_a_journal_that_cannot_be_created_fails_in_the_constructor(tmp_path):
    """Only a busy file postpones the switch to WAL mode. Here, a directory has the journal's name."""
    (tmp_path / "results.db-journal").mkdir()
    with pytest.raises(sqlite3.OperationalError, match="unable to open"):
        fs.Table(tmp_path / "results.db", "results")


def test_a_signal_handler_can_interrupt_close(tmp_path):
    """The handler closes the table too, at each call within ``close``. A lock would deadlock."""
    table = fs.Table(tmp_path / "results.db", "results", run="test")
    sys.setprofile(lambda *_: table.close())
    try:
        table.close()
    finally:
        sys.setprofile(None)
    with pytest.raises(ValueError, match="is closed"):
        table.write(pane("a"))
