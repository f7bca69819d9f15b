"""The current version continues the scans, asides and rewinds that any release has left in Redis and in a database."""

# pytest: slow

import json

import pytest

import flocktime.stream as fs
from flocktime.stream.redis import RecordsDeleted
from tests.compatibility import kafka_job, pipelines, scan_job
from tests.compatibility.dumps import dump_redis, load_redis, load_tables
from tests.compatibility.pipelines import CORRECTED_SALES, SALES, follow, follow_kafka, sale, send
from tests.compatibility.releases import name_of, stored_files
from tests.redis_streams.collecting import Collector
from tests.tables.storage import database  # noqa: F401  # a fixture

# ruff: noqa: F811  # The arguments are fixtures.

CHECKPOINT = "flocktime:checkpoint:{events}:job"
ALL_OUTPUTS = scan_job.plain_loop(scan_job.BEFORE + scan_job.AFTER)


def recorded(name):
    """Run a test for each release that has recorded a pipeline."""
    return pytest.mark.parametrize("recording", stored_files(f"pipelines/{name}"), ids=name_of)


def load(recording, database, client):
    """Load the dumps of a pipeline with a database. Return the commit of its Kafka group, if it has a group."""
    load_tables(database, recording)
    sources = json.loads((recording / f"{database.kind}.sources.json").read_text())
    if "redis" in sources:
        load_redis(client, sources["redis"])
    return sources.get("kafka")


def assert_finishes_the_scan(client):
    """A loop emits the outputs that the recorded loop has not delivered. Only the checkpoint has the earlier events."""
    client.xtrim("events", 0, approximate=False)
    send(client, scan_job.AFTER + scan_job.CLOSING)
    last_start = scan_job.timestamp_of(scan_job.AFTER[-1]).to_datetime()

    def is_last(panes):
        return sum(pane.start == last_start for pane in panes) == len(scan_job.KINDS)

    outputs = scan_job.outputs_in((pane.key, pane.value) for pane in pipelines.scan_until(client, is_last))
    delivered = scan_job.plain_loop(pipelines.DELIVERED)
    assert outputs == {key: each[len(delivered.get(key, [])) :] for key, each in ALL_OUTPUTS.items()}


def asides_in(database):
    """The rows of ``flocktime_asides``, without the wording of their errors, and without the columns of their batches."""
    columns = "table_name, position, reason, id, partition, record, windows, handled_at IS NOT NULL"
    return sorted(database.sql(f"SELECT {columns} FROM flocktime_asides"))


def forget_progress(database, client):
    """Let the next collector begin at the oldest event."""
    database.sql("DELETE FROM flocktime_progress")
    database.sql("DELETE FROM flocktime_checkpoints")
    client.delete(CHECKPOINT)


def cents_in(database):
    return [value["cents"] for _, value in database.rows()]


@recorded("scan_in_a_loop.json")
def test_a_scan_continues_from_redis(recording, client):
    """The checkpoint restores each kind of state, its expiry, the waiting events and the undelivered panes."""
    load_redis(client, json.loads(recording.read_text()))
    assert_finishes_the_scan(client)


@recorded("followed_scan")
def test_a_scan_continues_from_the_database(recording, database, client):
    """The table gets the rows of an uninterrupted scan, although the stream's earlier entries are deleted."""
    load(recording, database, client)
    failed_steps = asides_in(database)
    client.xtrim("events", 0, approximate=False)
    send(client, scan_job.AFTER + scan_job.CLOSING)
    follow(database, client, scan_job.QUERY)
    assert scan_job.outputs_in((json.loads(key), value) for key, value in database.rows()) == ALL_OUTPUTS
    assert asides_in(database) == failed_steps
    assert database.counts() == [(len(scan_job.BEFORE + scan_job.AFTER + scan_job.CLOSING), 0, len(scan_job.KINDS))]


@recorded("followed_scan")
def test_a_recomputed_scan_finds_its_failed_steps(recording, database, client):
    """The event of a failed step keeps its id, so a replay does not store it again."""
    load(recording, database, client)
    failed_steps = asides_in(database)
    assert len(failed_steps) == len(scan_job.KINDS)
    forget_progress(database, client)
    follow(database, client, scan_job.QUERY)
    assert asides_in(database) == failed_steps


@recorded("scan_after_a_failover.json")
def test_a_recorded_loss_stops_a_scan_until_it_is_accepted(recording, client):
    """The scan then continues with the states from before the loss."""
    load_redis(client, json.loads(recording.read_text()))
    with pytest.raises(RecordsDeleted):
        pipelines.scan_until(client, bool)
    client.hset(CHECKPOINT, "accepted_cursor", client.hget(CHECKPOINT, "lost_cursor"))
    assert_finishes_the_scan(client)


@recorded("scan_after_a_lost_checkpoint.json")
def test_a_scan_does_not_begin_again_after_a_recorded_loss(recording, client):
    """The new stream was never trimmed, so only the recorded field shows that the states are lost."""
    load_redis(client, json.loads(recording.read_text()))
    send(client, [scan_job.AFTER[-1] | {"arrival": 200, "flocktime": str(scan_job.at(200))}, *scan_job.CLOSING])
    with pytest.raises(RecordsDeleted, match="since="):
        pipelines.scan_until(client, bool)


@recorded("scan_in_a_loop.json")
def test_a_recorded_retention_applies_to_other_queries(recording, client, caplog):
    """A collector with a shorter retention reports that it trims by the longer retention."""
    load_redis(client, json.loads(recording.read_text()))
    with Collector(scan_job.QUERY, client=client, name="other", retention=60, classes=scan_job.CLASSES) as collector:
        collector.until(lambda: "retention-ms:60000" in str(dump_redis(client)))
    assert f"{pipelines.RETENTION_S} s" in caplog.text


@recorded("asides")
def test_follow_keeps_the_recorded_asides(recording, database, client):
    """A restart reads the events of the open batch again, and each rejected event still has exactly one row."""
    commit = load(recording, database, client)
    rows = asides_in(database)
    assert sorted(reason for _, _, reason, *_ in rows) == [*["bad"] * 7, "future", "late", "late"]
    send(client, [sale(200, cents=512)])
    follow(database, client, SALES)
    follow_kafka(database, pipelines.Rejected(commit))
    assert asides_in(database) == rows
    assert cents_in(database) == [1, 16 + 256]


@recorded("asides")
def test_a_corrected_query_deletes_the_recorded_open_batch(recording, database, client):
    """The query counts the events after the checkpoint. Their rows are deleted, unless the user has handled them."""
    load(recording, database, client)
    rows = asides_in(database)
    send(client, [sale(200, cents=512)])
    follow(database, client, CORRECTED_SALES)
    [deleted] = set(rows) - set(asides_in(database))
    assert '"amount": 128' in deleted[5]
    assert cents_in(database) == [1, 16 + 64 + 128 + 256]


@recorded("asides")
def test_a_replay_stores_no_recorded_aside_again(recording, database, client):
    """Each event has the id that the release gave it. In an empty table, it also gets the same row."""
    load(recording, database, client)
    rows = asides_in(database)
    for deleted in "0 = 1", "handled_at IS NULL":
        database.sql(f"DELETE FROM flocktime_asides WHERE {deleted}")
        forget_progress(database, client)
        follow(database, client, SALES)
        follow_kafka(database, pipelines.Rejected(end=5))
        assert asides_in(database) == rows


@recorded("asides")
def test_the_recorded_columns_refuse_another_query(recording, database, client):
    """The progress of a Kafka table contains the names in ``by``."""
    broker = kafka_job.Broker(load(recording, database, client))
    with kafka_job.running(broker) as panes, pytest.raises(fs.InvalidState, match="by was"):
        fs.Table(database.url, "on_kafka").follow(panes)


@recorded("rewind")
def test_an_interrupted_rewind_keeps_the_open_window_whole(recording, database, client):
    """The group's offset is within the second minute. Only the progress shows where that minute begins."""
    follow_kafka(database, kafka_job.Broker(load(recording, database, client)))
    assert database.sql("SELECT CAST(value AS text) FROM on_kafka") == [('{"n": 3}',)] * 2
