"""Upserts are exact for several topics, for transactions, and with the manual's replacement for a filter."""

import time
from pathlib import Path

import pytest

pytest.importorskip("pyflink", reason="PyFlink needs an environment of its own: ./check flink")

import flocktime.stream as fs
from flocktime.stream.flink import run_on_flink
from tests.docs.pages import source
from tests.flink.tables import Tables
from tests.flink.topics import running
from tests.kafka.broker import Event, until

REFERENCE = "reference/sql-and-flink.md"
LIMITS = "limits/sql-and-flink.md"
BEGINNING = (int(time.time()) // 3600 - 12) * 3_600_000
STREAM = fs.Stream(time="at", unit="ms", max_delay=30)
COUNTS = STREAM.window(fs.Tumbling(600), by="shop").agg(n=fs.count())
COLUMNS = "shop STRING, `at` BIGINT"


@pytest.fixture
def tables(cluster, broker, connector):
    return Tables(cluster, broker, connector)


def payments(shop, seconds, **fields):
    """Each payment reaches Kafka within 100 ms."""
    times = [BEGINNING + 1000 * second for second in seconds]
    return [Event(0, {"shop": shop, "at": at, **fields}, at + 100) for at in times]


def send_backlog(tables):
    """Send half an hour to each topic, and return the right counts."""
    for topic in tables.web, tables.app:
        tables.broker.send(topic, payments("north", range(0, 1800, 3)))
    return {("north", BEGINNING + 600_000 * number): 400 for number in range(3)}


def both(tables):
    return {"topic": f"{tables.web};{tables.app}"}


@pytest.mark.parametrize(
    ("is_pattern", "topic_column"),
    [
        (False, ""),
        (True, ", origin BYTES METADATA FROM 'topic' VIRTUAL"),
        (False, ", topic STRING NOT NULL METADATA VIRTUAL"),
    ],
)
def test_no_topic_makes_another_late(tables, is_pattern, topic_column):
    """Flink reads one backlog before the other. The table may have its own column for the topic."""
    expected = send_backlog(tables)
    options = {"topic-pattern": f"{tables.prefix}-in-.*"} if is_pattern else both(tables)
    run_on_flink(COUNTS, tables.declare(COLUMNS + topic_column, options))
    assert (tables.counts(), tables.asides()) == (expected, [])


def test_the_clause_for_your_own_submission(tables):
    """The statements of ``flink_sql()`` are exact with the manual's column and clause."""
    expected = send_backlog(tables)
    flink = tables.declare(f"{COLUMNS}, topic STRING METADATA VIRTUAL", both(tables))
    for statement in COUNTS.flink_sql():
        flink.execute_sql(statement.replace("PARTITION BY kafka_partition", source(LIMITS, "HASH_CODE"))).wait()
    assert (tables.counts(), tables.asides()) == (expected, [])


@pytest.mark.parametrize(
    ("topics_before", "topics_after"), [(1, 1), (1, 2), (2, 2)], ids=["one topic", "an added topic", "two topics"]
)
def test_a_savepoint_of_the_former_statements_is_restored(tables, cluster, topics_before, topics_after):
    """The counts continue, although Kafka has deleted the messages that the first job read."""
    topics = [tables.web, tables.app][:topics_after]
    text = Path(__file__).with_name("statements_of_0.11.0.sql").read_text()
    expected = {(topic, BEGINNING): 10 for topic in topics[:topics_before]}
    for topic in topics:
        tables.broker.send(topic, payments(topic, range(10)))

    flink = tables.declare(COLUMNS, {"topic": ";".join(topics[:topics_before])}, ends=False)
    for statement in text.split("\n\n"):
        flink.execute_sql(statement)
    until(lambda: tables.counts() == expected, tables.counts)
    [job] = cluster.running_jobs()
    savepoint = cluster.suspend(job)
    for topic in topics[:topics_before]:
        tables.broker.delete_before(topic, 10)
    for topic in topics:
        tables.broker.send(topic, payments(topic, range(10, 20)))

    def resume():
        restoring = {"execution.state-recovery.path": savepoint}
        run_on_flink(COUNTS, tables.declare(COLUMNS, {"topic": ";".join(topics)}, ends=False, **restoring))

    with running(cluster, resume) as resumed:
        until(lambda: resumed.done() or tables.counts() == {(topic, BEGINNING): 20 for topic in topics}, tables.counts)
        assert not resumed.done(), resumed.result()
    assert tables.asides() == []


def test_aborted_transactions_are_skipped(tables):
    """As in the Kafka reader, only committed messages count."""
    tables.broker.send(tables.web, payments("north", range(5)), "abort")
    tables.broker.send(tables.web, payments("north", range(3)), "commit")
    run_on_flink(COUNTS, tables.declare(COLUMNS, {"topic": tables.web}))
    assert tables.counts() == {("north", BEGINNING): 3}


def test_a_stream_with_arrival_skips_aborted_transactions(tables):
    """The statements with a watermark also read only committed messages."""
    tables.broker.send(tables.web, payments("north", range(5), received=BEGINNING + 5000), "abort")
    tables.broker.send(tables.web, payments("north", range(3), received=BEGINNING + 5000), "commit")
    columns = f"{COLUMNS}, received BIGINT"
    flink = tables.declare(columns, {"topic": tables.web})
    flink.execute_sql(
        f"CREATE TABLE rejected ({columns}, event_time TIMESTAMP(3), reason STRING) WITH ('connector' = 'blackhole')"
    )
    flink.execute_sql(
        f"""CREATE TABLE final_results (`key` STRING, window_start BIGINT, n BIGINT) WITH ('connector' = 'kafka',
        'topic' = '{tables.prefix}-results', 'properties.bootstrap.servers' = '{tables.broker.address}', 'format' = 'json')"""
    )
    stream = fs.Stream(time="at", arrival="received", unit="ms", max_delay=30)
    query = stream.window(fs.Tumbling(600), by="shop").agg(n=fs.count())
    run_on_flink(query, flink, results="final_results", asides="rejected")
    assert tables.counts() == {("north", BEGINNING): 3}


def test_malformed_messages_become_asides(tables):
    """With the manual's columns, the job continues after a malformed message, and reports its offset."""
    malformed = [b"not JSON", b"\xff", b"[]", {"shop": "north", "at": "noon"}]
    tables.broker.send(tables.web, [*(Event(0, each, BEGINNING) for each in malformed), *payments("north", range(3))])
    columns = source(REFERENCE, "JSON_VALUE")
    run_on_flink(COUNTS, tables.declare(columns, {"topic": tables.web, "value.format": "raw"}))
    assert tables.counts() == {("north", BEGINNING): 3}
    assert tables.asides() == [{"partition": 0, "offset": offset, "reason": "bad"} for offset in range(4)]


def test_the_advice_for_a_filter_works(tables):
    """A filter and a view raise errors that point to the computed column, which counts only the wanted messages."""
    tables.broker.send(tables.web, payments("north", range(3), ms=5) + payments("north", range(4)))
    columns = f"{COLUMNS}, ms DOUBLE, {source(REFERENCE, 'wanted AS')}"
    flink = tables.declare(columns, {"topic": tables.web}, name="events")
    flink.execute_sql("CREATE VIEW records AS SELECT * FROM events WHERE ms IS NOT NULL")
    requests = STREAM.filter(lambda event: event.get("ms") not in (None, ""))
    filtered = requests.window(fs.Tumbling(600), by="shop").agg(n=fs.count())
    with pytest.raises(ValueError, match="omit filter.*Filters on Flink"):
        run_on_flink(filtered, flink, records="events")
    with_arrival = fs.Stream(time="at", arrival="ms", unit="ms", max_delay=30).window(fs.Tumbling(600))
    for query in COUNTS, with_arrival.agg(n=fs.count()):
        with pytest.raises(ValueError, match="records is a view.*Filters on Flink"):
            run_on_flink(query, flink)

    run_on_flink(STREAM.window(fs.Tumbling(600), by="shop").agg(n=fs.sum("wanted")), flink, records="events")
    assert (tables.counts(), tables.asides()) == ({("north", BEGINNING): 3}, [])
