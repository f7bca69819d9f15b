"""Calculate the mean pressure per pump and minute from a CSV file, with a job on Apache Flink.

The files are in a temporary folder, so the cluster must run on this machine. ``docs/reference/sql-and-flink.md`` explains how to
start it.
"""

import argparse
import csv
from pathlib import Path
from tempfile import TemporaryDirectory

from pyflink.common import Configuration
from pyflink.table import EnvironmentSettings, TableEnvironment

import flocktime.stream as fs
from flocktime.stream.flink import run_on_flink

STREAM = fs.Stream(time="at", arrival="received", unit="s", max_delay=30)
MEANS = STREAM.window(fs.Tumbling(60), by="pump").agg(bar=fs.mean("bar"))

# Times are numbers in the stream's unit, because Flink's time attributes have only millisecond precision.
READING = "pump STRING, `at` BIGINT, received BIGINT, bar DOUBLE"
TABLES = {
    "records": READING,
    "results": "pump STRING, window_start BIGINT, bar DOUBLE",
    "asides": f"{READING}, event_time TIMESTAMP(3), reason STRING",
}

NOON = 1_772_366_400
READINGS = [  # sorted by arrival
    ("north", NOON + 10, NOON + 11, 2.0),
    ("south", NOON + 50, NOON + 51, 3.0),
    ("north", NOON + 40, NOON + 65, 2.4),  # delayed by 25 s
    ("south", NOON + 310, NOON + 70, 9.9),  # dated four minutes in the future
    ("north", NOON + 80, NOON + 81, 2.1),
    ("south", NOON + 90, NOON + 91, 3.1),
]


def connect(address: str) -> TableEnvironment:
    """Return an environment that submits its jobs to the cluster at an address."""
    host, _, port = address.rpartition(":")
    configuration = Configuration()
    configuration.set_string("execution.target", "remote")
    configuration.set_string("rest.address", host)
    configuration.set_string("rest.port", port)
    configuration.set_string("parallelism.default", "2")
    # Flink then does not copy records between operators. This is safe unless a custom connector keeps or modifies records.
    configuration.set_string("pipeline.object-reuse", "true")
    # Flink then calculates each record's reason only once, even if the table has columns that the query does not read.
    configuration.set_string("table.optimizer.reuse-optimize-block-with-digest-enabled", "true")
    settings = EnvironmentSettings.new_instance().in_streaming_mode().with_configuration(configuration)
    return TableEnvironment.create(settings.build())


def run_job(flink: TableEnvironment, query: fs.Query, tables: dict[str, str], records: list) -> tuple[list, list]:
    """Store the tables as CSV files, run the query, and return the rows of ``results`` and of ``asides``."""
    with TemporaryDirectory() as folder:
        with Path(folder, "records").open("w", newline="") as file:  # a single file keeps the arrival order
            csv.writer(file).writerows(records)
        for name, columns in tables.items():
            storage = f"'connector' = 'filesystem', 'path' = '{folder}/{name}', 'format' = 'csv'"
            flink.execute_sql(f"CREATE TABLE {name} ({columns}) WITH ({storage})")
        run_on_flink(query, flink)
        return read_rows(Path(folder, "results")), read_rows(Path(folder, "asides"))


def read_rows(folder: Path) -> list[list[str]]:
    """Return the rows that Flink has written to a folder."""
    text = "".join(file.read_text() for file in folder.glob("part-*"))
    return sorted(csv.reader(text.splitlines()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--flink", required=True, metavar="HOST:PORT", help="the REST address of the JobManager")
    results, asides = run_job(connect(parser.parse_args().flink), MEANS, TABLES, READINGS)
    for row in results:
        print(*row)
    for row in asides:
        print("aside", *row)


if __name__ == "__main__":
    main()
