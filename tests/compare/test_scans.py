"""The tables of scans on Kafka, which have one row of progress for all partitions."""

import pytest

import flocktime.stream as fs
from flocktime.stream.kafka import RecordsDeleted
from tests.compare.topic import at
from tests.kafka_fake.cluster import START_MS

#: A scan waits for the producers after its start, so its collector must run for this long.
RUNNING_S = 20


def totals(*, bot_adds=1, **options):
    """A scan that counts the messages of each user."""

    def add(total, event):
        total += bot_adds if event["user"] == "bot" else 1
        return total, total

    stream = fs.Stream(unit="ms", max_delay=1, max_lead=1)
    return stream.scan(add, by="user", initial=0, expire=None, **options)


def send(topic, seconds):
    topic.send(seconds, users=["ann"], partition=0)
    topic.send(seconds, users=["bot"], partition=1)


def differences(found):
    return [sum(period[kind] for period in found["periods"]) for kind in ("equal", "changed", "only_old", "only_new")]


@pytest.fixture(autouse=True)
def _ten_minutes(topic):
    topic.create(partitions=2)
    send(topic, range(0, 600, 10))
    topic.now = 610


def test_a_view_switches_between_two_scans(topic):
    """Only the bot's rows change, and the view contains each row once."""
    topic.follow("old", totals(), RUNNING_S)
    topic.follow("new", totals(bot_adds=2), RUNNING_S)
    assert differences(topic.compare()) == [60, 60, 0, 0]
    assert "too late" in topic.compare(620)["problem"]
    topic.switch(300)
    assert topic.rows_by_user("new_view") == {"ann": 60, "bot": 60}


def test_a_cut_follows_the_since_of_the_new_scan(topic):
    """The new scan has no rows before 12:05, so an earlier cut would remove rows from the view."""
    topic.follow("old", totals(), RUNNING_S)
    topic.cluster.oldest[:] = [12, 12]
    topic.follow("new", totals(since=START_MS + 300_000), RUNNING_S)
    assert topic.compare()["earliest_cut"] >= at(300)
    topic.switch(310)
    assert topic.rows_by_user("new_view") == {"ann": 60, "bot": 60}


def test_a_cut_follows_the_messages_that_the_new_scan_has_skipped(topic):
    """Kafka deletes the bot's messages from 12:10 to 12:12 before the new scan has read them."""
    topic.follow("new", totals(), RUNNING_S)
    send(topic, range(610, 900, 10))
    topic.follow("old", totals(), RUNNING_S)
    topic.cluster.oldest[1] = 72
    with pytest.raises(RecordsDeleted):
        topic.follow("new", totals(), RUNNING_S)
    topic.cluster.commits[1] = 72, ""
    topic.follow("new", totals(), RUNNING_S)
    assert at(720) < topic.compare()["earliest_cut"] < at(740)


def test_a_scan_cannot_replace_a_window_query_on_several_partitions(topic):
    """The message explains that waiting does not help."""
    topic.follow("old", fs.Stream(unit="ms", max_delay=1).window(fs.Tumbling(1), by="user").agg(n=fs.count()))
    topic.follow("new", totals(), RUNNING_S)
    assert "cannot be compared with a window query" in topic.compare()["problem"]
