"""The benchmarks of distant servers and of the CPU time at rest run, and do not flatter a collector that falls behind."""

import math
import os
from functools import partial

import pytest
from benches.python import at_rest
from benches.python.distance import __main__ as command
from benches.python.distance import servers, subjects
from benches.python.distance.subjects import RedisFollower, Row, Worker, wait_for_first_row
from tests.campaigns.common.processes import HarnessError

needs_kafka = pytest.mark.skipif(not os.environ.get("KAFKA_JARS"), reason="Apache Kafka is installed by ./check kafka")


@pytest.mark.parametrize("part", ["writer", "redis", pytest.param("kafka", marks=needs_kafka)])
def test_a_short_run_stores_every_row(part, monkeypatch):
    """Each load has its figure and its CPU time."""
    monkeypatch.setattr(subjects, "Worker", partial(Worker, module="patient_worker"))
    table = command.distance(rtts="2", parts=part, loads="backlog,live", rows=100, seconds=2, limit=120)
    _, rate, cpu_per_row, missing_of_backlog, delay, cpu_per_second, missing_live = (
        each.value for each in table.figures
    )
    assert missing_of_backlog == missing_live == 0
    assert all(0 < value < math.inf for value in (rate, cpu_per_row, delay, cpu_per_second))


def test_another_client_is_timed_during_a_backlog():
    """Its p99 is at most its worst time."""
    table = command.distance(rtts="20", parts="writer", loads="ping", rows=100, seconds=2, limit=120)
    _, p99, worst = (each.value for each in table.figures)
    assert 0 < p99 <= worst


def test_pathway_gets_no_live_delay(capsys):
    """It writes a row before the row is due, so its delay would be negative."""
    assert command.main(["--parts=pathway"]) == 2
    assert "add --loads backlog" in capsys.readouterr().err


def test_a_short_run_at_rest():
    """Each part has its own figure."""
    table = at_rest.at_rest(rtts="0", parts="in_order,writer,redis", settle=0, seconds=0.1)
    assert [each.what for each in table.figures] == [
        "in_order at 0 ms",
        "Redis Writer at 0 ms",
        "follow from Redis at 0 ms",
    ]
    assert all(each.value > 0 for each in table.figures)


def test_a_failed_collector_gets_no_figure():
    """The error contains the collector's exception."""
    with (
        servers.running(with_kafka=False) as running,
        Worker("follow_redis", "wrong", running.database_url, "events") as worker,
        pytest.raises(HarnessError, match="ValueError: Redis URL"),
    ):
        wait_for_first_row(RedisFollower(running), worker)


@pytest.mark.parametrize(("expected", "delay_s"), [(3, 2), (5, 3), (7, math.inf)])
def test_missing_rows_raise_the_median_delay(expected, delay_s):
    """Otherwise only the quickest rows of a slow collector would count."""
    assert command.median_delay_s([Row(10, 11), Row(10, 12), Row(10, 13)], expected) == delay_s


@pytest.mark.parametrize("option", ["--rtts=-1", "--rows=0", "--seconds=3"])
def test_a_wrong_option_is_named(option, capsys):
    """No server is started for it."""
    assert command.main([option]) == 2
    assert option.partition("=")[0] in capsys.readouterr().err
