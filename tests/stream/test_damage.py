"""Damaged metadata, progress and timestamps on the fake Kafka cluster. Each test also follows the error's remedy."""

import ast
import pickle
import re

import pytest

import flocktime.stream as fs
from tests.kafka_fake.cluster import START_MS, Cluster, item
from tests.kafka_fake.collector import both_sinks, cluster_fixture, collector_fixture, send  # noqa: F401  # fixtures

DATED = fs.Stream(max_delay=2).window(fs.Tumbling(60)).agg(n=fs.count())
DAYS = fs.Stream(time="at", unit="ms", max_delay=2).window(fs.Tumbling("day", zone="UTC")).agg(n=fs.count())


def everything(collector):
    tables = [name for (name,) in collector.sql("SELECT name FROM sqlite_master WHERE type = 'table'")]
    return dict(collector.cluster.commits), [collector.sql(f"SELECT * FROM {name}") for name in tables]


@both_sinks
@pytest.mark.parametrize(
    "fields",
    [
        "",
        "first",
        "first 1 x",
        f"first {10**400}",
        f"first {1000 * START_MS}",
        f"first 1 1 {2**63} 1",
        f"first 0 0 0 -1 0 -1 0 {1000 * START_MS}",
    ],
)
def test_damaged_metadata_changes_nothing_and_a_reset_repairs_it(cluster, collector, sink, fields):
    """The error is an ``InvalidState``, which a task queue can pickle."""
    send(cluster, [1, 2, 70])
    collector.run(DATED, sink)
    cluster.commits[0] = 3, f"flocktime/1 {fields}"
    send(cluster, [71, 130])
    before = everything(collector)

    with pytest.raises(fs.InvalidState, match=r"^the commit of the group 'group' for topic\[0\] is damaged") as raised:
        collector.run(DATED, sink)
    assert not isinstance(raised.value, LookupError | TypeError | AttributeError)
    assert str(pickle.loads(pickle.dumps(raised.value))) == str(raised.value)
    assert everything(collector) == before

    assert "--topic topic:0 --reset-offsets --to-earliest" in str(raised.value)
    cluster.commits[0] = 0, ""
    collector.run(DATED, sink)
    assert collector.counts() == [2, 2, 1]


@pytest.mark.parametrize(
    ("change", "place"),
    [
        ("progress SET details = '{'", "column details"),
        ("progress SET details = json_set(details, '$.clock_ms', 'x')", "field clock_ms"),
        ("checkpoints SET position = '{}'", "field counts"),
        ("checkpoints SET position = json_set(position, '$.counts.late', 'x')", "field late"),
        ("checkpoints SET position = json_remove(position, '$.source.offset')", "field offset"),
        ("checkpoints SET position = json_set(position, '$.source.metadata', 1)", "field metadata"),
    ],
)
def test_damaged_rows_change_nothing_and_deleting_them_repairs_the_table(cluster, collector, change, place):
    """Even the fencing token stays as it was."""
    send(cluster, [1, 2, 70])
    collector.run()
    collector.sql(f"UPDATE flocktime_{change}")
    send(cluster, [71, 130])
    before = everything(collector)

    with pytest.raises(fs.InvalidState, match=f"table results is damaged in partition 0: the {place}") as raised:
        collector.run()
    assert everything(collector) == before

    for statement in str(raised.value).partition("run: ")[2].split(";"):
        collector.sql(statement)
    collector.run()
    assert collector.counts() == [2, 2, 1]


def test_additions_of_a_later_version_and_foreign_metadata_are_no_damage(cluster, collector):
    """Unknown JSON keys and further words in the metadata are ignored."""
    send(cluster, [1, 2, 70])
    collector.run()
    collector.sql("UPDATE flocktime_progress SET details = json_set(details, '$.new', 'x')")
    collector.sql(
        "UPDATE flocktime_checkpoints SET position = json_set(position, '$.counts.new', 'x', '$.source.new', 1)"
    )
    cluster.commits[0] = 3, cluster.commits[0][1] + " word"
    collector.run()
    cluster.commits[0] = 0, "another program"
    collector.run()
    assert collector.counts() == [2, 1]


@pytest.mark.parametrize("query", [DATED, DAYS])
def test_a_timestamp_in_microseconds_raises_an_error_with_a_working_remedy(cluster, collector, query):
    """No date can represent that timestamp."""
    cluster.send(1)
    cluster.logs[0].append(item(0, 1, 1000 * START_MS, b"{}"))
    cluster.send(2)
    with pytest.raises(ValueError, match="offset 1 of partition 0 has the timestamp") as raised:
        collector.run(query)
    entries = ast.literal_eval(re.search(r"max_timestamps=(\[.*\])", str(raised.value))[1])
    collector.run(query, max_timestamps=entries)
    assert collector.counts() == [2]


@pytest.mark.parametrize(("time", "unit"), [(1e308, "s"), (10**400, "s"), (10**400, None)])
def test_a_huge_time_is_a_bad_record_with_an_explanation(time, unit):
    """JSON can contain numbers that overflow a float."""
    run = fs.Stream(time="at", unit=unit).window(fs.Tumbling(0.5)).agg(n=fs.count()).start()
    [aside] = run.feed([{"at": time}])
    assert isinstance(aside.error, OverflowError)
    assert "too large for any unit" in str(aside.error)


def test_the_last_day_of_9999_is_no_damage(monkeypatch):
    """Producers use that day as a placeholder. The message is read, and a restart accepts the metadata that was committed."""
    cluster = Cluster(monkeypatch)
    cluster.send(1)
    cluster.send((253_402_214_400_000 - START_MS) / 1000)
    assert [pane.value for _, panes in cluster.results(DATED, 1) for pane in panes if pane.kind == "on-time"] == [
        {"n": 1}
    ]
    assert "253402214400000" in cluster.commits[0][1]
    list(cluster.results(DATED, 1))
