"""If a changed query rejects records of open windows, ``follow`` has each event in one row or in one aside."""

import json

import pytest

import flocktime.stream as fs
from tests.kafka_fake.collector import STREAM, cluster_fixture, collector_fixture  # noqa: F401
from tests.kafka_fake.rejecting import query, send

WINDOWS = {
    "session": STREAM.window(fs.Session(10), by="user"),
    "session with lateness": STREAM.window(fs.Session(10), by="user", lateness=30),
    "tumbling": STREAM.window(fs.Tumbling(60), by="user"),
    "early trigger": STREAM.window(fs.Tumbling(60), by="user", early=fs.Count(1)),
}
SUBSETS = [(0,), (1,), (2,), (0, 1, 2)]


def in_rows(collector):
    return sorted(each for (value,) in collector.sql("SELECT value FROM results") for each in json.loads(value)["ids"])


def in_asides(collector):
    return sorted(int(position) for (position,) in collector.sql("SELECT position FROM flocktime_asides"))


@pytest.mark.parametrize("windowed", WINDOWS.values(), ids=WINDOWS)
@pytest.mark.parametrize("rejected", SUBSETS, ids=str)
def test_a_rejected_event_leaves_its_early_row(cluster, collector, windowed, rejected):
    """The window shrinks, splits or vanishes. The rows are right before and after it closes, also for other keys."""
    for second in 0, 8, 16:
        send(cluster, second)
    send(cluster, 17, "b")
    collector.run(query(windowed), seconds=3)
    assert in_rows(collector) == [0, 1, 2, 3]
    for _ in range(2):
        collector.run(query(windowed, rejected), seconds=3)
        accepted = [each for each in range(len(cluster.logs[0])) if each not in rejected]
        assert (in_rows(collector), in_asides(collector)) == (accepted, list(rejected))
        send(cluster, 200, "c")


@pytest.mark.parametrize("rejected", SUBSETS[:-1], ids=str)
def test_a_closed_session_that_still_accepts_records_is_replaced(cluster, collector, rejected):
    """A late event then extends its last part, which must not get a second row."""
    windowed = WINDOWS["session with lateness"]
    for second in 0, 8, 16:
        send(cluster, second)
    send(cluster, 30, "b")
    collector.run(query(windowed), seconds=3)
    send(cluster, 20)
    collector.run(query(windowed, rejected), seconds=3)
    accepted = [each for each in range(5) if each not in rejected]
    assert (in_rows(collector), in_asides(collector)) == (accepted, list(rejected))


def test_a_session_that_the_rejected_event_had_reopened_keeps_its_other_events(cluster, collector):
    """The session closes in the replay before the change of the query shows."""
    windowed = WINDOWS["session with lateness"]
    send(cluster, 0)
    send(cluster, 15, "b")
    send(cluster, 9)
    collector.run(query(windowed))
    collector.run(query(windowed, [2]))
    assert (in_rows(collector), in_asides(collector)) == ([0, 1], [2])


@pytest.mark.parametrize("windowed", WINDOWS.values(), ids=WINDOWS)
def test_a_rollback_restores_the_early_rows(cluster, collector, windowed):
    """The wrong query rejects every record."""
    send(cluster, 0)
    send(cluster, 8)
    collector.run(query(windowed))
    collector.run(query(windowed, [0, 1]))
    collector.run(query(windowed))
    assert (in_rows(collector), in_asides(collector)) == ([0, 1], [])


@pytest.mark.parametrize("windowed", WINDOWS.values(), ids=WINDOWS)
def test_an_early_row_stays_if_its_messages_are_deleted(cluster, collector, windowed):
    """No replay can compute that row again."""
    send(cluster, 0)
    send(cluster, 5, "b")
    collector.run(query(windowed))
    cluster.oldest = [1]
    collector.run(query(windowed, [1]))
    assert 0 in in_rows(collector)


@pytest.mark.parametrize("windowed", WINDOWS.values(), ids=WINDOWS)
def test_an_unchanged_query_deletes_no_row(cluster, collector, windowed):
    """Its replay rejects a record too, but that record already has its aside."""
    send(cluster, 0)
    send(cluster, 8)
    collector.run(query(windowed, [1]))
    collector.sql("CREATE TRIGGER keep BEFORE DELETE ON results BEGIN SELECT RAISE(ABORT, 'deleted'); END")
    collector.run(query(windowed, [1]))
    assert (in_rows(collector), in_asides(collector)) == ([0], [1])


def test_a_shorter_delay_deletes_the_row_of_a_late_event(cluster, collector):
    """The event was the only one of its window."""
    send(cluster, 100, "b")
    cluster.send(101, user="a", id=1, at=cluster.logs[0][0].timestamp()[1] - 90_000)
    for delay in 100, 2:
        stream = fs.Stream(time="at", unit="ms", max_delay=delay)
        collector.run(query(stream.window(fs.Tumbling(60), by="user")))
    assert (in_rows(collector), in_asides(collector)) == ([0], [1])
