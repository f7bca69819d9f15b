"""``Table`` refuses what would lose rows, and then changes nothing."""

import sqlite3
import sys
import traceback
from datetime import timedelta
from pathlib import Path

import pytest

import flocktime.stream as fs
from tests.tables.storage import START, pane


def test_another_run_is_refused_until_the_rows_are_handed_over(database):
    """After the steps in the error, the former run is refused, even if it is still running."""
    first, second = database.table("first"), database.table("second")
    first.write(pane("a"))
    for store in second.write, database.table(run=None).replace:
        with pytest.raises(ValueError, match="rows of the run 'own:first'"):
            store([pane("b")])
    database.sql("UPDATE results SET run = 'own:second'")
    second.write(pane("c"))
    with pytest.raises(ValueError, match="rows of the run 'own:second'"):
        first.write(pane("d"))
    assert database.keys() == ["a", "c"]


def test_a_foreign_table_is_refused(database):
    """Not even an empty batch deletes its rows."""
    database.sql("CREATE TABLE results (key text, run text)")
    database.sql("INSERT INTO results VALUES ('a', 'batch')")
    batch = database.table(run=None)
    for store, panes in (database.table().write, [pane(1)]), (batch.replace, [pane(1)]), (batch.replace, []):
        with pytest.raises(ValueError, match="lacks the columns.*key_id"):
            store(panes)
    assert database.sql("SELECT * FROM results") == [("a", "batch")]


def test_wrong_calls_change_nothing(database):
    """Each error names the right call."""
    batch, live, day = database.table(run=None), database.table(), timedelta(days=1)
    batch.replace([pane("a")])
    naive = START.replace(tzinfo=None)
    for error, message, call in [
        (TypeError, "needs a table with run=", lambda: batch.write(pane("b"))),
        (TypeError, "not for collectors", lambda: live.replace([])),
        (TypeError, "one whole result", lambda: live.write(iter([pane("b")]))),
        (TypeError, "only panes, not Aside", lambda: live.write([pane("b"), fs.Aside({}, 0, "bad")])),
        (TypeError, "cannot store object", lambda: batch.replace([pane("b", n=object())])),
        (TypeError, "run cannot be this generator", lambda: database.table(each for each in [])),
        (TypeError, "time zone", lambda: batch.replace([], between=(naive, naive + day))),
        (TypeError, "two datetimes", lambda: batch.replace([], between=START)),
        (TypeError, "like the start of a window", lambda: batch.replace([pane("b")], between=(0, 9))),
        (TypeError, "cannot store generator", lambda: batch.replace([pane("b", n=(each for each in "a"))])),
        (TypeError, "path or a postgresql:// URL, not Connection", lambda: fs.Table(database.connection, "results")),
        (ValueError, "later end", lambda: batch.replace([], between=(START, START - day))),
        (ValueError, "finite", lambda: batch.replace([], between=(0, float("inf")))),
        (ValueError, "not between", lambda: batch.replace([pane("b")], between=(START - day, START))),
        (ValueError, "window_start numeric", lambda: batch.replace([pane("b")._replace(start=0, end=1)])),
        (ValueError, "lowercase letters", lambda: fs.Table(database.url, 'x"; DROP TABLE results; --')),
        (ValueError, "is closed", lambda: live.close() or live.write(pane("b"))),
    ]:
        with pytest.raises(error, match=message):
            call()
    assert database.keys() == ["a"]


def test_a_result_of_kafka_needs_its_partition():
    """Without it, the partitions would overwrite each other's rows."""
    pytest.importorskip("confluent_kafka")
    from flocktime.stream.kafka import results

    source = results(
        fs.Stream(max_delay=1).window(fs.Tumbling(1)).agg(n=fs.count()), {"group.id": "g", "bootstrap.servers": ""}, "t"
    )
    with pytest.raises(TypeError, match="one whole result"):
        fs.Table(":memory:", "results", run=source).write([pane("a")])
    with pytest.raises(TypeError, match="not for collectors"):
        fs.Table(":memory:", "results").replace(source)


@pytest.mark.parametrize(
    "arguments",
    [
        ("", "t"),
        ("sqlite://", "t"),
        ("mysql://user:secret@/shop", "t"),
        ("dbname=shop password=secret", "t"),
        (" postgresql://user:secret@/shop", "t"),
        ("user:secret@shop", "t"),
        ("missing/password=secret", "t"),
        (Path("postgresql://user:secret@/shop"), "t"),
        ("t", "postgresql://user:secret@/shop"),
        ("postgresql://user:secret%zz@/shop?host=/missing", "t"),
        ("postgresql://user:a@secret@/shop?host=/missing", "t"),
        ("postgresql://user:secret/a@/shop?host=/missing", "t"),
        ("postgresql://user:secret@[/shop?host=/missing", "t"),
    ],
)
def test_no_error_shows_a_password(arguments, tmp_path, monkeypatch):
    """A malformed URL does not become the name of an SQLite file either."""
    if str(arguments[0]).startswith("postgresql://"):
        pytest.importorskip("psycopg")
    monkeypatch.chdir(tmp_path)
    with pytest.raises((ValueError, sqlite3.OperationalError)) as refused:
        fs.Table(*arguments)
    assert "secret" not in "".join(traceback.format_exception(refused.value))
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize("option", ["supa", "pgbouncer", "schema"])
def test_an_unknown_option_is_named(option):
    """Some providers add such options to their URLs."""
    pytest.importorskip("psycopg")
    with pytest.raises(ValueError, match=f"remove the option '{option}'"):
        fs.Table(f"postgresql://user:secret@/shop?host=/nowhere&{option}=x", "results")


def test_a_missing_driver_is_reported_with_the_command_that_installs_it(monkeypatch):
    """psycopg is optional, so a user of SQLite can lack it."""
    monkeypatch.setitem(sys.modules, "psycopg", None)
    with pytest.raises(ImportError, match=r"pip install 'psycopg\[binary\]'"):
        fs.Table("postgresql:///shop?host=/nowhere", "results")


def test_wrong_times_in_between_are_shown():
    """It is not the tuple that is wrong."""
    with pytest.raises(TypeError, match="got '2026-01-01' and None"):
        fs.Table(":memory:", "results").replace([], between=("2026-01-01", None))


@pytest.mark.parametrize("name", ["flocktime_progress", "flocktime_checkpoints", "flocktime_asides"])
def test_the_tables_of_follow_are_refused(name, tmp_path):
    """Results under these names would stop every collector of the database."""
    with pytest.raises(ValueError, match=f"{name}.*choose another name"):
        fs.Table(tmp_path / "results.db", name)
