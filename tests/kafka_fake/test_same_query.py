"""``follow`` refuses a query whose rows would overlap the stored rows, and accepts the changes that work in place."""

import json
from datetime import timedelta

import pytest

import flocktime.stream as fs
from tests.kafka_fake.collector import cluster_fixture, collector_fixture  # noqa: F401

pytestmark = pytest.mark.parametrize("cluster", [2], indirect=True)


def counts(window=None, *, by="pump", time="at", unit="ms", max_delay=2, lateness=0, **added):
    stream = fs.Stream(time=time, unit=unit, max_delay=max_delay, max_lead=1)
    return stream.window(window or fs.Tumbling(60), by=by, lateness=lateness).agg(n=fs.count(), **added)


def send(cluster, seconds):
    for second in seconds:
        cluster.send(second, pump="north", site="plant")


def stored(collector):
    return [
        collector.sql(f"SELECT * FROM {name}") for name in ("results", "flocktime_progress", "flocktime_checkpoints")
    ]


def change_details(collector, partition, change):
    [(text,)] = collector.sql(f"SELECT details FROM flocktime_progress WHERE partition = {partition}")
    details = json.loads(text)
    change(details)
    collector.sql(f"UPDATE flocktime_progress SET details = '{json.dumps(details)}' WHERE partition = {partition}")


@pytest.mark.parametrize(
    ("change", "difference"),
    [
        ({"window": fs.Tumbling(3600)}, r"window was Tumbling\(size=60, offset=0\), but is now Tumbling\(size=3600"),
        ({"window": fs.Tumbling(60, offset=30)}, "window was"),
        ({"window": fs.Sliding(60, every=30)}, "window was"),
        ({"window": fs.Session(60)}, "window was"),
        ({"by": "site"}, "by was 'pump', but is now 'site'"),
        ({"by": None}, "by was 'pump', but is now None"),
        ({"by": lambda event: event["site"]}, "by was 'pump', but is now a function"),
        ({"time": None}, "time was 'at', but is now None"),
        ({"unit": "s"}, "unit was 'ms', but is now 's'"),
    ],
)
def test_another_grouping_is_refused_before_any_harm(cluster, collector, change, difference):
    """The collector neither joins the group nor claims a partition, so a running collector notices nothing."""
    send(cluster, range(130))
    collector.run(counts())
    before = stored(collector), dict(cluster.commits), cluster.rebalances
    with pytest.raises(fs.InvalidState, match=rf"{difference}.* new group\.id and a new table"):
        collector.run(counts(**change))
    assert (stored(collector), cluster.commits, cluster.rebalances) == before
    send(cluster, range(130, 180))
    collector.run(counts())
    assert collector.counts() == [60] * 3


@pytest.mark.parametrize(
    "change",
    [
        {"max_delay": 30},
        {"lateness": 300},
        {"sites": fs.distinct("site")},
        {"window": fs.Tumbling(timedelta(minutes=1))},
    ],
)
def test_the_changes_in_place_keep_working(cluster, collector, change):
    """Another spelling of the window is no change."""
    send(cluster, range(130))
    collector.run(counts())
    send(cluster, range(130, 180))
    collector.run(counts(**change))
    assert collector.counts() == [60] * 3


def test_a_function_may_be_rewritten(cluster, collector):
    """Code cannot be compared, so a refactoring must not stop the collector."""
    send(cluster, range(30))
    collector.run(counts(by=lambda event: event["pump"]))
    send(cluster, range(30, 60))
    collector.run(counts(by=lambda event: event.get("pump")))
    assert collector.counts() == [60]


def test_a_query_without_rows_can_be_corrected(cluster, collector):
    """The first deployment has a misspelt column and the wrong window."""
    send(cluster, range(120))
    collector.run(counts(fs.Tumbling(6), by="pmup"))
    collector.run(counts())
    collector.run(counts())
    assert collector.counts() == [60, 60]


def test_a_misspelt_upgrade_can_be_corrected(cluster, collector):
    """Version 0.14.0 has not stored the columns, so the first query that stores a row defines them."""
    send(cluster, range(90))
    collector.run(counts())
    for partition in range(2):
        change_details(collector, partition, lambda details: details.pop("columns"))
    send(cluster, range(90, 120))
    collector.run(counts(by="pmup"))
    collector.run(counts())
    assert collector.counts() == [60, 60]
    with pytest.raises(fs.InvalidState, match="by was 'pump'"):
        collector.run(counts(by="site"))


def test_a_partition_without_rows_does_not_admit_another_query(cluster, collector):
    """The table was empty when the standby started, and the standby is assigned only the empty partition."""

    def let_the_other_collector_store_rows():
        cluster.at_poll = lambda: None
        cluster.assignable = [0]
        send(cluster, range(130))
        on_assign, on_revoke = cluster._on_assign, cluster._on_revoke
        collector.run(counts(), seconds=3)
        cluster.subscribe(["topic"], on_assign, on_revoke)
        cluster.assignable = [1]

    cluster.at_poll = let_the_other_collector_store_rows
    with pytest.raises(fs.InvalidState, match="window was"):
        collector.run(counts(fs.Tumbling(3600)))
    assert collector.sql("SELECT partition FROM flocktime_progress") == [(0,)]


def test_partitions_that_disagree_do_not_block_every_query(cluster, collector):
    """Version 0.14.0 could leave the earlier window in the details of a partition."""

    def to_hours(details):
        details["query"][-3] = 3600

    send(cluster, range(90))
    collector.run(counts())
    change_details(collector, 1, to_hours)
    send(cluster, range(90, 120))
    collector.run(counts())
    assert collector.counts() == [60, 60]


@pytest.mark.parametrize(
    "statements",
    [
        ["DROP TABLE results"],
        [f"DELETE FROM {name}" for name in ("results", "flocktime_progress", "flocktime_checkpoints")],
    ],
    ids=["dropped", "emptied"],
)
def test_a_recomputed_table_accepts_another_query(cluster, collector, statements):
    """No earlier row remains."""
    send(cluster, range(120))
    collector.run(counts())
    for statement in statements:
        collector.sql(statement)
    collector.run(counts(fs.Tumbling(3600), by="site"))
    assert collector.counts() == [120]
