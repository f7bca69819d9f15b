"""A loop in the group of ``follow`` gets a warning, and an error after a change points to the guide."""

import pytest

from flocktime.stream.kafka import RecordsDeleted
from tests.stream.kafka_collector import MINUTES, both_sinks, cluster_fixture, collector_fixture, send  # noqa: F401

FOLLOWED = "a table follows the group 'group'"


@pytest.mark.parametrize("cluster", [2], indirect=True)
def test_a_loop_is_warned_before_it_takes_a_result_from_the_table(cluster, collector, caplog):
    """A team that stays with its own sink is not warned again, and can return to ``follow``."""
    cluster.send(0, partition=1)
    send(cluster, range(70))
    collector.run()
    send(cluster, range(70, 130))
    assert {FOLLOWED in caplog.text for _ in cluster.results(MINUTES)} == {True}
    list(cluster.results(MINUTES))
    send(cluster, range(130, 190))
    collector.run()
    assert caplog.text.count(FOLLOWED) == 1
    assert collector.counts()[-1] == 10


@both_sinks
def test_a_collector_with_a_table_is_not_warned(cluster, collector, caplog, sink):
    """Only a loop without a table takes results away."""
    send(cluster, range(70))
    collector.run()
    send(cluster, range(70, 130))
    collector.run(sink=sink)
    assert FOLLOWED not in caplog.text


def test_a_table_that_cannot_be_recomputed_points_to_the_guide(cluster, collector):
    """The error names the way that keeps the history."""
    send(cluster, range(190))
    collector.run()
    cluster.oldest = [60]
    for table in "results", "flocktime_checkpoints", "flocktime_progress":
        collector.sql(f"DELETE FROM {table}")
    with pytest.raises(RecordsDeleted, match=r"docs/guide/changing-a-query\.md.* --execute$"):
        collector.run()
