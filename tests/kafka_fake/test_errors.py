"""On Kafka, a mistake or a loss of messages raises an error that explains it, and a transient failure changes no result."""

import json
import shutil
from concurrent.futures import Future
from io import UnsupportedOperation
from itertools import pairwise
from types import SimpleNamespace

import pytest
from confluent_kafka import OFFSET_INVALID, KafkaError, KafkaException

import flocktime.stream as fs
from flocktime.stream.kafka import Partition, RecordsDeleted
from tests.kafka_fake.cluster import START_MS, answered, failed, item
from tests.kafka_fake.collector import MINUTES, both_sinks, cluster_fixture, collector_fixture, send  # noqa: F401
from tests.stream.results import DeadLetters


def replace_once(cluster, name, replacement):
    """Make the next call of one of the cluster's methods call ``replacement`` instead."""

    def once(*arguments, **options):
        delattr(cluster, name)
        return replacement(*arguments, **options)

    setattr(cluster, name, once)


def raising(error):
    def fail(*_, **__):
        raise error

    return fail


# Mistakes in the query or in the topic.


def test_an_arrival_is_refused(cluster):
    """The timestamp of the message would silently replace that column."""
    query = fs.Stream(time="at", arrival="received", unit="ms", max_delay=2).window(fs.Tumbling(60)).agg(n=fs.count())
    with pytest.raises(ValueError, match="arrival must not be set"):
        cluster.results(query)


@pytest.mark.parametrize("policy", ["compact", "compact,delete"])
def test_a_compacted_topic_is_refused(cluster, collector, policy):
    """The member does not even join its group."""
    cluster.settings = {"cleanup.policy": policy}
    with pytest.raises(ValueError, match="topic is compacted"):
        collector.run()
    assert cluster.rebalances == 0


@pytest.mark.parametrize("error", [RuntimeError, ConnectionError, UnsupportedOperation])
def test_a_failure_of_the_decoder_skips_no_message(cluster, collector, error):
    """An ``OSError`` ends the loop even if it is also a ``ValueError``. The next start reads the message again."""

    def decode(value):
        record = json.loads(value)
        if record["at"] == START_MS + 5000:
            raise error("the schema registry is down")
        return record

    send(cluster, range(10))
    with pytest.raises(error, match="the schema registry is down") as caught:
        collector.run(decode=decode)
    assert caught.value.__notes__ == ["at offset 5. If that message is bad, raise a ValueError"]
    collector.run()
    assert collector.counts() == [10]


@pytest.mark.parametrize("record", [{"at": START_MS}, "text", b"bytes"], ids=["dict", "str", "bytes"])
def test_records_must_return_a_list(cluster, collector, record):
    """A single record causes one aside. Its keys or characters are not mistaken for records."""
    asides = []
    cluster.send(0)
    collector.run(records=lambda _: record, aside=asides.append)
    [aside] = asides
    assert isinstance(aside.error, TypeError)
    assert str(aside.error) == f"records must return a list of records, such as [record], not {type(record).__name__}"


@pytest.mark.parametrize("cluster", [2], indirect=True)
def test_a_printed_aside_identifies_its_message(cluster, collector):
    """It shows the fields of any aside, followed by the topic and the partition."""
    asides = []
    cluster.logs[1].append(item(1, 0, START_MS, b"not JSON"))
    collector.run(aside=asides.append)
    [text] = map(repr, asides)
    assert "b'not JSON'" in text
    assert text.endswith(", topic='topic', partition=1)")
    assert text.count("(") == text.count(")")


@pytest.mark.parametrize(("count", "is_logged"), [(99, False), (100, True)])
def test_a_wrong_decoder_is_logged_in_a_busy_partition(cluster, collector, count, is_logged, caplog):
    """The error is logged after 100 asides, without waiting until the partition is idle."""
    cluster.logs[0] = [item(0, offset, START_MS, b"not JSON") for offset in range(count)]
    collector.run(seconds=0.5, aside=id)
    assert ("no record of topic could be used so far, so no position is committed" in caplog.text) == is_logged


def test_an_empty_store_receives_asides(cluster, collector):
    """A callable is used even if it is falsy."""
    store = DeadLetters()
    cluster.logs[0].append(item(0, 0, START_MS, b"not JSON"))
    collector.run(aside=store)
    assert store == ["bad"]


def test_an_aside_must_be_a_function(cluster):
    """``results`` itself raises, before it connects."""
    with pytest.raises(TypeError, match=r"aside must be a function, .* or None .* not bool"):
        cluster.results(MINUTES, aside=False)


# Offsets that other versions have committed.


def test_a_newer_format_is_refused(cluster, collector):
    """It is neither mistaken for an operator's reset nor overwritten."""
    send(cluster, range(10))
    cluster.commits = {0: (5, "flocktime/2 first")}
    with pytest.raises(ValueError, match=r"a newer version of flocktime has committed the position of topic\[0\]"):
        collector.run()
    assert cluster.commits == {0: (5, "flocktime/2 first")}


def test_an_offset_of_a_pre_release_continues(cluster, collector, caplog):
    """Its metadata contains only a clock, which is enough to rebuild the open window, and shows no change of the query."""
    send(cluster, range(130))
    cluster.commits = {0: (110, f"flocktime/1 first {START_MS + 109_000}")}
    collector.run(sink="write")
    assert collector.counts() == [60, 10]
    assert "which did not record the query" in caplog.text
    assert "have changed since" not in caplog.text


def test_an_offset_without_a_checksum_of_the_query_warns(cluster, collector, caplog):
    """Such metadata, as version 0.2.0 has committed it, cannot show whether the query has changed."""
    query = fs.Stream(time="at", unit="ms", max_delay=2, max_lead=1).window(fs.Tumbling(60)).agg(n=fs.count())
    send(cluster, [69.999, 70, 80])
    clock = START_MS + 80_000
    cluster.commits = {0: (3, f"flocktime/1 first {clock} {clock} 1 {START_MS + 69_999}")}
    collector.run(query, "write", aside=id)
    assert "have changed since" not in caplog.text
    assert "which did not record the query" in caplog.text


# Deleted and replaced messages.


@both_sinks
def test_unread_messages_were_deleted(cluster, collector, sink):
    """The error contains the lost range and the command to continue, and the group's offset stays."""
    send(cluster, range(50))
    collector.run(sink=sink)
    send(cluster, range(50, 100))
    cluster.oldest = [60]
    with pytest.raises(RecordsDeleted, match=r"offset 50, but has only the offsets from 60 to 100\. .* --to-earliest"):
        collector.run(sink=sink)
    assert cluster.commits[0][0] == 50


@both_sinks
def test_the_log_ends_before_the_committed_offset(cluster, collector, sink):
    """The client reports no error, because the replay begins within the log. New messages would be mistaken for the replay."""
    send(cluster, range(50))
    collector.run(sink=sink)
    del cluster.logs[0][40:]
    with pytest.raises(RecordsDeleted, match="offset 50, but has only the offsets from 0 to 40"):
        collector.run(sink=sink)


def test_a_restored_database_needs_deleted_messages(cluster, collector, tmp_path):
    """The group has lost nothing, so the error explains from which time the table lacks results."""
    send(cluster, range(70))
    collector.run()
    shutil.copy(collector.file, tmp_path / "backup.db")
    [(complete_until,)] = collector.sql("SELECT complete_until FROM flocktime_progress")
    send(cluster, range(70, 200))
    collector.run()
    collector.file = tmp_path / "backup.db"
    cluster.oldest = [100]
    with pytest.raises(RecordsDeleted, match="offset 70, but has only the offsets from 100 to 200") as caught:
        collector.run()
    assert f"so the table lacks results after {complete_until}" in str(caught.value)


def test_messages_are_deleted_during_the_replay(cluster, collector, caplog):
    """All of them were read before, so the member rejoins. The incomplete window does not overwrite its row."""

    def assign_and_delete(partitions):
        cluster.incremental_assign(partitions)
        cluster.oldest = [70]

    asides = []
    send(cluster, range(110))
    collector.run()
    send(cluster, range(120, 190))
    replace_once(cluster, "incremental_assign", assign_and_delete)
    collector.run(aside=asides.append)
    assert "Kafka has deleted messages while they were read again, so this member rejoins" in caplog.text
    assert "Kafka may have deleted messages of open windows" in caplog.text
    assert (collector.counts(), len(asides)) == ([60, 50, 60, 10], 1)


def test_deleting_a_message_from_the_future_repairs_the_clock(cluster, collector):
    """Only the first window after the deletion is omitted, instead of all windows up to that future time."""
    send(cluster, range(10))
    cluster.send(10 * 365 * 86_400, at=START_MS)
    collector.run(aside=id)
    cluster.oldest = [11]
    send(cluster, range(90, 200))
    collector.run(aside=id)
    assert collector.counts() == [10, 60, 20]


def test_replaced_messages_end_the_loop(cluster, collector):
    """A new leader has lost messages that were read, and has stored other messages at their offsets."""
    send(cluster, range(50))
    collector.run()
    del cluster.logs[0][40:]
    cluster.epoch = 1
    send(cluster, range(45, 70))
    with pytest.raises(RecordsDeleted, match=r"topic\[0\] lost messages that were read, and has others"):
        collector.run()
    assert collector.counts() == [50]


@pytest.mark.parametrize(("offset", "epoch", "has_changed"), [(9, 3, False), (9, 4, True), (10, 4, False)])
def test_a_partition_notices_replaced_messages(offset, epoch, has_changed):
    """Only a message before the committed offset, with a greater leader epoch, is a replacement."""
    partition = Partition(MINUTES, json.loads)
    partition.ready = 10
    partition.epoch = 3
    assert partition.has_changed([item(0, offset, epoch=epoch)]) == has_changed


# Failures of the consumer.


def test_an_error_is_not_mistaken_for_a_new_group(cluster, collector):
    """The client returns a negative offset with the error. The request is repeated, so no final pane is emitted again."""
    error = KafkaError(KafkaError.UNSTABLE_OFFSET_COMMIT)
    answer = SimpleNamespace(partition=0, offset=OFFSET_INVALID, metadata=None, error=error)
    send(cluster, range(70))
    collector.run(sink="write")
    replace_once(cluster, "committed", lambda *_: [answer])
    assert [pane.kind for _, panes in cluster.results(MINUTES) for pane in panes] == ["early"]


def test_a_commit_for_a_lost_partition_is_ignored(cluster, collector):
    """The member continues without a rebalance."""
    send(cluster, range(70))
    cluster.store_offsets = raising(KafkaException(KafkaError(KafkaError._STATE)))
    collector.run()
    assert (collector.counts(), cluster.rebalances) == ([60, 10], 1)


def test_any_other_failed_commit_ends_the_loop(cluster, collector):
    """Otherwise the group's offset would silently stop advancing."""
    send(cluster, range(70))
    cluster.store_offsets = raising(KafkaException(KafkaError(KafkaError._INVALID_ARG)))
    with pytest.raises(KafkaException, match="_INVALID_ARG"):
        collector.run()


def test_an_unreadable_batch_ends_the_loop(cluster, collector):
    """The client would skip the batch, so the messages after it are not committed."""
    send(cluster, range(10))
    cluster.errors.append(item(0, code=KafkaError._BAD_COMPRESSION))
    with pytest.raises(KafkaException, match="_BAD_COMPRESSION"):
        collector.run()
    assert cluster.commits == {}


def test_an_eager_assignor_resumes_the_open_window(cluster, collector):
    """With such an assignor, the client refuses ``incremental_assign``."""
    cluster.config["partition.assignment.strategy"] = "range"
    cluster.incremental_assign = raising(KafkaException(KafkaError(KafkaError._STATE)))
    for seconds in range(110), range(110, 130):
        send(cluster, seconds)
        collector.run()
    assert collector.counts() == [60, 60, 10]


def test_messages_of_a_revoked_partition_are_dropped(cluster, collector):
    """A single poll can fetch messages and then lose their partition. They are left to the next member."""

    def fetch_and_lose(count, timeout):
        messages = cluster.consume(count, timeout)
        cluster.unsubscribe()
        return messages

    send(cluster, range(70))
    replace_once(cluster, "consume", fetch_and_lose)
    collector.run(seconds=2)
    assert (collector.counts(), cluster.commits) == ([], {})
    collector.run()
    assert collector.counts() == [60, 10]


def test_a_slow_aside_function_leaves_time_to_poll(cluster, collector):
    """Each call takes a second. The member polls between the calls, so its group does not evict it."""
    polls = []
    offsets = []

    def slowly(aside):
        cluster.now += 1
        offsets.append(aside.position)

    cluster.send(600)
    for _ in range(10):
        cluster.send(600, at=START_MS)
    cluster.at_poll = lambda: polls.append(cluster.now)
    collector.run(seconds=15, aside=slowly)
    assert offsets == list(range(1, 11))
    assert max(later - earlier for earlier, later in pairwise(polls)) < 2


# Failures of the admin client.


def test_a_failed_request_for_the_settings_is_raised(cluster, collector):
    """Only a missing permission skips the check of the settings."""
    cluster.describe_configs = lambda *_, **__: {"topic": failed(KafkaError.UNKNOWN_TOPIC_OR_PART)}
    with pytest.raises(KafkaException, match="Create the topic, or correct its name"):
        collector.run()


def test_a_leader_does_not_know_its_new_partition_yet(cluster, collector):
    """The request for offsets is repeated, although the same error code is permanent in other requests."""
    answer = failed(KafkaError.UNKNOWN_TOPIC_OR_PART)
    send(cluster, range(10))
    replace_once(cluster, "list_offsets", lambda request, **_: dict.fromkeys(request, answer))
    collector.run()
    assert collector.counts() == [10]


def test_a_forbidden_request_for_offsets_is_raised(cluster, collector):
    """The request is not repeated, and the error contains the permissions that the client needs."""
    answer = failed(KafkaError.TOPIC_AUTHORIZATION_FAILED)
    replace_once(cluster, "list_offsets", lambda request, **_: dict.fromkeys(request, answer))
    with pytest.raises(KafkaException, match="needs the Read and Describe permissions"):
        collector.run()


@pytest.mark.parametrize("answer", [failed(KafkaError._TRANSPORT), Future()], ids=["failed", "unanswered"])
def test_the_stop_flag_ends_the_wait_for_a_broker(cluster, answer):
    """The loop ends without an error, and sends no further request."""
    requests = []

    def describe(*_, **__):
        requests.append(cluster.now)
        cluster.now += 10
        return {"topic": answer}

    cluster.describe_topics = describe
    assert list(cluster.results(MINUTES, seconds=10)) == []
    assert requests == [0]


def group_in(state, numbers):
    """The coordinator's description of a group whose only member has these partitions."""
    partitions = [SimpleNamespace(topic="topic", partition=number) for number in numbers]
    member = SimpleNamespace(assignment=SimpleNamespace(topic_partitions=partitions))
    return answered(SimpleNamespace(state=SimpleNamespace(name=state), members=[member]))


@pytest.mark.parametrize("cluster", [2], indirect=True)
@pytest.mark.parametrize(
    ("answer", "rebalances"),
    [
        pytest.param(failed(KafkaError.COORDINATOR_NOT_AVAILABLE), 1, id="failed"),
        pytest.param(group_in("PREPARING_REBALANCING", [0]), 1, id="rebalancing"),
        pytest.param(group_in("STABLE", []), 1, id="outdated"),
        pytest.param(group_in("STABLE", [0]), 2, id="reliable"),
    ],
)
def test_only_a_reliable_answer_forces_a_rebalance(cluster, collector, answer, rebalances):
    """No answer lists partition 1. That proves nothing unless the group is stable and lists this member's own partition."""
    cluster.assignable = [0]
    cluster.describe_consumer_groups = lambda *_, **__: {"group": answer}
    collector.run(sink="write", seconds=30)
    assert cluster.rebalances == rebalances
