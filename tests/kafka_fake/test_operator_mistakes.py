"""A loop in the group of ``follow`` is refused, and an error after a change points to the guide."""

import pytest

import flocktime.stream as fs
from flocktime.stream.kafka import RecordsDeleted
from tests.kafka_fake.collector import MINUTES, both_sinks, cluster_fixture, collector_fixture, send  # noqa: F401

FOLLOWED = "a table follows the group 'group'"


def test_a_loop_is_refused_before_it_joins_the_group(cluster, collector):
    """It causes no rebalance, and the table gets all results."""
    send(cluster, range(70))
    collector.run()
    send(cluster, range(70, 130))
    with pytest.raises(ValueError, match=FOLLOWED):
        next(cluster.results(MINUTES))
    assert cluster.rebalances == 1
    collector.run()
    assert collector.counts() == [60, 60, 10]


def test_a_loop_is_refused_if_a_table_has_followed_since_it_joined(cluster, collector):
    """It takes over a partition whose offset has got the mark meanwhile."""
    send(cluster, range(70))
    collector.run()
    marked, cluster.commits = cluster.commits, {}
    cluster.at_poll = lambda: cluster.commits.update(marked)
    with pytest.raises(ValueError, match=FOLLOWED):
        next(cluster.results(MINUTES))


def test_the_errors_advice_replaces_follow_with_a_loop(cluster, collector):
    """The loop continues the open window."""
    send(cluster, range(70))
    collector.run()
    send(cluster, range(70, 130))
    source = cluster.results(MINUTES)
    fs.Table(":memory:", "unused", run=source).close()
    assert [pane.value["n"] for _, panes in source for pane in panes] == [60, 10]


@both_sinks
def test_a_collector_with_a_table_continues(cluster, collector, sink):
    """Only a loop without a table takes results away."""
    send(cluster, range(70))
    collector.run()
    send(cluster, range(70, 130))
    collector.run(sink=sink)
    assert collector.counts() == [60, 60, 10]


def test_a_table_that_cannot_be_recomputed_points_to_the_guide(cluster, collector):
    """The error names the way that keeps the history."""
    send(cluster, range(190))
    collector.run()
    cluster.oldest = [60]
    for table in "results", "flocktime_checkpoints", "flocktime_progress":
        collector.sql(f"DELETE FROM {table}")
    with pytest.raises(RecordsDeleted, match=r"docs/guide/changing-a-query\.md.* --execute$"):
        collector.run()
