"""The statements that take a newly rejected Kafka record out of its rows work in both databases."""

import pytest

pytest.importorskip("confluent_kafka")

import flocktime.stream as fs
from tests.kafka_fake.collector import cluster_fixture  # noqa: F401
from tests.kafka_fake.rejecting import query, send

pytestmark = pytest.mark.processes


@pytest.mark.parametrize("unit", [None, "ms"])
def test_open_and_closed_sessions_lose_their_rejected_events(cluster, database, unit):
    """The session of ``a`` has closed, but still accepts records. The session of ``b`` has an early row."""
    windowed = fs.Stream(unit=unit, max_delay=2).window(fs.Session(10), by="user", lateness=30)
    for second, user in (0, "a"), (8, "a"), (25, "b"), (30, "b"):
        send(cluster, second, user)
    for rejected in (), (0, 2):
        with database.table(run=None) as table:
            table.follow(cluster.results(query(windowed, rejected), seconds=3))
    assert database.rows() == [("a", {"ids": [1]}), ("b", {"ids": [3]})]
