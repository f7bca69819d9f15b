"""The same query on Apache Flink, in Python and in DuckDB. ``./check flink`` runs this, because PyFlink takes 845 MB."""

from __future__ import annotations

import csv
import json
from collections import Counter
from pathlib import Path
from random import Random
from typing import Any

import duckdb
import pytest

pytest.importorskip("pyflink", reason="PyFlink needs an environment of its own: ./check flink")

from examples.flights.flights import read_flights

import flocktime.stream as fs
from flocktime.stream.flink import ArrivalsStepBack, run_on_flink
from tests.docs.pages import source
from tests.flink.clusters import Cluster, environment, until
from tests.flink.topics import running

SECOND = 1_000_000
STREAM = fs.Stream(time="at", arrival="received", unit="us", max_delay=2)
FOLDS = {"n": fs.count(), "total": fs.sum("value"), "mean": fs.mean("value"), "least": fs.min("value")}
TUMBLING = STREAM.window(fs.Tumbling(1, offset=0.25), by="key", lateness=1).agg(**FOLDS)
SLIDING = STREAM.window(fs.Sliding(3, every=1), by="key", lateness=1).agg(**FOLDS)

RECORDS = "`at` BIGINT, received BIGINT, `key` STRING, `value` BIGINT"
RESULTS = "`key` STRING, window_start BIGINT, n BIGINT, total BIGINT, mean DOUBLE, least BIGINT"
Log = list[dict[str, Any]]


def a_log(rng: Random, records: int = 100_000, late: float = 0.65) -> Log:
    """Several records for each millisecond, of which some arrive late."""
    clock, log = 1_700_000_000 * SECOND, Log()
    for _ in range(records):
        clock += rng.randrange(500)
        delay = rng.randrange(3_500_000, 30_000_000) if rng.random() < late else rng.randrange(2_000_000)
        key, value = f"k{rng.randrange(100)}", rng.randrange(-999, 999)
        log.append({"at": clock - delay, "received": clock, "key": key, "value": value})
    return log


def create(on: Any, folder: Path, **options: str) -> None:
    """Create the three tables as CSV files in a folder."""
    (folder / "records").mkdir(parents=True)
    rolling = {f"sink.rolling-policy.{name}-interval": "100 ms" for name in ("rollover", "check")}
    asides = f"{RECORDS}, event_time TIMESTAMP(3), reason STRING"
    for name, columns in {"records": RECORDS, "results": RESULTS, "asides": asides}.items():
        its_options = options if name == "records" else rolling
        storage = {"connector": "filesystem", "path": str(folder / name), "format": "csv", **its_options}
        pairs = ", ".join(f"'{key}' = '{value}'" for key, value in storage.items())
        on.execute_sql(f"CREATE TABLE {name} ({columns}) WITH ({pairs})")


def write(log: Log, file: Path) -> None:
    """Write records to a file that Flink sees when it is complete."""
    hidden = file.with_name(f".{file.name}")
    with hidden.open("w", newline="") as lines:
        csv.writer(lines).writerows(record.values() for record in log)
    hidden.rename(file)


def read(folder: Path) -> list[list[str]]:
    """The rows that Flink has committed."""
    return [row for file in folder.glob("part-*") for row in csv.reader(file.read_text().splitlines())]


def compare(query: fs.Query, log: Log, folder: Path) -> None:
    """Flink, Python and DuckDB have the same results, and Flink and Python the same asides."""
    asides: list[fs.Aside] = []
    panes = {(pane.key, pane.start): pane.value.values() for pane in query.run(log, aside=asides.append)}
    expected = {(*window, *values) for window, values in panes.items()}
    rows = read(folder / "results")
    assert len(rows) == len(expected)
    assert {
        (key, *map(int, (start, n, total)), float(mean), int(least)) for key, start, n, total, mean, least in rows
    } == expected
    with duckdb.connect() as database:
        names = list(log[0])
        database.execute(
            f"CREATE VIEW records AS FROM read_csv('{folder}/records/*.csv', header = false, names = {names})"
        )
        assert set(database.execute(query.sql()).fetchall()) == expected
    missing = Counter((*map(str, aside.record.values()), aside.reason) for aside in asides)
    assert Counter((*row[:-2], row[-1]) for row in read(folder / "asides")) == missing
    if query is TUMBLING:
        assert len(log) == sum(int(row[2]) for row in rows) + missing.total()


def run(query: fs.Query, log: Log, folder: Path, on: Any) -> None:
    """Run a query on Flink, and compare the tables."""
    create(on, folder)
    write(log, folder / "records" / "log.csv")
    run_on_flink(query, on)
    compare(query, log, folder)


@pytest.mark.parametrize("parallelism", [1, 2, 4])
def test_a_cluster_has_the_same_tables(cluster: Cluster, parallelism: int, rng: Random, tmp_path: Path) -> None:
    """With 65 % late records, two TaskManagers have the results and the asides of a run in Python, three times."""
    for number in range(3):
        run(TUMBLING, a_log(rng), tmp_path / str(number), environment(cluster, parallelism))


def test_each_name_in_by_is_a_column(rng: Random, tmp_path: Path) -> None:
    """The second column of the key is a number, which is missing in some records."""
    log = [record | {"value": rng.choice([1, 2, None])} for record in a_log(rng, 2_000)]
    query = STREAM.window(fs.Sliding(3, every=1), by=("key", "value")).agg(n=fs.count())
    on = environment(None, 1)
    create(on, tmp_path, **{"csv.null-literal": ""})
    on.execute_sql(
        "CREATE TABLE counts (`key` STRING, `value` BIGINT, window_start BIGINT, n BIGINT) "
        f"WITH ('connector' = 'filesystem', 'path' = '{tmp_path / 'counts'}', 'format' = 'json')"
    )
    write(log, tmp_path / "records" / "log.csv")
    run_on_flink(query, on, results="counts")
    lines = [line for file in (tmp_path / "counts").glob("part-*") for line in file.read_text().splitlines()]
    expected = Counter((*pane.key, pane.start, pane.value["n"]) for pane in query.run(log, aside=id))
    assert any(value is None for _, value, *_ in expected)
    assert Counter(tuple(json.loads(line).values()) for line in lines) == expected


def test_real_flights_have_the_same_tables(cluster: Cluster, tmp_path: Path) -> None:
    """The departures from New York in a month have the same delays everywhere, with corrections and late records."""
    flights = [
        {
            "at": round(flight["departed"].timestamp() * SECOND),
            "received": round(flight["landed"].timestamp() * SECOND),
            "key": flight["carrier"],
            "value": round(flight["delay"]),
        }
        for flight in read_flights(3)
    ]
    departures = fs.Stream(time="at", arrival="received", unit="us", max_delay=6 * 3600)
    delays = departures.window(fs.Tumbling(900), by="key", lateness=3600).agg(**FOLDS)
    run(delays, flights, tmp_path, environment(cluster, 2))


def test_a_record_may_miss_some_sliding_windows(rng: Random, tmp_path: Path) -> None:
    """A record that is late for one window, and in time for the next, is in the same results as in Python."""
    run(SLIDING, a_log(rng), tmp_path, environment(None, 2))


def test_a_wrong_clock_loses_no_record(rng: Random, tmp_path: Path) -> None:
    """If one of 100,000 records is 290 s ahead, all others are counted."""
    log = a_log(rng, late=0)
    log[1000]["at"] = log[1000]["received"] + 290 * SECOND
    run(TUMBLING, log, tmp_path, environment(None, 2))
    assert len(read(tmp_path / "asides")) == 1


def test_logs_that_are_not_merged_are_refused(rng: Random, tmp_path: Path) -> None:
    """If one of two logs lags behind the other, the run fails instead of losing records."""
    log = sorted(a_log(rng, late=0), key=lambda record: record["received"] + record["value"] % 2 * 3.2 * SECOND)
    with pytest.raises(ArrivalsStepBack, match="arrivals step back to 17.*: merge the logs by arrival"):
        run(TUMBLING, log, tmp_path, environment(None, 1))


def test_idle_sources_are_refused(tmp_path: Path) -> None:
    """Flink would drop the records of a source that continues, which the statements cannot notice."""
    on = environment(None, 1, **{"table.exec.source.idle-timeout": "5 s"})
    create(on, tmp_path / "job")
    with pytest.raises(ValueError, match="table.exec.source.idle-timeout is 5 s, .*: set it to 0 ms"):
        run_on_flink(TUMBLING, on)
    on = environment(None, 1)
    create(on, tmp_path / "table", **{"scan.watermark.idle-timeout": "5 s"})
    with pytest.raises(ValueError, match="scan.watermark.idle-timeout of the table records is 5 s, .*: set it to 0 ms"):
        run_on_flink(TUMBLING, on)


@pytest.mark.parametrize(
    ("columns", "name"),
    [
        ("`at` BIGINT, received AS `at` + 1", "received"),
        ("received BIGINT, `at` AS received - 1", "at"),
    ],
)
def test_times_that_are_not_stored_are_refused(columns: str, name: str, tmp_path: Path) -> None:
    """The error names the computed column, and the way to use Kafka's timestamps."""
    on = environment(None, 1)
    storage = f"'connector' = 'filesystem', 'path' = '{tmp_path}', 'format' = 'csv'"
    on.execute_sql(f"CREATE TABLE records ({columns}) WITH ({storage})")
    with pytest.raises(ValueError, match=f"'{name}' is not a physical column .* leave arrival out"):
        run_on_flink(TUMBLING, on)


def create_csv_tables(on: Any, folder: Path, tables: dict[str, str]) -> None:
    """``tables`` maps the name of each table to its columns. A dash in a file means NULL."""
    for name, columns in tables.items():
        storage = f"'connector' = 'filesystem', 'path' = '{folder}/{name}', 'format' = 'csv', 'csv.null-literal' = '-'"
        on.execute_sql(f"CREATE TABLE {name} ({columns}) WITH ({storage})")


@pytest.mark.parametrize("virtual", ["", "VIRTUAL"])
def test_an_arrival_may_be_metadata(virtual: str, tmp_path: Path) -> None:
    """The file has 10 bytes, so each record arrives at 10 s. The first record is then late, and the last is from the future."""
    stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=2, max_lead=5)
    on = environment(None, 1)
    tables = {
        "records": f"`at` BIGINT, received BIGINT METADATA FROM 'file.size' {virtual}",
        "results": "s BIGINT, n BIGINT",
        "asides": "`at` BIGINT, received BIGINT, t TIMESTAMP(3), r STRING",
    }
    create_csv_tables(on, tmp_path, tables)
    (tmp_path / "records").mkdir()
    (tmp_path / "records" / "log.csv").write_text("1\n8\n9\n999\n")
    run_on_flink(stream.window(fs.Tumbling(2)).agg(n=fs.count()), on)
    assert read(tmp_path / "results") == [["8", "2"]]
    assert sorted((row[0], row[-1]) for row in read(tmp_path / "asides")) == [("1", "late"), ("999", "future")]


def test_names_and_times_may_be_odd(tmp_path: Path) -> None:
    """Names of columns have any characters, times are before 1970, and a record without time is put aside."""
    names = ["a`; DROP TABLE records; --", "select", "it's"]
    stream = fs.Stream(time=names[0], arrival=names[1], unit="ms", max_delay=2)
    query = stream.window(fs.Tumbling(0.5), by=names[2]).agg(**{names[0]: fs.max(names[0])})
    on = environment(None, 1)
    columns = "`a``; DROP TABLE records; --` BIGINT, `select` BIGINT, `it's` STRING"
    tables = {
        "records": columns,
        "results": "k STRING, s BIGINT, v BIGINT",
        "asides": f"{columns}, t TIMESTAMP(3), r STRING",
    }
    create_csv_tables(on, tmp_path, tables)
    (tmp_path / "records").mkdir()
    (tmp_path / "records" / "log.csv").write_text("-600,-500,x\n-400,-300,x\n-,0,x\n1,-,y\n-1,5,x\n")
    run_on_flink(query, on)
    assert sorted(read(tmp_path / "results")) == [["x", "-1000", "-600"], ["x", "-500", "-1"]]
    assert sorted((row[0], row[-1]) for row in read(tmp_path / "asides")) == [("-", "bad"), ("1", "bad")]


def test_a_computed_column_replaces_a_filter(tmp_path: Path) -> None:
    """The reference's column also works with ``arrival``, if ``asides`` has it too."""
    on = environment(None, 1)
    columns = "`at` BIGINT, received BIGINT, ms BIGINT"
    tables = {
        "records": f"{columns}, {source('reference/sql-and-flink.md', 'wanted AS')}",
        "results": "window_start BIGINT, n BIGINT",
        "asides": f"{columns}, wanted BIGINT, event_time TIMESTAMP(3), reason STRING",
    }
    create_csv_tables(on, tmp_path, tables)
    (tmp_path / "records").write_text("1,1,5\n2,2,-\n3,3,7\n")
    run_on_flink(STREAM.window(fs.Tumbling(1)).agg(n=fs.sum("wanted")), on)
    assert read(tmp_path / "results") == [["0", "2"]]


def test_a_killed_taskmanager_changes_nothing(cluster: Cluster, rng: Random, tmp_path: Path) -> None:
    """After two checkpoints, its successor loses no record and counts none twice. Flink itself calls no record late."""
    log = a_log(rng)
    checkpoints = {
        "execution.checkpointing.interval": "200 ms",
        "execution.checkpointing.dir": f"file://{tmp_path}/state",
    }

    def submit() -> None:
        on = environment(cluster, 1, **checkpoints)
        create(on, tmp_path, **{"source.monitor-interval": "50 ms"})
        run_on_flink(TUMBLING, on)

    def add(records: Log, file: str) -> None:
        write(records, tmp_path / "records" / file)

    def wait(read_until: int) -> None:
        """Wait until all asides of the first records are committed."""
        late = sum(isinstance(outcome, fs.Aside) for outcome in TUMBLING.start().feed(log[:read_until]))
        until(lambda: len(read(tmp_path / "asides")) == late)

    with running(cluster, submit) as submitted:
        assert not submitted.done(), submitted.result()
        [job] = cluster.running_jobs()
        add(log[:50_000], "1.csv")
        wait(50_000)
        until(lambda: cluster.checkpoints(job) >= 2)
        assert read(tmp_path / "results")
        add(log[50_000:], "2.csv")
        cluster.kill_taskmanager(job)
        wait(100_000)
        until(lambda: cluster.late_records(job))
        assert sum(cluster.late_records(job)) == 0
        cluster.finish(job)
        until(submitted.done)
        submitted.result()
    compare(TUMBLING, log, tmp_path)


def test_a_restart_hides_the_error_but_not_the_metric(cluster: Cluster, rng: Random, tmp_path: Path) -> None:
    """As the reference warns, the job fails, restarts, and then drops the record. ``numLateRecordsDropped`` shows the loss."""
    log = a_log(rng, late=0)
    later = log[-1]["received"] + 60 * SECOND
    closing = log[-1] | {"at": later, "received": later}
    checkpoints = {"execution.checkpointing.interval": "200 ms", "execution.checkpointing.dir": tmp_path.as_uri()}

    def submit() -> None:
        on = environment(cluster, 1, **checkpoints)
        create(on, tmp_path, **{"source.monitor-interval": "50 ms"})
        write([*log[1:], closing], tmp_path / "records" / "1.csv")
        run_on_flink(TUMBLING, on)

    with running(cluster, submit) as submitted:
        [job] = cluster.running_jobs()
        # Wait for a checkpoint after the file's last record. From an earlier checkpoint, the job would get a watermark again.
        until(lambda: sum(int(count) for _, _, count, *_ in read(tmp_path / "results")) == len(log[1:]))
        assert sum(until(lambda: cluster.late_records(job))) == 0
        write(log[:1], tmp_path / "records" / "2.csv")
        until(lambda: sum(cluster.late_records(job)) == 1)
        assert cluster.ask(f"/jobs/{job}/checkpoints")["counts"]["restored"]
        assert not submitted.done()
    assert read(tmp_path / "asides") == []
