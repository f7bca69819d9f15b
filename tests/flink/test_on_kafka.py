"""A query without ``arrival`` has the same results on Flink as with flocktime's Kafka reader."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path
from random import Random

import pytest

pytest.importorskip("pyflink", reason="PyFlink needs an environment of its own: ./check flink")

from confluent_kafka.admin import NewPartitions
from examples.flink import minutes

import flocktime.stream as fs
from tests.flink.clusters import Cluster
from tests.flink.topics import FOLDS, NANOSECONDS, Trial, rows, running, wait_for_commit
from tests.kafka.broker import Broker, Event, until

#: Messages are hours old, so that the reader shows the open windows of idle partitions at once, but Kafka still keeps them.
BEGINNING = (int(time.time()) // 3600 - 12) * 3_600_000
MINUTES = fs.Stream(time="at", unit="ms", max_delay=30).window(fs.Tumbling(60), by="pump", lateness=15).agg(**FOLDS)
NewTrial = Callable[..., Trial]


@pytest.fixture
def new_trial(cluster: Cluster, broker: Broker, connector: Path) -> NewTrial:
    return partial(Trial, cluster, broker, connector)


def readings(
    rng: Random, partitions: Iterable[int], seconds: range, unit: str = "ms", is_keyed: bool = True
) -> list[Event]:
    """Four messages per second and partition, with timestamps that step back, and late, future and bad records."""
    found = []
    for partition in partitions:
        events = []
        for elapsed in range(seconds.start * 1000, seconds.stop * 1000, 250):
            ms = BEGINNING + elapsed - rng.choice([0] * 8 + [rng.randrange(3_000), rng.randrange(90_000)])
            delay = rng.choice([rng.randrange(20_000)] * 7 + [rng.randrange(200_000), -rng.randrange(120_000), -60_000])
            record = {
                "pump": f"pump-{partition if is_keyed else 0}-{rng.randrange(5)}",
                "at": (ms - delay) * 1_000_000 // NANOSECONDS[unit],
                "value": rng.randrange(-999, 999),
            }
            if rng.random() < 0.005:
                del record[rng.choice(["at", "pump"])]
            events.append(Event(partition, record, ms))
        cut = len(events) // 10  # a producer has retried its first batch after the second
        found += events[cut : 2 * cut] + events[:cut] + events[2 * cut :]
    return found


def test_a_backlog(new_trial: NewTrial, rng: Random) -> None:
    """Two readers catch up with an hour in eight partitions, and no partition makes the records of another late."""
    trial = new_trial(MINUTES, partitions=8)
    trial.send(readings(rng, range(8), range(3600)))
    with trial.on_flink(parallelism=2):
        trial.compare()


def test_quiet_partitions(new_trial: NewTrial, broker: Broker, rng: Random) -> None:
    """Empty, quiet and added partitions hold no result back, and old messages that they receive later are counted."""
    trial = new_trial(MINUTES, partitions=4)
    trial.send(readings(rng, [0, 1], range(1800)) + readings(rng, [2], range(100)))
    with trial.on_flink(parallelism=2):
        trial.compare()
        broker.admin.create_partitions([NewPartitions(trial.topic, 5)])[trial.topic].result()
        until(lambda: len(broker.admin.list_topics(trial.topic, 30).topics[trial.topic].partitions) == 5)
        trial.send(readings(rng, [2], range(100, 400)) + readings(rng, [3, 4], range(400)))
        trial.compare()


@pytest.mark.parametrize("unit", ["ms", "s"])
def test_one_partition(new_trial: NewTrial, rng: Random, unit: str) -> None:
    """Readers without a partition hold no result back, and the message timestamp can be the event time."""
    trial = new_trial(fs.Stream(unit=unit, max_delay=2).window(fs.Tumbling(10), by="pump").agg(**FOLDS), partitions=1)
    trial.send(readings(rng, [0], range(1800)))
    with trial.on_flink(parallelism=3):
        trial.compare()


def test_sliding_windows(new_trial: NewTrial, rng: Random) -> None:
    """A record is in those of its windows that are still open, and a result covers all partitions."""
    stream = fs.Stream(time="at", unit="s", max_delay=12.5)
    trial = new_trial(stream.window(fs.Sliding(60, every=10), by="pump", early=fs.Count(50)).agg(**FOLDS), partitions=3)
    trial.send(readings(rng, range(3), range(1800), unit="s", is_keyed=False))
    with trial.on_flink(parallelism=2):
        trial.compare()


def test_no_key(new_trial: NewTrial, rng: Random) -> None:
    """Windows with an offset, in nanoseconds, are exact with Flink's default state and without mini-batches."""
    stream = fs.Stream(time="at", unit="ns", max_delay=30, max_lead=10)
    trial = new_trial(stream.window(fs.Tumbling(60, offset=15)).agg(**FOLDS), partitions=3)
    trial.send(readings(rng, range(3), range(1800), unit="ns"))
    plain = {"table.exec.mini-batch.enabled": "false", "table.exec.state.ttl": "0 ms", "state.backend.type": "hashmap"}
    with trial.on_flink(parallelism=2, **plain):
        trial.compare()


def test_a_killed_taskmanager(new_trial: NewTrial, cluster: Cluster, rng: Random) -> None:
    """A job that is restored from a checkpoint loses no record, and counts none twice."""
    trial = new_trial(MINUTES, partitions=4)
    trial.send(readings(rng, range(3), range(630)))
    with trial.on_flink(parallelism=2, **{"execution.checkpointing.interval": "10 s"}):
        trial.compare()
        [job] = cluster.running_jobs()
        committed, _ = trial.of_flink()
        trial.send(readings(rng, range(3), range(630, 1230)))
        until(lambda: trial.of_flink()[0] != committed)
        trial.send(readings(rng, range(3), range(1230, 1830)))
        cluster.kill_taskmanager(job)
        trial.send(readings(rng, range(3), range(1830, 2430)))
        trial.compare()
        assert cluster.ask(f"/jobs/{job}/checkpoints")["counts"]["restored"]


def test_the_example(cluster: Cluster, broker: Broker, connector: Path, tmp_path: Path) -> None:
    """The program writes the mean, and reports a message that is not JSON and a reading from the future."""
    for topic in ("readings", "minutes", "minutes-asides"):
        broker.create(topic)
    values = [{"pump": "north", "at": BEGINNING + ms, "bar": bar} for ms, bar in [(0, 2.0), (240_000, 9.9), (9, 2.4)]]
    broker.send("readings", [Event(0, value, BEGINNING + 10) for value in [b"not JSON", *values]])
    arguments = [
        str(connector),
        f"--kafka={broker.address}",
        f"--flink=127.0.0.1:{cluster.rest}",
        f"--checkpoints={tmp_path}",
    ]
    with running(cluster, lambda: minutes.main(arguments)) as job:
        wait_for_commit(broker, "readings", 4, job)
    assert rows(broker, "minutes")[-1] == {"pump": "north", "window_start": BEGINNING, "bar": 2.2}
    assert rows(broker, "minutes-asides") == [
        {"partition": 0, "offset": 0, "reason": "bad"},
        {"partition": 0, "offset": 2, "reason": "future"},
    ]
