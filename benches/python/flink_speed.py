"""A query on Apache Flink, beside the same SQL without the rule for late records.

Takes 5 min. Needs PyFlink, which ./check flink installs, and Java 17.
"""

from __future__ import annotations

import re
import sys
from pathlib import Path
from random import Random
from statistics import median
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

from benches.common.command import run
from tests.campaigns.common.figures import Table

import flocktime.stream as fs

if TYPE_CHECKING:
    from collections.abc import Sequence

RECORDS = "`at` BIGINT, received BIGINT, `key` STRING, `value` BIGINT"
TABLES = {
    "results": "`key` STRING, window_start BIGINT, n BIGINT, total BIGINT",
    "asides": f"{RECORDS}, event_time TIMESTAMP(3), reason STRING",
}


def write(file: Path, records: int, late: float, seed: int) -> None:
    """Write records of 100 keys, a thousand a second."""
    rng, clock = Random(seed), 1_700_000_000_000_000
    with file.open("w") as lines:
        for _ in range(records):
            clock += rng.randrange(2_000)
            delay = rng.randrange(3_000_000, 30_000_000) if rng.random() < late else rng.randrange(2_000_000)
            lines.write(f"{clock - delay},{clock},k{rng.randrange(100)},{rng.randrange(1_000)}\n")


def processor_time(statements: Sequence[str], folder: Path) -> float:
    """Run statements in the process of the JVM, and return its seconds of processor time."""
    from pyflink.java_gateway import get_gateway
    from pyflink.table import EnvironmentSettings, TableEnvironment

    on = TableEnvironment.create(EnvironmentSettings.in_streaming_mode())
    on.get_config().set("parallelism.default", "1")
    on.get_config().set("pipeline.object-reuse", "true")  # as in the document
    on.execute_sql(
        f"CREATE TABLE records ({RECORDS}) WITH ('connector' = 'filesystem', 'path' = '{folder}', 'format' = 'csv')"
    )
    for name, columns in TABLES.items():
        on.execute_sql(f"CREATE TABLE {name} ({columns}) WITH ('connector' = 'blackhole')")
    jvm: Any = get_gateway().jvm.java.lang.ProcessHandle.current()
    start = jvm.info().totalCpuDuration().get().toMillis()
    for statement in statements:
        on.execute_sql(statement).wait()
    return float(jvm.info().totalCpuDuration().get().toMillis() - start) / 1_000


def speed(*, records: int, turns: int, seed: int) -> Table:
    """Run both in turns, with few and with many late records.

    Compiling a job takes as long as hundreds of thousands of records, so there are millions.
    """
    table = Table("flink", "a query on Apache Flink", {"records": records, "turns": turns, "seed": seed})
    stream = fs.Stream(time="at", arrival="received", unit="us", max_delay=2)
    query = stream.window(fs.Tumbling(1), by="key").agg(n=fs.count(), total=fs.sum("value"))
    drop, create, insert = query.flink_sql()
    without = re.sub(r"\nWHERE.*\nGROUP BY(.*?;).*END", r"\nGROUP BY\1\nEND", insert, flags=re.DOTALL)
    assert "WHERE" not in without
    assert "asides" not in without
    for late in (0.0, 0.65):
        with TemporaryDirectory() as folder:
            write(Path(folder) / "log.csv", records, late, seed)
            times = [
                [processor_time([drop, create, each], Path(folder)) for each in (without, insert)]
                for _ in range(turns + 1)
            ][1:]  # the first turn compiles
        title = f"{late:.0%} late"
        table.add(f"{title}: rate, of the same SQL without the rule", median(a / b for a, b in times), least=0.9)
        table.add(f"{title}: processor time", median(b for _, b in times) / records * 1e6, "us")
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    return run("flink_speed", __doc__, speed, arguments, records=4_000_000, turns=7, seed=1)


if __name__ == "__main__":
    sys.exit(main())
