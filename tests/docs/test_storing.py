"""The advice and the SQL of ``docs/guide/storing.md`` and ``docs/guide/databases.md``, and ``examples/storing``."""

# pytest: slow

from __future__ import annotations

import runpy
import shutil
import sqlite3
import subprocess
from contextlib import closing
from datetime import timedelta
from pathlib import Path
from random import Random

import duckdb
import pandas as pd
import polars as pl
import psycopg
import pyarrow as pa
import pymysql
import pytest
from pyarrow import parquet

from flocktime import Clock, Timestamp
from flocktime.integrations.psycopg import register
from tests.docs.pages import blocks, source
from tests.repository import ROOT

EXAMPLES = ROOT / "examples" / "storing"
RECIPES = runpy.run_path(str(EXAMPLES / "data_frames.py"))


def time_in(database: str) -> str:
    """The guide's expression for the time of the column ``at``."""
    (line,) = [line for line in source("guide/storing.md", "to_timestamp").splitlines() if database in line]
    return line.partition("--")[0]


def test_postgresql(postgres: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """After ``register()``, timestamps are parameters that sort in order, and the guide's SQL extracts their time."""
    monkeypatch.setenv("PGHOST", postgres)
    monkeypatch.setenv("PGUSER", "postgres")
    with psycopg.connect("dbname=postgres", autocommit=True) as connection:
        connection.execute("CREATE DATABASE shop")
    first, second = Clock().now_many(2)
    register()
    with psycopg.connect("dbname=shop") as connection:
        connection.execute("CREATE TABLE payments (at bytea PRIMARY KEY, amount int)")
        connection.execute("INSERT INTO payments VALUES (%s, 5), (%s, 7)", (second, first))
        rows = connection.execute("SELECT at, amount FROM payments WHERE at >= %s ORDER BY at", (first,)).fetchall()
        assert [(Timestamp.from_bytes(at), amount) for at, amount in rows] == [(first, 7), (second, 5)]

        time = time_in("PostgreSQL")
        assert connection.execute(f"SELECT {time} FROM payments LIMIT 1").fetchone() == (first.to_datetime(),)


def test_mariadb(mariadb: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The bytes of timestamps sort in order, and the guide's SQL extracts their time."""
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".my.cnf").write_text(f"[client]\nsocket={mariadb}\nuser=root\n")
    with pymysql.connect(unix_socket=mariadb, user="root") as connection:
        connection.cursor().execute("CREATE DATABASE shop")
    first, second = Clock().now_many(2)
    with pymysql.connect(read_default_file="~/.my.cnf", database="shop") as connection, connection.cursor() as cursor:
        cursor.execute("CREATE TABLE payments (at binary(16) PRIMARY KEY, amount int)")
        cursor.execute("INSERT INTO payments VALUES (%s, 5), (%s, 7)", (second.to_bytes(), first.to_bytes()))
        cursor.execute("SELECT at, amount FROM payments WHERE at >= %s ORDER BY at", (first.to_bytes(),))
        assert [(Timestamp.from_bytes(at), amount) for at, amount in cursor] == [(first, 7), (second, 5)]

        cursor.execute(f"SELECT {time_in('MariaDB')} FROM payments LIMIT 1")
        assert cursor.fetchone() == (str(first.physical_us),)


def test_sqlite() -> None:
    """Timestamps are parameters without any set-up, and a converter reads them back."""
    first, second = Clock().now_many(2)
    sqlite3.register_converter("flocktime", Timestamp.from_bytes)
    with closing(sqlite3.connect(":memory:", detect_types=sqlite3.PARSE_DECLTYPES)) as connection:
        connection.execute("CREATE TABLE payments (at flocktime PRIMARY KEY, amount int)")
        connection.executemany("INSERT INTO payments VALUES (?, ?)", [(second, 5), (first, 7)])
        rows = connection.execute("SELECT * FROM payments WHERE at >= ? ORDER BY at", (first,)).fetchall()
        assert rows == [(first, 7), (second, 5)]


def test_last_write_wins() -> None:
    """If the row is ahead of the clock, the conditional update discards ``now()`` and accepts ``now_after()``."""
    clock, update = Clock(), source("guide/databases.md", "UPDATE notes")
    stored = Clock().now() + timedelta(hours=1)
    with closing(sqlite3.connect(":memory:")) as database:
        database.execute("CREATE TABLE notes (id integer PRIMARY KEY, text text, at blob NOT NULL)")
        database.execute("INSERT INTO notes VALUES (1, 'draft', ?)", [stored])
        assert database.execute(update, {"id": 1, "text": "lost", "new": clock.now()}).rowcount == 0
        assert database.execute(update, {"id": 1, "text": "final", "new": clock.now_after(stored)}).rowcount == 1


def test_the_auto_updating_column() -> None:
    """The fragment extends the guide's complete program."""
    models = source("guide/databases.md", "with_for_update").partition("\nengine = ")[0]
    names = {"clock": Clock()}
    exec(compile(models + source("guide/databases.md", "onupdate="), "databases.md", "exec", dont_inherit=True), names)
    assert names["Order"].changed.onupdate is not None


@pytest.mark.parametrize("name", ["data_frames.py", "millisecond_clock.py"])
def test_the_examples_run(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The assertions of each program hold in an empty folder."""
    monkeypatch.chdir(tmp_path)
    runpy.run_path(str(EXAMPLES / name), run_name="__main__")


def test_javascript() -> None:
    """The example works in Node, whose strings have the order of the timestamps."""
    if not shutil.which("node"):
        pytest.skip("Node is not installed")
    page = ROOT / "docs/reference/integrations.md"
    (block,) = [block for block in blocks(page, page.read_text(encoding="utf-8")) if block.language == "js"]
    done = subprocess.run(["node", "-e", block.code], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


FILE = "payments.parquet"
#: Rows in a row group. DuckDB writes no smaller groups.
GROUP = 2048


def timestamps(count, nulls=0.0):
    """Random timestamps of all epochs and times, which begin with the greatest and the smallest."""
    random = Random(count)
    found = [Timestamp.from_int(bits) for bits in [2**128 - 1, 0, *(random.getrandbits(128) for _ in range(count))]]
    return [None if random.random() < nulls else each for each in found[:count]]


def write_with_duckdb(values):
    with duckdb.connect() as database:
        database.register("payments", pa.table({"at": pa.array(values, pa.binary())}))
        database.execute(f"COPY payments TO '{FILE}' (ROW_GROUP_SIZE {GROUP})")


WRITERS = {
    "Polars": lambda values: pl.DataFrame({"at": values}, {"at": pl.Binary}).write_parquet(FILE, row_group_size=GROUP),
    "pandas": lambda values: pd.DataFrame({"at": values}, dtype=object).to_parquet(FILE, row_group_size=GROUP),
    "DuckDB": write_with_duckdb,
    "pyarrow": lambda values: parquet.write_table(pa.table({"at": pa.array(values, pa.binary(16))}), FILE, GROUP),
}
COLUMNS = {
    "no rows": [],
    "999 rows": timestamps(999),
    "1,000 rows": timestamps(1000),
    "row groups with nulls": timestamps(3 * GROUP, nulls=0.1),
    "only nulls": [None] * 3,
}


def stored(stamps):
    return [None if each is None else each.to_bytes() for each in stamps]


def moments(stamps):
    return [None if each is None else each.to_datetime() for each in stamps]


def microseconds(stamps):
    return [None if each is None else each.physical_us for each in stamps]


@pytest.fixture(params=[(writer, column) for writer in WRITERS for column in COLUMNS], ids=", ".join)
def written(request, tmp_path, monkeypatch):
    """The timestamps of the file that the recipes read."""
    writer, column = request.param
    monkeypatch.chdir(tmp_path)
    WRITERS[writer](stored(COLUMNS[column]))
    assert (parquet.read_metadata(FILE).num_row_groups > 1) == column.startswith("row groups")
    return COLUMNS[column]


def test_polars_extracts_the_times_and_sorts(written) -> None:
    """For files from every library, the rows are in timestamp order, and each row has the time of its timestamp."""
    found = RECIPES["read_with_polars"](FILE)
    expected = [None] * written.count(None) + sorted(each for each in written if each is not None)
    assert found["at"].to_list() == stored(expected)
    assert found["time"].to_list() == moments(expected)


def test_duckdb_extracts_the_times(written) -> None:
    """For files from every library, each row has the time of its timestamp."""
    found = duckdb.sql(f"SELECT *, {time_in('DuckDB')} FROM '{FILE}'")
    assert [time for _, time in found.fetchall()] == moments(written)


def test_numpy_and_pandas_extract_the_times(written) -> None:
    """For files from every library, each row has the time of its timestamp."""
    times, frame = RECIPES["times_of"](parquet.read_table(FILE)["at"]), RECIPES["read_with_pandas"](FILE)
    assert pa.array(times).cast(pa.int64()).to_pylist() == microseconds(written)
    assert [None if time is pd.NaT else time for time in frame["time"]] == moments(written)


@pytest.mark.parametrize("kind", [pa.binary(16), pa.binary(), pa.large_binary()], ids=str)
@pytest.mark.parametrize("parts", [[], [(5, 5)], [(7, 90)], [(3, 20), (20, 20), (51, 100)]], ids=str)
def test_numpy_reads_slices_and_chunks(kind, parts) -> None:
    """A column that shares its memory with other rows has only its own times."""
    stamps = timestamps(100, nulls=0.1)
    array = pa.array(stored(stamps), kind)
    found = RECIPES["times_of"](pa.chunked_array([array[start:end] for start, end in parts], kind))
    expected = [each for start, end in parts for each in stamps[start:end]]
    assert pa.array(found).cast(pa.int64()).to_pylist() == microseconds(expected)


def test_numpy_refuses_values_of_another_length() -> None:
    """A column of text raises an error instead of returning wrong times."""
    with pytest.raises(pa.ArrowInvalid):
        RECIPES["times_of"](pa.chunked_array([[str(Timestamp(1))]]))
