"""Pipelines that a release leaves in the middle of their work. The recorder dumps their databases and sources.

Each function in ``WITH_DATABASE`` takes a database and a Redis client, and returns the contents of its sources. Later versions
continue those dumps in ``test_pipelines.py``. The recorded rows contain these events, so never change them.
"""

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from unittest.mock import patch

import pytest

import flocktime.stream as fs
from flocktime.stream.redis import RecordsDeleted, results
from tests.compatibility import kafka_job, scan_job
from tests.compatibility.dumps import dump_redis, dump_tables, load_redis
from tests.compatibility.redis_job import START_MS
from tests.redis_streams.collecting import set_constants
from tests.waiting import until

RETENTION_S = 172_800


def send(client, events):
    """Add the events to the stream. ``arrival`` is in seconds after ``START_MS``, and ``fields`` replaces an entry's fields."""
    for event in events:
        record = {name: value for name, value in event.items() if name not in ("arrival", "flocktime")}
        fields = event.get("fields") or {"flocktime": event["flocktime"], "json": json.dumps(record)}
        client.xadd("events", fields, id=f"{START_MS + 1000 * event['arrival']}-*")


def source(client, query, stop=None, **options):
    options = {"name": "job", "retention": RETENTION_S, "classes": scan_job.CLASSES} | options
    return results(query, client, "events", stop=stop, **options)


@contextmanager
def following(database, client, query):
    """Run ``follow`` on Redis. The block begins once the database has all results, and the collector stops after the block."""
    stop = threading.Event()
    last_id = client.xinfo_stream("events")["last-generated-id"].decode()
    last_ms = int(last_id.partition("-")[0])

    def has_caught_up():
        if "flocktime_progress" not in database.followed():
            return False
        rows = database.sql(
            "SELECT details FROM flocktime_progress WHERE table_name = 'results' AND details IS NOT NULL"
        )
        stored = [json.loads(details) for (details,) in rows]
        return any(each["read_cursor"] == last_id and each["clock_ms"] >= last_ms for each in stored)

    with patch("flocktime.stream._table.progress.HEARTBEAT_S", 0), ThreadPoolExecutor(1) as pool:
        collector = pool.submit(fs.Table(database.url, "results").follow, source(client, query, stop))
        try:
            until(lambda: collector.done() or has_caught_up())
            if collector.done():
                collector.result()
            yield
        finally:
            stop.set()
        collector.result()


def follow(database, client, query):
    with following(database, client, query):
        pass


# Scans.


def scan_until(client, is_last):
    """Run the scan in a loop, and return its panes up to the pane for which ``is_last`` is true."""
    stop, panes = threading.Event(), []
    for pane in source(client, scan_job.QUERY, stop, aside=id):
        panes.append(pane)
        if is_last(panes):
            stop.set()
    return panes


#: The loop delivers the panes of these events, and its checkpoint contains the other panes as undelivered output.
DELIVERED = [event for event in scan_job.BEFORE if event["arrival"] == 10]


def scan_in_a_loop(client):
    send(client, scan_job.BEFORE)
    scan_until(client, lambda panes: len(panes) == len(DELIVERED))
    return dump_redis(client)


def _scan_after_a_loss(client, remains):
    """Redis goes back to ``remains`` while the scan runs. The scan records the loss, and raises."""
    send(client, scan_job.AFTER)
    is_lost = False
    with suppress(RecordsDeleted):
        for pane in source(client, scan_job.QUERY, aside=id):
            # The first pane of this user needs the events that were just sent.
            if pane.key[0] == "di" and not is_lost:
                load_redis(client, remains)
                is_lost = True
    return dump_redis(client)


def scan_after_a_failover(client):
    return _scan_after_a_loss(client, scan_in_a_loop(client))


def scan_after_a_lost_checkpoint(client):
    scan_in_a_loop(client)
    stream = {"entries": {f"{START_MS + 100_000}-0": {"json": "{}"}}, "groups": {}}
    stream |= {"last id": f"{START_MS + 100_000}-0", "entries added": 1}
    return _scan_after_a_loss(client, {"streams": {"events": stream}, "hashes": {}})


def followed_scan(database, client):
    send(client, scan_job.BEFORE)
    follow(database, client, scan_job.QUERY)
    return dump_tables(database), {"redis": dump_redis(client)}


# Asides.


_MINUTES = scan_job.STREAM.window(fs.Tumbling(60), by=("shop", "till"))
SALES = _MINUTES.agg(cents=fs.sum(lambda sale: sale["cents"]))
#: This query also counts the sales whose field was renamed.
CORRECTED_SALES = _MINUTES.agg(cents=fs.sum(lambda sale: sale.get("cents") or sale["amount"]))


def sale(arrival, second=None, **values):
    time = scan_job.at(arrival if second is None else second)
    return {"arrival": arrival, "flocktime": str(time), "shop": "Zürich", "till": 1, **values}


#: The checkpoint follows these events.
CHECKPOINTED_SALES = [
    sale(1, cents=1),
    sale(2, amount=2),
    {"arrival": 3, "fields": {"json": "not JSON", "from": "a producer's script"}},
    sale(4, second=3600, cents=4),
    {"arrival": 5, "fields": {"flocktime": str(scan_job.at(5)), "json": '{"amount": 8}', "flocktime-resent": "1"}},
    sale(75, cents=16),
    sale(76, second=6, cents=32),
]
#: The asides of these events are in an open batch. The user has handled the first aside.
LATER_SALES = [sale(80, amount=64), sale(81, amount=128), sale(82, cents=256)]


class Rejected(kafka_job.Broker):
    """The second message cannot be decoded, the fourth is late, and the fifth lacks its key."""

    def consume(self, count, timeout):
        values = {1: b"not JSON \xff", 3: b'{"pump": "pump-1", "at": 1772366000000}', 4: b'{"at": 1772366480000}'}
        messages = super().consume(count, timeout)
        for message in messages:
            if value := values.get(message.offset()):
                message.value = lambda value=value: value
        return messages


def follow_kafka(database, broker):
    """Follow the fake broker to its end, with several names in ``by``."""
    stream = fs.Stream(time="at", unit="ms", max_delay=5)
    query = stream.window(fs.Tumbling(60), by=("pump",)).agg(n=fs.count())
    with (
        patch("flocktime.stream._table.progress.HEARTBEAT_S", 0),
        kafka_job.running(broker, query) as panes,
        suppress(kafka_job.Drained),
    ):
        fs.Table(database.url, "on_kafka").follow(panes)
    return broker.commit


def asides(database, client):
    """Reject events of both sources. The dump shows the Redis collector as a kill before its second checkpoint would leave it."""
    commit = follow_kafka(database, Rejected(end=5))
    send(client, CHECKPOINTED_SALES)
    follow(database, client, SALES)
    send(client, LATER_SALES)
    with pytest.MonkeyPatch.context() as monkeypatch:
        set_constants(monkeypatch.setattr, SAVE_EVERY_S=3600)
        with following(database, client, SALES):
            database.sql(f"UPDATE flocktime_asides SET handled_at = stored_at WHERE position = '{START_MS + 80_000}-0'")
            return dump_tables(database), {"redis": dump_redis(client), "kafka": commit}


# Operators' changes.

#: An operator has moved the group back into the open second minute.
REWOUND = {"offset": 4, "metadata": None, "leader_epoch": None}


class Silent(kafka_job.Broker):
    """The collector ends before it has read a message."""

    def consume(self, _count, timeout):
        if timeout == 0:
            return []
        raise kafka_job.Drained


def rewind(database, _client):
    """The collector stores a rewind in its database, and ends before the group has its commit."""
    follow_kafka(database, kafka_job.Broker(end=5))
    follow_kafka(database, Silent(dict(REWOUND), end=5))
    return dump_tables(database), {"kafka": REWOUND}


#: The pipelines by the name of their folder or file in a release's ``pipelines/``.
WITH_DATABASE = {"followed_scan": followed_scan, "asides": asides, "rewind": rewind}
ONLY_REDIS = {
    "scan_in_a_loop": scan_in_a_loop,
    "scan_after_a_failover": scan_after_a_failover,
    "scan_after_a_lost_checkpoint": scan_after_a_lost_checkpoint,
}
