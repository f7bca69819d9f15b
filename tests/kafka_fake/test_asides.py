"""Without ``aside=``, ``follow`` stores each rejected record of Kafka once, and a plain loop raises for a bad record."""

import json

import pytest

import flocktime.stream as fs
from tests.kafka_fake.cluster import START_MS, item
from tests.kafka_fake.collector import MINUTES, STREAM, cluster_fixture, collector_fixture, send  # noqa: F401

CENTS = STREAM.window(fs.Tumbling(60)).agg(n=fs.sum("cents"))


def send_raw(cluster, second, value):
    log = cluster.logs[0]
    log.append(item(0, len(log), START_MS + 1000 * second, value))


def kept(collector, columns="position, reason"):
    return collector.sql(f"SELECT {columns} FROM flocktime_asides ORDER BY CAST(position AS integer)")


def test_each_rejected_record_has_one_row_after_a_replay(cluster, collector):
    """A tombstone is only counted, and the replay neither stores nor counts anything twice."""
    cluster.send(0)
    cluster.send(100)
    cluster.send(101, at=START_MS)
    cluster.send(102, at=START_MS + 3_600_000)
    send_raw(cluster, 103, b"\xff\0")
    send_raw(cluster, 104, None)
    for _ in range(2):
        collector.run()
        assert kept(collector) == [("2", "late"), ("3", "future"), ("4", "bad")]
        assert collector.sql("SELECT records, late, bad FROM flocktime_progress") == [(6, 1, 3)]
    assert json.loads(kept(collector, "record")[2][0]).encode(errors="surrogateescape") == b"\xff\0"


def test_equal_records_of_one_message_are_separate_events(cluster, collector):
    """Their number within the message is the same after a replay."""
    cluster.send(0, cents=1)
    cluster.send(1)
    for _ in range(2):
        collector.run(CENTS, records=lambda message: 3 * [json.loads(message.value())])
        assert kept(collector) == 3 * [("1", "bad")]


def test_a_replay_stores_the_records_that_lack_a_new_field(cluster, collector):
    """The added aggregate takes them out of their open window, although their offsets were committed."""
    send(cluster, range(2))
    cluster.send(2, cents=5)
    collector.run()
    cluster.send(100, cents=1)
    collector.run(STREAM.window(fs.Tumbling(60)).agg(n=fs.count(), cents=fs.sum("cents")))
    assert (collector.counts()[0], kept(collector)) == (1, [("0", "bad"), ("1", "bad")])


def test_an_omitted_window_has_a_row_without_a_record(cluster, collector):
    """Kafka has deleted its first messages before the group began."""
    send(cluster, range(0, 130, 10))
    cluster.oldest = [2]
    collector.run()
    [(record, windows, error)] = kept(collector, "record, windows, error")
    assert (record, json.loads(windows)) == (None, [[str(START_MS), str(START_MS + 60_000)]])
    assert error.startswith("RecordsDeleted(")


@pytest.mark.parametrize(("change", "rows"), [("nothing", 0), ("retention", 3), ("moved offset", 3)])
def test_a_rollback_deletes_only_asides_that_are_read_again(cluster, collector, change, rows):
    """The commit guard holds the wrong query's offset back, so its asides form the open batch."""
    send(cluster, range(3))
    collector.run(CENTS)
    assert len(kept(collector)) == 3
    if change == "retention":
        cluster.oldest = [1]
    elif change == "moved offset":
        cluster.commits = {0: (3, "")}
    collector.run()
    assert collector.sql("SELECT count(record) FROM flocktime_asides") == [(rows,)]


@pytest.mark.parametrize("has_table", [False, True])
def test_a_loop_raises_before_it_commits_a_bad_record(cluster, has_table):
    """The error names the message, the cause and the remedy, and the corrected query counts the record."""
    cluster.send(0, cents=1)
    cluster.send(1)
    cluster.send(100, cents=1)
    source = cluster.results(CENTS)
    if has_table:
        fs.Table(":memory:", "results", run=source).close()
    with pytest.raises(ValueError, match=r"partition 0, position 1, KeyError: 'cents'.*field names.*aside="):
        list(source)
    [(_, [first, *_]), *_] = cluster.results(MINUTES)
    assert first.value == {"n": 2}


def test_a_loop_passes_a_tombstone_and_a_record_that_it_has_committed(cluster, caplog):
    """The bad record of the replay is logged, because a changed query may have rejected it only now."""
    cluster.send(0, cents=1)
    cluster.send(1)
    list(cluster.results(CENTS, aside=id))
    send_raw(cluster, 2, None)
    cluster.send(100, cents=1)
    [(_, [first, *_]), *_] = cluster.results(CENTS)
    assert first.value == {"n": 1}
    assert "position 1, KeyError" in caplog.text


@pytest.mark.parametrize("is_changed", [True, False])
def test_a_session_that_a_replay_shortens_gets_its_row(cluster, collector, is_changed):
    """Only the record that the new query rejects had kept the session open. An unchanged query stores no row again."""
    sessions = STREAM.window(fs.Session(10), by="user")
    query = sessions.agg(n=fs.sum("cents"))
    cluster.send(0, user="a", cents=1)
    cluster.send(9, user="a")
    cluster.send(9, user="b", cents=2)
    cluster.send(15, user="b", cents=2)
    collector.run(sessions.agg(n=fs.count()) if is_changed else query)
    collector.sql("DELETE FROM results")
    collector.run(query)
    closed = collector.sql("SELECT key FROM results WHERE kind = 'on-time'")
    assert (closed, kept(collector)) == ([("a",)] if is_changed else [], [("1", "bad")])


def payload(value):
    return json.loads(value).get("payload")


def test_follow_stores_a_message_that_decodes_to_none(cluster, collector):
    """A renamed envelope is no tombstone, so the row contains the message's value."""
    cluster.send(0, payload={"at": START_MS, "cents": 1})
    send_raw(cluster, 1, b'{"data": {"cents": 2}}')
    collector.run(CENTS, decode=payload)
    [(position, record)] = kept(collector, "position, record")
    assert (position, json.loads(record)) == ("1", '{"data": {"cents": 2}}')


def test_a_loop_raises_for_a_message_that_decodes_to_none(cluster):
    """Only a message without a value is a tombstone."""
    cluster.send(0, payload={"at": START_MS, "cents": 1})
    cluster.send(1, data={"cents": 2})
    with pytest.raises(ValueError, match=r"a record is bad .*position 1"):
        list(cluster.results(CENTS, decode=payload))
