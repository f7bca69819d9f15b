"""The recipes for result tables in production, on a real broker with idle and empty partitions."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from confluent_kafka import KafkaException, Producer

import flocktime.stream as fs
from flocktime.stream.kafka import results
from tests.docs.pages import recipe
from tests.kafka.broker import Event, until
from tests.kafka.jobs import HOUR, now
from tests.tables.operating import BILL_ASIDES, IN_MILLISECONDS, NUMERIC, PAGE, RECOMPUTE, final_rows, migrate
from tests.tables.storage import in_postgresql

pytestmark = pytest.mark.processes

TWO_PARTITIONS = "generate_series(0, 0)", "generate_series(0, 1)"
#: The page's alternative to heartbeats.
WITH_IDLE_UNTIL = "SELECT complete_until", "SELECT greatest(complete_until, idle_until - interval '1 minute')"
STREAM = fs.Stream(time="at", unit="ms", max_delay=0).filter(lambda event: "key" in event)
MINUTES = STREAM.window(fs.Tumbling(60), by="key", lateness=300, late=fs.Every(3600)).agg(n=fs.count())


@pytest.fixture
def database(postgres):
    with in_postgresql(postgres) as opened:
        yield opened


@pytest.fixture
def following(broker, monkeypatch):
    """Follows a topic in a thread. Yields a function that waits for a condition, and fails if the collector has ended."""
    monkeypatch.setattr("flocktime.stream._table.progress.HEARTBEAT_S", 0.1)

    @contextmanager
    def run(url, topic, query, **options):
        def wait(condition):
            until(lambda: collector.done() or condition())
            assert not collector.done(), collector.result()

        stop = threading.Event()
        source = results(query, {"bootstrap.servers": broker.address, "group.id": topic}, topic, stop=stop, **options)
        with fs.Table(url, "results") as table, ThreadPoolExecutor(1) as thread:
            collector = thread.submit(table.follow, source)
            try:
                yield wait
            finally:
                stop.set()
            collector.result()

    return run


def with_default_time(message):
    """An event without a time is punctual, however busy the machine is."""
    return [{"at": message.timestamp()[1], **json.loads(message.value())}]


def send_heartbeats(broker, topic, producer_class=Producer):
    """Run the page's function, with time limits that suit a busy machine."""
    names = recipe(PAGE, "def send_heartbeats", ("timeout=10", "timeout=60"))
    names["send_heartbeats"](producer_class({"bootstrap.servers": broker.address}), topic)


def idle_since(database, ms):
    """The partitions that have been idle after this time."""
    rows = database.sql(f"SELECT partition FROM flocktime_progress WHERE idle_until > to_timestamp({ms / 1000})")
    return {partition for (partition,) in rows}


def test_idle_partitions_have_final_values_with_log_append_time(broker, database, following):
    """An early row is selected, although the other partition is empty. A delayed event then changes only its kind."""
    topic = "final_with_log_append_time"
    broker.create(topic, 2, message_timestamp_type="LogAppendTime")
    broker.send(topic, [Event(0, {"key": "a"}, now())])
    query = STREAM.window(fs.Tumbling(0.1), by="key", lateness=1).agg(n=fs.count())
    # The broker and the collector share a clock, so the test can shorten the minute.
    changes = IN_MILLISECONDS, WITH_IDLE_UNTIL, ("300 seconds", "1 second"), ("1 minute", "0.1 seconds")
    with following(migrate(database, NUMERIC), topic, query, records=with_default_time) as wait:
        wait(lambda: final_rows(database, *changes, TWO_PARTITIONS))
        [(start, kind, value)] = database.sql("SELECT window_start, kind, value FROM results")
        assert (kind, value) == ("early", {"n": 1})
        broker.send(topic, [Event(0, {"key": "a", "at": int(start)}, int(start))])
        wait(lambda: database.counts()[0] == (2, 1, 0))
    assert database.sql("SELECT kind FROM results") == [("on-time",)]
    assert final_rows(database, *changes, TWO_PARTITIONS) == [("a", {"n": 1})]
    with_missing_partition = "generate_series(0, 0)", "generate_series(0, 2)"
    assert final_rows(database, *changes, with_missing_partition) == []


def test_heartbeats_make_the_rows_of_quiet_partitions_final(broker, database, following):
    """One partition has a single event, and the other is empty."""
    topic = "final_with_heartbeats"
    broker.create(topic, 2, message_timestamp_type="LogAppendTime")
    broker.send(topic, [Event(0, {"key": "a"}, now())])
    stream = fs.Stream(unit="ms", max_delay=0).filter(lambda event: "heartbeat" not in event)
    query = stream.window(fs.Tumbling(0.1), by="key", lateness=1).agg(n=fs.count())
    changes = IN_MILLISECONDS, TWO_PARTITIONS, ("300 seconds", "1 second")
    with following(migrate(database, NUMERIC), topic, query) as wait:
        later = now() + 1200
        wait(lambda: idle_since(database, later) == {0, 1})
        assert (database.rows(), final_rows(database, *changes)) == ([("a", {"n": 1})], [])
        send_heartbeats(broker, topic)
        wait(lambda: final_rows(database, *changes) == [("a", {"n": 1})])
    assert database.counts() == [(2, 0, 0), (1, 0, 0)]


def test_final_rows_continue_after_a_restart_and_a_late_event(broker, database, following):
    """The restarted collector's only event is late. Its partition must not hold back the row of another partition."""
    topic = "final_after_a_late_event"
    broker.create(topic, 2)
    past = now() - HOUR
    heartbeat = {"heartbeat": True}
    stream = fs.Stream(time="at", unit="ms", max_delay=0).filter(lambda event: "heartbeat" not in event)
    query = stream.window(fs.Tumbling(60), by="key", lateness=300).agg(n=fs.count())
    changes = IN_MILLISECONDS, TWO_PARTITIONS
    url = migrate(database, NUMERIC)
    # The last heartbeat is so long after the event that the restart replays no usable event.
    event = {"key": "a", "at": past}
    broker.send(topic, [Event(0, heartbeat, past), Event(1, event, past), Event(1, heartbeat, past + HOUR // 2)])
    with following(url, topic, query) as wait:
        wait(lambda: database.counts() == [(1, 0, 0), (2, 0, 0)])
    assert (database.rows(), final_rows(database, *changes)) == ([("a", {"n": 1})], [])

    broker.send(topic, [Event(0, {"key": "late", "at": past - HOUR}, past)])
    with following(url, topic, query) as wait:
        wait(lambda: database.sql("SELECT reason FROM flocktime_asides") == [("late",)])
        send_heartbeats(broker, topic)
        wait(lambda: final_rows(database, *changes) == [("a", {"n": 1})])
        wait(lambda: broker.positions(topic, topic) == [3, 3])
    assert database.counts() == [(3, 1, 0), (3, 0, 0)]


def test_rejected_heartbeats_raise(broker):
    """``flush`` alone reports neither a topic that does not exist nor a message that the broker has rejected."""
    with pytest.raises(KafkaException, match="UNKNOWN_TOPIC"):
        send_heartbeats(broker, "misspelt_heartbeats")
    topic = "rejected_heartbeats"
    broker.create(topic, 2, max_message_bytes="1")
    with pytest.raises(KafkaException, match="MSG_SIZE_TOO_LARGE"):
        send_heartbeats(broker, topic)


def test_unconfirmed_heartbeats_raise(broker):
    """Messages that still wait after the time limit are reported."""

    class StalledProducer(Producer):
        def flush(self, timeout):
            waiting = len(self)
            super().flush(timeout)
            return waiting

    topic = "unconfirmed_heartbeats"
    broker.create(topic, 2)
    with pytest.raises(TimeoutError, match="heartbeats were not delivered"):
        send_heartbeats(broker, topic, StalledProducer)


def test_a_partition_with_an_open_transaction_is_not_idle(broker, database, following):
    """The transaction's messages already have their timestamps, so they can still change old rows."""
    topic = "final_with_a_transaction"
    broker.create(topic, 2, message_timestamp_type="LogAppendTime")
    producer = Producer(
        {"bootstrap.servers": broker.address, "transactional.id": topic, "transaction.timeout.ms": 900_000}
    )
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce(topic, b"{}", partition=0)
    assert producer.flush(60) == 0
    with following(migrate(database, NUMERIC), topic, MINUTES) as wait:
        wait(lambda: idle_since(database, 0))
        later = now() + 1000
        wait(lambda: 1 in idle_since(database, later))
        assert idle_since(database, 0) == {1}
        producer.commit_transaction(60)
        wait(lambda: idle_since(database, later) == {0, 1})


def test_only_messages_make_rows_final_with_create_time(broker, database, following):
    """A stalled producer changes the row of an idle partition. A message that the filter omits ends that."""
    topic = "final_with_create_time"
    broker.create(topic, 2)
    past = now() - HOUR
    event = Event(0, {"key": "a", "at": past}, past)
    broker.send(topic, [event])
    changes = (IN_MILLISECONDS,)
    with following(migrate(database, NUMERIC), topic, MINUTES) as wait:
        wait(lambda: final_rows(database, *changes, WITH_IDLE_UNTIL, TWO_PARTITIONS) == [("a", {"n": 1})])
        assert final_rows(database, *changes, TWO_PARTITIONS) == []
        broker.send(topic, [event, Event(0, {}, now())])
        wait(lambda: database.counts()[0] == (3, 0, 0))
        assert final_rows(database, *changes, TWO_PARTITIONS) == [], "partition 1 has no complete_until"
        assert final_rows(database, *changes) == [], "a partition that the statement does not expect counts too"
        broker.send(topic, [Event(1, {}, now()), event])
        wait(lambda: database.counts() == [(4, 1, 0), (1, 0, 0)])
    assert final_rows(database, *changes, TWO_PARTITIONS) == [("a", {"n": 2})]


def test_each_message_has_one_aside_after_a_recomputation(broker, database, following):
    """Equal messages are separate events, whether they differ in their offset or in their partition."""
    topic = "stored_asides"
    broker.create(topic, 2)
    past = now() - HOUR
    counted = {"key": "a", "at": past}
    for partition in 0, 1:
        rejected = [Event(partition, value, now()) for value in (counted, counted, b"\xff\0", None)]
        broker.send(topic, [Event(partition, counted, past), *rejected])
    url = migrate(database, NUMERIC)
    for _ in range(2):
        database.sql(RECOMPUTE)
        with following(url, topic, MINUTES, per_partition=True) as wait:
            wait(lambda: database.counts() == [(5, 2, 2), (5, 2, 2)])
        assert database.rows() == [("a", {"n": 1}), ("a", {"n": 1})]
        assert database.sql("SELECT count(*) FROM flocktime_asides") == [(6,)], "a tombstone has no row"
        database.sql(BILL_ASIDES)
