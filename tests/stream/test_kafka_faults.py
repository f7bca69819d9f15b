"""Failed requests, hung brokers, moved topics and wrong deployments never change a result on Kafka."""

import json
import logging
import time
from itertools import pairwise

import pytest
from confluent_kafka import KafkaError, KafkaException

import flocktime.stream as fs
from flocktime.stream._table.progress import Progress
from flocktime.stream.kafka import RecordsDeleted
from tests.stream.kafka_cluster import START_MS, item
from tests.stream.kafka_collector import STREAM, both_sinks, cluster_fixture, collector_fixture, send  # noqa: F401


@both_sinks
@pytest.mark.parametrize("failing", range(1, 7))
def test_a_broken_connection_at_a_restart(cluster, collector, sink, failing):
    """The client returns the offset -1001 without an error. The open window is still rebuilt, and nothing seems deleted."""
    send(cluster, range(110))
    collector.run(sink=sink)
    send(cluster, range(110, 130))
    cluster.requests = 0
    cluster.fails = lambda number: number == failing
    collector.run(sink=sink)
    assert collector.counts() == [60, 60, 10]


@pytest.mark.parametrize("cluster", [48], indirect=True)
def test_a_hung_leader(cluster, collector, monkeypatch):
    """Only the reachable partitions are reported idle, and the collector mostly waits for messages, not for that leader."""

    def hang():
        if cluster.now > 10:
            cluster.hung = set(range(0, 48, 3))

    cluster.at_poll = hang
    slow_transactions(cluster, monkeypatch)
    collector.run(seconds=70)
    assert collector.idle_since(time.time() - 30) == set(range(48)) - cluster.hung
    assert cluster.waited < 0.25 * 60


def slow_transactions(cluster, monkeypatch):
    commit = Progress.commit

    def commit_in_50_ms(*arguments):
        cluster.now += 0.05
        commit(*arguments)

    monkeypatch.setattr(Progress, "commit", commit_in_50_ms)


@pytest.mark.parametrize("cluster", [120], indirect=True)
def test_heartbeats_leave_time_for_messages(cluster, collector, monkeypatch):
    """All heartbeats together take longer than their interval. Polls stay frequent, and each partition still gets its turn."""
    polls = []
    cluster.at_poll = lambda: polls.append(cluster.now)
    slow_transactions(cluster, monkeypatch)
    collector.run(seconds=30)
    assert max(later - earlier for earlier, later in pairwise(polls)) < 1
    assert collector.idle_since(time.time() - 15) == set(range(120))


def move_to_another_cluster(cluster, seconds, offset):
    """The copy of the topic contains these messages, and an operator sets the group's offset."""
    cluster.topic_id = "second"
    cluster.logs = [[]]
    send(cluster, seconds)
    cluster.commits = {0: (offset, "")}


def test_a_topic_with_lower_offsets_is_refused(cluster, collector):
    """The stored revisions would hide its results. The refusal changes nothing, so it repeats at each start."""
    send(cluster, range(150))
    collector.run()
    move_to_another_cluster(cluster, range(120, 200), offset=0)
    for _ in range(2):
        with pytest.raises(RecordsDeleted, match="another cluster"):
            collector.run()
    assert collector.counts() == [60, 60, 30]


@pytest.mark.parametrize(
    ("window", "lateness", "first_accepted"),
    [
        (fs.Tumbling(60), 0, 182),
        (fs.Tumbling(60), 30, 212),
        (fs.Sliding(120, every=60), 0, 242),
        (fs.Session(20), 0, 171),
    ],
)
def test_a_recreated_topic_with_only_later_windows_continues(
    cluster, collector, window, lateness, first_accepted, caplog
):
    """The table is refused exactly if the window of an old row would accept the new topic's first message."""
    query = STREAM.window(window, lateness=lateness).agg(n=fs.count())
    send(cluster, range(150))
    collector.run(query)
    before = collector.counts()
    move_to_another_cluster(cluster, [first_accepted - 0.001], offset=0)
    with pytest.raises(RecordsDeleted, match="another cluster"):
        collector.run(query)
    move_to_another_cluster(cluster, range(first_accepted, first_accepted + 10), offset=0)
    collector.run(query)
    assert collector.counts()[: len(before)] == before
    assert set(collector.counts()[len(before) :]) == {10}
    assert "the windows that were still open at 2026-03-01 12:02:27" in caplog.text


def test_a_recreated_topic_that_is_still_empty(cluster, collector, monkeypatch, caplog):
    """The table is refused until the windows of its rows have ended. A warning covers old messages that are copied later."""
    send(cluster, range(150))
    collector.run()
    move_to_another_cluster(cluster, [], offset=0)
    monkeypatch.setattr(time, "time", lambda: START_MS / 1000 + 181)
    with pytest.raises(RecordsDeleted, match="another cluster"):
        collector.run()
    monkeypatch.setattr(time, "time", lambda: START_MS / 1000 + 182)
    collector.run()
    assert "If you copy earlier messages to the new topic" in caplog.text
    send(cluster, range(190, 250))
    collector.run()
    assert collector.counts() == [60, 60, 30, 50]


def test_an_offset_beyond_a_shorter_copy_does_not_hide_the_move(cluster, collector):
    """The first error advises a reset to the earliest offset. The table is still refused after that reset."""
    send(cluster, range(150))
    collector.run()
    move_to_another_cluster(cluster, range(120, 200), offset=150)
    with pytest.raises(RecordsDeleted, match="--to-earliest"):
        collector.run()
    cluster.commits = {0: (0, "")}
    with pytest.raises(RecordsDeleted, match="another cluster"):
        collector.run()


def test_a_loop_warns_about_a_topic_with_lower_offsets(cluster, collector, caplog):
    """A loop stores no checkpoint in the database, so only the revisions of the rows reveal the move."""
    send(cluster, range(150))
    collector.run(sink="write")
    move_to_another_cluster(cluster, range(120, 200), offset=0)
    collector.run(sink="write")
    assert "keeps a row that is newer than a result" in caplog.text


def test_an_emptied_table_accepts_lower_offsets(cluster, collector):
    """It has no revisions that could hide a result."""
    send(cluster, range(150))
    collector.run()
    move_to_another_cluster(cluster, range(120, 200), offset=0)
    collector.sql("DELETE FROM results")
    collector.run()
    assert collector.counts() == [60, 20]


@pytest.mark.parametrize("cluster", [2], indirect=True)
def test_an_emptied_table_accepts_its_second_partition_later(cluster, collector):
    """By then, the first partition has new rows."""
    for second in range(150):
        cluster.send(second, 0)
        cluster.send(second, 1)
    collector.run()
    collector.sql("DELETE FROM results")
    cluster.topic_id = "second"
    cluster.logs = [[], []]
    cluster.commits = {0: (0, ""), 1: (0, "")}
    for partition in 0, 1:
        cluster.send(200, partition)
        cluster.assignable = [partition]
        collector.run(seconds=3)
    assert collector.counts() == [1, 1]


@pytest.mark.parametrize("end", [150, 250])
def test_a_topic_that_keeps_its_offsets_can_be_rewound(cluster, collector, end):
    """Its new messages have higher offsets than the stored rows, so the window that was open gets its full count."""
    send(cluster, range(150))
    collector.run()
    move_to_another_cluster(cluster, range(end), offset=0)
    collector.run()
    send(cluster, range(end, 250))
    collector.run()
    assert collector.counts() == [60, 60, 60, 60, 10]


def test_a_topic_that_keeps_its_offsets_continues(cluster, collector):
    """As after any reset, the window that was open is omitted."""
    send(cluster, range(150))
    collector.run()
    move_to_another_cluster(cluster, range(250), offset=150)
    collector.run()
    assert collector.counts() == [60, 60, 30, 60, 10]


@pytest.mark.parametrize(
    "code", [KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError._UNKNOWN_TOPIC, KafkaError._UNKNOWN_PARTITION]
)
@pytest.mark.parametrize("call", ["consume", "store_offsets"])
def test_one_broker_does_not_know_the_topic(cluster, collector, code, call):
    """The member rejoins its group instead of ending."""

    def fail_once(**_):
        del cluster.store_offsets
        raise KafkaException(KafkaError(code))

    send(cluster, range(70))
    if call == "consume":
        cluster.errors.append(item(None, code=code))
    else:
        cluster.store_offsets = fail_once
    collector.run()
    assert (collector.counts(), cluster.rebalances) == ([60, 10], 2)


def test_a_transient_error_does_not_end_the_silence(cluster, collector, caplog):
    """The client reports the end of the log only once, so the partition must remain idle."""

    def fail_once():
        if cluster.now > 0.5 and "Timed out" not in caplog.text:
            cluster.errors.append(item(0, code=KafkaError._TIMED_OUT))

    send(cluster, range(10))
    cluster.at_poll = fail_once
    collector.run()
    assert "Timed out" in caplog.text
    assert collector.counts() == [10]


@both_sinks
@pytest.mark.parametrize("cluster", [2], indirect=True)
@pytest.mark.parametrize("assigned", [[], [1]])
def test_a_partition_without_a_member_is_assigned_again(cluster, collector, sink, assigned, caplog):
    """Kafka itself would wait for the next rebalance."""
    send(cluster, range(10))
    cluster.assignable = assigned
    collector.run(sink=sink, seconds=30)
    assert (collector.counts(), cluster.rebalances) == ([10], 2)
    assert "such as partition 0, so this member rejoins" in caplog.text


@pytest.mark.parametrize("cluster", [2], indirect=True)
@pytest.mark.parametrize(("own", "unassigned_s"), [([0], 0), ([0], 15), ([], 4)])
def test_partitions_of_other_members_cause_no_rebalance(cluster, collector, own, unassigned_s):
    """That holds even while a cooperative rebalance leaves a partition without a member."""

    def move():
        is_moving = 10 < cluster.now < 10 + unassigned_s
        cluster.of_others = [0] if is_moving else [0, 1]

    cluster.assignable = own
    cluster.at_poll = move
    collector.run(seconds=30)
    assert cluster.rebalances == 1


def orders(by="order"):
    return STREAM.filter(lambda event: event["kind"] == "order").window(fs.Tumbling(60), by=by).agg(n=fs.count())


@both_sinks
def test_a_misspelt_column_is_rolled_back(cluster, collector, sink):
    """The wrong query commits nothing, although its filter omits messages, so the corrected query computes all rows."""
    for minutes, by in (range(3), "order"), (range(3, 13), "ordre"), (range(13, 15), "order"):
        for minute in minutes:
            for second in range(60 * minute, 60 * minute + 60, 10):
                cluster.send(second, kind="health check")
                cluster.send(second, kind="order", order=minute)
        collector.run(orders(by), sink, aside=id)
    assert collector.counts() == [6] * 15


@pytest.mark.parametrize("cluster", [2], indirect=True)
def test_an_unusable_match_pauses_only_its_partition(cluster, collector):
    """The progress of that partition waits too, because a corrected query would add rows."""
    for second in range(0, 200, 10):
        cluster.send(second, 0, kind="order")
        cluster.send(second, 1, kind="health check")
    collector.run(orders(), aside=id)
    assert {number: offset for number, (offset, _) in cluster.commits.items()} == {1: 20}
    progress = "SELECT complete_until IS NULL, idle_until IS NULL, bad FROM flocktime_progress ORDER BY partition"
    assert collector.sql(progress) == [(True, True, 20), (False, False, 0)]


def test_a_replay_without_matches_causes_no_warning(cluster, collector, caplog):
    """The warning would advise a new group.id, although the filter is right."""
    cluster.send(0, kind="order", order=1)
    cluster.send(600, kind="health check")
    for _ in range(2):
        collector.run(orders())
    assert (collector.counts(), caplog.text) == ([1], "")


@pytest.mark.parametrize("last", [b"not JSON", b'{"at": 0}'], ids=["bad", "late"])
def test_a_replay_without_usable_records_is_idle(cluster, collector, last, caplog):
    """Everything was committed before the restart, so nothing holds the progress back, and no new group.id is advised."""
    send(cluster, range(30))
    cluster.logs[0].append(item(0, 30, ms=START_MS + 600_000, value=last))
    for _ in range(2):
        collector.run(seconds=30, aside=id)
    assert collector.idle_since(time.time() - 10) == {0}
    assert "group.id" not in caplog.text


def test_a_slow_coordinator_gets_more_time(cluster, collector):
    """It needs three seconds for each request for the committed offsets."""
    committed = cluster.committed

    def slowly(partitions, timeout):
        cluster.now += min(timeout, 3)
        if timeout < 3:
            raise KafkaException(KafkaError(KafkaError._TIMED_OUT))
        return committed(partitions, timeout)

    send(cluster, range(10))
    cluster.committed = slowly
    collector.run(seconds=20)
    assert collector.counts() == [10]


def test_a_member_without_matches_commits(cluster, collector):
    """Neither a message that cannot be decoded nor a filter that raises an exception is a match."""
    cluster.logs[0].append(item(0, 0, ms=1, value=b"not JSON"))
    cluster.send(0)
    cluster.send(1, kind="health check")
    collector.run(orders(), aside=id)
    assert cluster.commits[0][0] == 3


@pytest.mark.parametrize("omitted_by", ["filter", "records"])
def test_paused_commits_are_logged_in_a_busy_partition(cluster, collector, omitted_by, caplog):
    """One unusable match pauses the commits. The error names that match, although the partition is never idle."""

    def send_more():
        if len(cluster.logs[0]) == 20:
            cluster.send(cluster.now, kind="order")
        cluster.send(cluster.now, kind="health check")

    def only_orders(message):
        record = json.loads(message.value())
        return [record] if record["kind"] == "order" else []

    cluster.at_poll = send_more
    collector.run(orders(), "write", seconds=30, aside=id, records=only_orders if omitted_by == "records" else None)
    [error] = [record.getMessage() for record in caplog.records if record.levelno == logging.ERROR]
    assert "no position is committed" in error
    assert "The first is bad (partition 0, position 20, KeyError: 'order')" in error
    assert cluster.commits[0][0] == 20
