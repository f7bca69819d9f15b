"""``quantile`` has the same results on Flink as in Python, also with missing values and NaN."""

from __future__ import annotations

import json
import time
from pathlib import Path
from random import Random
from typing import Any

import pytest

pytest.importorskip("pyflink", reason="PyFlink needs an environment of its own: ./check flink")

from examples.flink.minutes import SETTINGS

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.stream.flink import run_on_flink
from tests.docs.pages import source
from tests.flink.clusters import Cluster, environment
from tests.flink.topics import rows, running, wait_for_commit
from tests.kafka.broker import Broker, Event

FOLDS = {
    "n": fs.count(),
    "latest": fs.max("at_us"),
    "p0": fs.quantile("ms", 0),
    "p95": fs.quantile("ms", 0.95),
    "p100": fs.quantile("ms", 1),
    "p50": fs.quantile("size", 0.5),
}
VALUES = "route STRING, ms DOUBLE, size BIGINT"
RESULTS = "route STRING, window_start BIGINT, n BIGINT, latest BIGINT, p0 DOUBLE, p95 DOUBLE, p100 DOUBLE, p50 DOUBLE"
SLIDING = fs.Sliding(120, every=60)
Rows = list[dict[str, Any]]


@pytest.fixture
def requests(rng: Random) -> Rows:
    """Ten recent minutes, which Kafka still keeps. JSON has no NaN, so it is sent as a string."""
    beginning, found = (int(time.time()) // 3600 - 1) * 3_600_000_000, []
    for received in range(beginning, beginning + 600_000_000, 200_000):
        latencies = {
            "mixed": [rng.uniform(-50, 900), rng.randrange(5), None, "NaN"],
            "sparse": [rng.random(), *[None, "NaN"] * 50],
            "missing": [None],
            "nan": ["NaN"],
        }
        route = rng.choice(list(latencies))
        values = {"route": route, "ms": rng.choice(latencies[route]), "size": rng.choice([rng.randrange(99), None])}
        found.append({"at_us": received - rng.randrange(9_000_000), "received": received, **values})
    return found


def compare(query: fs.Query, requests: Rows, results: Rows) -> None:
    """The latest row of each window contains the values of a run in Python."""
    found = {(row.pop("route"), row.pop("window_start")): row for row in results}
    expected = {(pane.key, pane.start): pytest.approx(pane.value, abs=1e-9) for pane in query.run(requests)}
    assert {row["p95"] is None for row in results} == {True, False}
    assert found == expected


@pytest.mark.parametrize("window", [fs.Tumbling(60), SLIDING], ids=["tumbling", "sliding"])
def test_final_quantiles_are_exact(cluster: Cluster, window: Any, requests: Rows, tmp_path: Path) -> None:
    """With ``arrival``, no mini-batches are needed."""
    query = fs.Stream(time="at_us", arrival="received", unit="us", max_delay=10).window(window, by="route").agg(**FOLDS)
    (tmp_path / "records").write_text("\n".join(map(json.dumps, requests)))
    flink = environment(cluster, 2)
    records = f"{VALUES}, at_us BIGINT, received BIGINT"
    asides = f"{records}, event_time TIMESTAMP(3), reason STRING"
    for name, columns in {"records": records, "results": RESULTS, "asides": asides}.items():
        storage = f"'connector' = 'filesystem', 'path' = '{tmp_path / name}', 'format' = 'json'"
        flink.execute_sql(f"CREATE TABLE {name} ({columns}) WITH ({storage})")
    run_on_flink(query, flink)
    results = [json.loads(line) for file in tmp_path.glob("results/part-*") for line in file.read_text().splitlines()]
    compare(query, requests, results)


def test_upserted_quantiles_are_exact(
    cluster: Cluster, broker: Broker, connector: Path, requests: Rows, tmp_path: Path
) -> None:
    """Results cover all partitions and batches. The manual's computed column reads timestamps to the microsecond."""
    query = fs.Stream(time="at_us", unit="us", max_delay=10).window(SLIDING, by="route").agg(**FOLDS)
    for topic, partitions in {"requests": 3, "quantiles": 1, "quantiles-asides": 1}.items():
        broker.create(topic, partitions)
    unreadable = [None, "", "a text that is as long as the text of a timestamp"]
    events = [Event(0, {"route": "mixed", "at": at}, requests[0]["received"] // 1000) for at in unreadable]
    for number, request in enumerate(requests):
        message = dict(request)
        message["at"] = str(Timestamp(physical_us=message.pop("at_us"), logical=3, node=1))
        events.append(Event(number % 3, message, request["received"] // 1000))

    def submit() -> None:
        own = {
            "pipeline.jars": connector.as_uri(),
            "execution.checkpointing.interval": "1 s",
            "execution.checkpointing.dir": tmp_path.as_uri(),
        }
        flink = environment(cluster, 2, **(SETTINGS | own))
        kafka = f"'properties.bootstrap.servers' = '{broker.address}', 'value.format' = 'json'"
        at_us = source("reference/sql-and-flink.md", "at_us AS")
        flink.execute_sql(f"""CREATE TABLE records ({VALUES}, `at` STRING, {at_us}) WITH (
            'connector' = 'kafka', 'topic' = 'requests', {kafka}, 'properties.group.id' = 'requests-flink',
            'scan.startup.mode' = 'earliest-offset')""")
        flink.execute_sql(f"""CREATE TABLE results ({RESULTS}, PRIMARY KEY (route, window_start) NOT ENFORCED)
            WITH ('connector' = 'upsert-kafka', 'topic' = 'quantiles', {kafka}, 'key.format' = 'json')""")
        flink.execute_sql(f"""CREATE TABLE asides (`partition` INT, `offset` BIGINT, reason STRING)
            WITH ('connector' = 'kafka', 'topic' = 'quantiles-asides', {kafka})""")
        run_on_flink(query, flink)

    broker.send("requests", events[:1000])
    with running(cluster, submit) as job:
        wait_for_commit(broker, "requests", 1000, job)
        broker.send("requests", events[1000:])
        wait_for_commit(broker, "requests", len(events), job)
    compare(query, requests, rows(broker, "quantiles"))
    assert [row["reason"] for row in rows(broker, "quantiles-asides")] == ["bad"] * len(unreadable)


def test_upserted_quantiles_need_mini_batches() -> None:
    """Flink's default settings are refused before a job starts."""
    flink = environment(None, 1)
    flink.execute_sql(f"CREATE TABLE records ({VALUES}) WITH ('connector' = 'kafka')")
    with pytest.raises(ValueError, match="mini-batch.enabled is false, .*allow-latency.*size"):
        run_on_flink(fs.Stream().window(SLIDING).agg(p95=FOLDS["p95"]), flink)
