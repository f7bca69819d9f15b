"""A new consumer group refuses a query whose results would be partial, and never refuses a running deployment."""

import json
import time

import pytest
from confluent_kafka import KafkaException

import flocktime.stream as fs
from tests.kafka_fake.collector import (  # noqa: F401
    MINUTES,
    STREAM,
    both_sinks,
    cluster_fixture,
    collector_fixture,
)

pytestmark = pytest.mark.parametrize("cluster", [3], indirect=True)

PARTIAL = "the results would be partial"
WINDOWS = {
    "tumbling": fs.Tumbling(60),
    "sliding": fs.Sliding(60, every=1),
    "session": fs.Session(5),
    "calendar": fs.Tumbling("day", zone="Europe/Berlin"),
}
each_window = pytest.mark.parametrize("window", WINDOWS.values(), ids=WINDOWS)


def by_pump(window=WINDOWS["tumbling"], stream=STREAM, **options):
    return stream.window(window, by="pump", **options).agg(n=fs.count())


def spread(cluster, seconds=range(120), key=lambda second: b"request-%d" % second):
    """Send the readings of one pump to all partitions in turn."""
    for second in seconds:
        cluster.send(second, second % 3, key(second), pump="north")


def keyed(cluster, seconds=range(120)):
    """Send the readings of three pumps, each to its own partition."""
    for second in seconds:
        for number in range(3):
            cluster.send(second, number, b"pump-%d" % number, pump=number)


@both_sinks
@each_window
@pytest.mark.parametrize("key", [lambda second: b"%d" % second, lambda _: None], ids=["other keys", "no keys"])
def test_split_windows_are_refused_before_any_harm(cluster, collector, sink, window, key):
    """The collector has not joined its group, and the error contains the numbers, a key and both remedies."""
    spread(cluster, key=key)
    with pytest.raises(
        ValueError, match=r"120 of the latest 120 records .* 'north'.* message key .* per_partition=True"
    ):
        collector.run(by_pump(window), sink)
    assert (cluster.rebalances, cluster.commits) == (0, {})
    assert collector.sql("SELECT name FROM sqlite_master WHERE name = 'results'") == []


@each_window
def test_a_query_without_by_is_refused(cluster, collector, window):
    """No message key can help, so the error recommends a single partition."""
    keyed(cluster)
    with pytest.raises(ValueError, match=r"has no by.* one partition.* per_partition=True"):
        collector.run(STREAM.window(window).agg(n=fs.count()))


@both_sinks
def test_per_partition_gives_partial_results_without_a_warning(cluster, collector, sink, caplog):
    """No sample is read."""
    spread(cluster)
    collector.run(by_pump(), sink, per_partition=True)
    assert collector.counts() == [20] * 6
    assert (cluster.bystanders, caplog.messages) == ([], [])


def test_per_partition_must_be_a_bool(cluster):
    """A string from an environment variable would always be true."""
    with pytest.raises(TypeError, match="per_partition"):
        cluster.results(MINUTES, per_partition="false")


@each_window
def test_whole_windows_need_no_option(cluster, collector, window):
    """The message key may differ from ``by``, or be missing, as long as each window is in one partition."""
    for second in range(120):
        cluster.send(second, 0, b"gateway-%d" % second, pump="north")
        cluster.send(second, 1, None, pump="south")
    collector.run(by_pump(window))
    assert sorted(cluster.commits) == [0, 1]


def test_a_key_that_has_moved_is_accepted(cluster, collector):
    """After partitions were added, one message key is in two partitions."""
    for second in range(60):
        cluster.send(second, second // 30, b"north", pump="north")
    collector.run(by_pump())
    assert collector.counts() == [30, 30]


def test_a_pump_that_changes_its_gateway_between_windows_is_accepted(cluster, collector):
    """Adjacent windows do not overlap."""
    for second in range(180):
        cluster.send(second, second // 60, b"gateway-%d" % (second // 60), pump="north")
    collector.run(by_pump())
    assert collector.counts() == [60] * 3


@pytest.mark.parametrize(("whole", "is_refused"), [(59, True), (60, False)])
def test_only_a_majority_is_refused(cluster, collector, caplog, whole, is_refused):
    """A minority causes the warning of a running collector."""
    spread(cluster, range(60))
    for second in range(whole):
        cluster.send(60 + second, 0, b"south", pump="south")
    if is_refused:
        with pytest.raises(ValueError, match="60 of the latest 119 records"):
            collector.run(by_pump())
    else:
        collector.run(by_pump())
        assert "partial result for the key 'north'" in caplog.text


def test_corrections_and_early_panes_count_each_record_once(cluster, collector):
    """Each late record would otherwise repeat its whole window."""
    spread(cluster, [*range(120), *range(30)])
    with pytest.raises(ValueError, match="150 of the latest 150 records"):
        collector.run(by_pump(lateness=300, early=fs.Count(2)))


def test_only_the_latest_messages_count(cluster, collector):
    """The producers were corrected 500 messages ago."""
    spread(cluster, range(3000))
    keyed(cluster, range(3000, 3500))
    collector.run(by_pump())
    assert sum(collector.counts()) == 4500


def test_omitted_and_bad_records_are_no_evidence(cluster, collector):
    """The sample passes nothing to ``aside``, so each bad message is reported once."""
    keyed(cluster, range(10))
    for second in range(10, 100):
        cluster.send(second, second % 3, pump="north", is_heartbeat=True)
        cluster.send(second, second % 3)
    asides = []
    collector.run(by_pump(stream=STREAM.filter(lambda event: "is_heartbeat" not in event)), aside=asides.append)
    assert (collector.counts(), len(asides)) == ([10] * 3, 90)


@each_window
def test_the_sample_does_not_reach_a_filter_if_all_windows_are_whole(cluster, collector, window):
    """A filter that drops repeated events would otherwise drop all sampled events in the run."""
    seen = []

    def is_new(event):
        seen.append(event)
        return seen.count(event) == 1

    keyed(cluster, range(10))
    collector.run(by_pump(window, STREAM.filter(is_new)))
    assert len(seen) == 30


@pytest.mark.parametrize("by", ["pump", "site", "registered"])
def test_split_windows_are_refused_behind_a_filter(cluster, collector, by):
    """Most records are in whole windows, but the filter omits them. The key may also depend on the filter."""

    def is_north(event):
        event["site"] = event["pump"]
        return event["pump"] == "north"

    def registered(event):
        if event["pump"] != "north":
            raise ConnectionError("the registry does not answer for this pump")
        return event["pump"]

    keyed(cluster)
    spread(cluster, range(120, 150))
    windowed = STREAM.filter(is_north).window(fs.Tumbling(60), by=registered if by == "registered" else by)
    with pytest.raises(ValueError, match="30 of the latest 30 records"):
        collector.run(windowed.agg(n=fs.count()))


def test_the_sample_uses_the_records_function(cluster, collector):
    """One message contains the readings of several pumps."""

    def of_batch(message):
        return [json.loads(message.value()) | {"pump": pump} for pump in "ab"]

    keyed(cluster, range(10))
    with pytest.raises(ValueError, match="60 of the latest 60 records"):
        collector.run(by_pump(), records=of_batch)


def test_a_failing_decoder_ends_the_loop_only_at_its_message(cluster):
    """The real run raises the error, with the offset of the message."""

    def decode(value):
        record = json.loads(value)
        if record["pump"] == "unknown":
            raise ConnectionError("the registry is away")
        return record

    keyed(cluster)
    cluster.send(120, 2, pump="unknown")
    with pytest.raises(ConnectionError, match="at offset 120"):
        list(cluster.results(by_pump(), decode=decode))
    assert cluster.rebalances == 1


@pytest.mark.parametrize("place", ["decode", "filter"])
def test_an_outage_of_a_function_ends_the_loop_at_once(cluster, place):
    """Each call may wait for a timeout, so the sample must not try all its messages first."""
    calls = []

    def look_up(value):
        calls.append(value)
        raise ConnectionError("the registry is away")

    keyed(cluster)
    if place == "decode":
        source = cluster.results(by_pump(), decode=look_up)
    else:
        source = cluster.results(by_pump(stream=STREAM.filter(look_up)))
    with pytest.raises(ConnectionError, match="at offset 0"):
        list(source)
    assert len(calls) == {"decode": 2, "filter": 1}[place]


@both_sinks
def test_a_group_that_has_committed_is_not_checked(cluster, collector, sink):
    """One commit in any partition is enough, so an upgrade stops no collector."""
    cluster.send(0, pump="north")
    collector.run(by_pump(), sink)
    spread(cluster, range(1, 120))
    collector.run(by_pump(), sink)
    assert (sum(collector.counts()), cluster.bystanders) == (120, [])


def test_a_table_with_offsets_is_not_checked(cluster, collector):
    """The group's offsets have expired."""
    spread(cluster)
    collector.run(by_pump(), per_partition=True)
    cluster.commits.clear()
    collector.run(by_pump())
    assert (sum(collector.counts()), cluster.bystanders) == (120, [])


@both_sinks
def test_an_empty_topic_is_checked_when_its_first_messages_arrive(cluster, collector, sink):
    """The collector was deployed before its producers."""

    def produce():
        if cluster.now > 6 and not cluster.logs[0]:
            spread(cluster)

    cluster.at_poll = produce
    with pytest.raises(ValueError, match=PARTIAL):
        collector.run(by_pump(), sink)
    assert cluster.commits == {}


def test_later_messages_never_stop_a_running_collector(cluster, collector):
    """The check applies once, even if the query has committed nothing yet."""

    def produce():
        if cluster.now > 2 and not cluster.logs[0]:
            cluster.send(0)
        elif cluster.now > 4 and not cluster.logs[1]:
            spread(cluster)

    cluster.at_poll = produce
    collector.run(by_pump())
    assert sum(collector.counts()) == 120


def test_the_sample_leaves_the_group_alone(cluster, collector):
    """Its client commits nothing, is no static member, and is closed."""
    cluster.config |= {"group.instance.id": "one", "on_commit": print, "sasl.username": "plant"}
    keyed(cluster)
    collector.run(by_pump())
    [client] = cluster.bystanders
    assert client.is_closed
    assert (client.settings["enable.auto.commit"], client.settings["sasl.username"]) == (False, "plant")
    assert not client.settings.keys() & {"group.instance.id", "on_commit"}


def test_stop_interrupts_a_slow_decoder(cluster, collector):
    """Each message takes a second."""

    def decode(value):
        cluster.now += 1
        return json.loads(value)

    spread(cluster)
    collector.run(by_pump(), seconds=3, decode=decode)
    assert (cluster.now, cluster.commits) == (3, {})


class TestSlowBrokers:
    @pytest.fixture(autouse=True)
    def _without_pauses(self, monkeypatch):
        monkeypatch.setattr(time, "sleep", lambda _: None)

    def test_a_distant_broker_gives_the_same_answer(self, cluster, collector):
        """The check waits for the whole sample."""
        spread(cluster)
        cluster.connect_s = 20
        with pytest.raises(ValueError, match=PARTIAL):
            collector.run(by_pump(), seconds=60)

    def test_a_silent_partition_is_an_error(self, cluster, collector):
        """Without a sample, the collector could commit partial results, and would never be checked again."""
        spread(cluster)
        cluster.silent = {1}
        with pytest.raises(KafkaException, match="partition 1 has not sent its latest messages"):
            collector.run(by_pump(), seconds=60)
        assert cluster.commits == {}

    def test_stop_ends_the_wait(self, cluster, collector):
        """The call returns normally."""
        spread(cluster)
        cluster.silent = {1}
        collector.run(by_pump(), seconds=3)
        assert cluster.now < 4
        assert cluster.bystanders[0].is_closed
