"""Failed requests, hung brokers and wrong deployments never change a result on Kafka."""

import json
import logging
import time
import weakref
from copy import copy
from itertools import pairwise

import pytest
from confluent_kafka import KafkaError, KafkaException

import flocktime.stream as fs
from flocktime.stream._table.transactions import Transactions
from flocktime.stream.kafka import _reader
from tests.kafka_fake.cluster import START_MS, Cluster, item
from tests.kafka_fake.collector import STREAM, both_sinks, cluster_fixture, collector_fixture, send  # noqa: F401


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
    commit = Transactions.commit

    def commit_slowly(transactions, checkpoints):
        if checkpoints:
            cluster.now += 0.05
        commit(transactions, checkpoints)

    monkeypatch.setattr(Transactions, "commit", commit_slowly)


@pytest.mark.parametrize("cluster", [120], indirect=True)
def test_heartbeats_leave_time_for_messages(cluster, collector, monkeypatch):
    """All heartbeats together take longer than their interval. Polls stay frequent, and each partition still gets its turn."""
    polls = []
    cluster.at_poll = lambda: polls.append(cluster.now)
    slow_transactions(cluster, monkeypatch)
    collector.run(seconds=30)
    assert max(later - earlier for earlier, later in pairwise(polls)) < 1
    assert collector.idle_since(time.time() - 15) == set(range(120))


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


def orders(by="order", lateness=0):
    """The key is a function, because ``follow`` would refuse another name before the commit guard could act."""
    matches = STREAM.filter(lambda event: event["kind"] == "order")
    return matches.window(fs.Tumbling(60), by=lambda event: event[by], lateness=lateness).agg(n=fs.count())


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
def test_an_unusable_match_is_logged_in_a_busy_partition(cluster, collector, omitted_by, caplog):
    """Commits continue. The error names that match, although the partition is never idle."""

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
    assert "a restart reads the records" in error
    assert "The first is bad (partition 0, position 20, KeyError: 'order')" in error
    assert cluster.commits[0][0] > 100


def send_minutes(cluster, minutes, first=None):
    """Each minute has a health check. ``first`` contains the fields of an order that precedes them."""
    if first is not None:
        cluster.send(60 * minutes[0], kind="order", **first)
    for minute in minutes:
        cluster.send(60 * minute, kind="health check")


@pytest.mark.parametrize("unusable", [[{}], [{"order": 1, "at": START_MS}] * 3], ids=["bad", "late"])
def test_unusable_matches_of_a_correct_query(cluster, collector, unusable):
    """They are the first matches after a restart. The progress continues, and retention may delete them."""
    send_minutes(cluster, range(10), {"order": 1})
    collector.run(orders())
    for fields in unusable:
        cluster.send(600, kind="order", **fields)
    send_minutes(cluster, range(10, 61))
    collector.run(orders(), aside=id)
    assert collector.sql("SELECT substr(complete_until, 12, 8) FROM flocktime_progress") == [("12:59:58",)]
    cluster.oldest = [40]
    send_minutes(cluster, range(61, 70), {"order": 2})
    collector.run(orders(), aside=id)
    assert collector.counts() == [1, 1]


@both_sinks
def test_a_single_match_of_a_misspelt_column_is_counted_after_the_rollback(cluster, collector, sink):
    """The wrong query has committed that match, twice."""
    for first, by, order in (
        (0, "order", {"order": 1}),
        (10, "ordre", {"order": 2}),
        (20, "ordre", None),
        (30, "order", None),
    ):
        send_minutes(cluster, range(first, first + 10), order)
        collector.run(orders(by), sink, aside=id)
        assert cluster.commits[0][0] == len(cluster.logs[0])
    assert collector.counts() == [1, 1]


@both_sinks
def test_a_rollback_emits_a_correction_with_the_committed_timestamp(cluster, collector, sink):
    """The wrong query's only match has not advanced the log clock."""

    def run(by):
        collector.run(orders(by, lateness=120), sink, aside=id)

    send_minutes(cluster, range(10), {"order": 1})
    run("order")
    cluster.send(450, kind="order", order=2)
    send_minutes(cluster, range(10, 20))
    run("ordre")
    assert cluster.commits[0][0] == len(cluster.logs[0])
    run("order")
    assert collector.counts() == [1, 1]


@both_sinks
def test_a_rollback_does_not_repeat_a_fragment_of_a_session(cluster, collector, sink):
    """The replay lacks the first record of a closed session, whose row must not shrink."""

    def run(time):
        matches = fs.Stream(time=time, unit="ms", max_delay=2, max_lead=1).filter(lambda event: "key" in event)
        collector.run(matches.window(fs.Session(10), by="key").agg(n=fs.count()), sink, aside=id)

    send(cluster, [0, 10, 20, 30])
    cluster.send(38.5, key="a")
    cluster.send(40, key="a", at=START_MS + 38_200)
    for second, key in (41, "a"), (45, "b"), (50, "b"):
        cluster.send(second, key=key)
    send(cluster, [60])
    run(lambda event: event["at"])
    send(cluster, [70, 80])
    run(lambda event: event["at"] - 3_600_000)
    run(lambda event: event["at"])
    assert collector.counts() == [3, 2]


def test_a_second_bad_match_pauses_the_progress(cluster, collector):
    """Otherwise the early row would seem final, although the rollback changes it."""
    send_minutes(cluster, range(1), {"order": 1})
    collector.run(orders())
    progress = collector.sql("SELECT complete_until, idle_until FROM flocktime_progress")
    send_minutes(cluster, range(10), {"order": 1})
    collector.run(orders("ordre"), aside=id)
    assert collector.sql("SELECT complete_until, idle_until FROM flocktime_progress") == progress


@pytest.mark.parametrize(
    ("minimum", "replicas", "in_sync", "is_idle"),
    [
        (2, 3, 1, False),
        (3, 3, 2, False),
        (None, 3, 1, False),
        (2, 3, 2, True),
        (1, 2, 1, True),
        (2, 1, 1, True),
        (2, 0, 0, True),
    ],
)
def test_a_partition_with_too_few_replicas_is_not_idle(cluster, collector, minimum, replicas, in_sync, is_idle):
    """Its leader can hide messages until a replica returns."""
    cluster.settings = {"min.insync.replicas": str(minimum)} if minimum else {}
    cluster.replicas = list(range(replicas))
    cluster.isr = list(range(in_sync))
    collector.run()
    assert bool(collector.idle_since(0)) == is_idle


def test_the_admin_client_ends_with_an_error(cluster, collector, monkeypatch):
    """Its threads do not linger, although the traceback still refers to the reader."""
    clients = [copy(cluster)]
    client = weakref.ref(clients[0])
    monkeypatch.setattr("flocktime.stream.kafka._client.topic.AdminClient", lambda _: clients.pop())
    cluster.errors.append(item(0, code=KafkaError.TOPIC_AUTHORIZATION_FAILED))
    with pytest.raises(KafkaException) as raised:
        collector.run()
    assert raised.traceback and client() is None


def test_values_are_decoded_as_by_json_loads(cluster, collector):
    """Spaces, a byte order mark and UTF-16 are accepted. Text after the value is not."""
    text = json.dumps({"at": START_MS})
    good = [f" {text}".encode(), f"{text}\r\n".encode(), text.encode("utf-8-sig"), text.encode("utf-16")]
    bad = [f"{text}{text}".encode(), f"{text}\f".encode(), b""]
    cluster.logs[0] += [item(0, offset, START_MS, value) for offset, value in enumerate(good + bad)]
    asides = []
    collector.run(aside=asides.append)
    assert (collector.counts(), [aside.record for aside in asides]) == ([len(good)], bad)


def test_messages_after_the_end_of_the_log_keep_a_partition_awake(cluster):
    """One poll contains an EOF event, and then further messages. The client has not reached the new end, so nothing is idle."""
    cluster.send(1)
    polls = iter([[item(0, 0, code=KafkaError._PARTITION_EOF), cluster.logs[0][0]]])
    consume = cluster.consume

    def consume_once(*arguments):
        consume(*arguments)
        return next(polls, [])

    cluster.consume = consume_once
    assert not list(cluster.results(STREAM.window(fs.Tumbling(60)).agg(n=fs.count())))


def test_a_reader_has_metrics_only_once_it_has_joined(monkeypatch):
    """Otherwise a restart that cannot join its group would look like a member without partitions, whose lag is 0."""
    cluster = Cluster(monkeypatch)
    cluster.send(1, key="a")
    listed = []
    cluster.at_poll = lambda: listed.append(len(_reader.readers))
    list(cluster.results(STREAM.window(fs.Tumbling(10)).agg(n=fs.count()), 1))
    assert (listed[0], listed[-1]) == (0, 1)


@pytest.mark.parametrize(("protocol", "expected"), [("classic", [0, 1, 0, 1]), ("consumer", [0, 1, 1, 1])])
def test_a_reader_has_no_metrics_while_it_has_lost_its_group(monkeypatch, protocol, expected):
    """In an outage, a classic client revokes all partitions and gets no new assignment. Their lag must not fall to 0.

    With the new protocol, a revocation means that the partitions have really moved.
    """
    cluster = Cluster(monkeypatch)
    cluster.config["group.protocol"] = protocol
    cluster.send(1, key="a")
    listed = []

    def lose_and_rejoin():
        listed.append(len(_reader.readers))
        if len(listed) == 2:
            cluster.unsubscribe()
        elif len(listed) == 3:
            cluster._is_joining = True

    cluster.at_poll = lose_and_rejoin
    list(cluster.results(STREAM.window(fs.Tumbling(10)).agg(n=fs.count()), 1))
    assert listed[:4] == expected
