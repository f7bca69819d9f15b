"""In a backlog on Kafka, ``follow`` lets the rows of several polls share a transaction. A live collector never does."""

import json
from collections import deque
from itertools import islice
from types import SimpleNamespace

import pytest

pytest.importorskip("confluent_kafka")

import flocktime.stream as fs
from flocktime.stream._table.transactions import Transactions
from flocktime.stream.kafka import _pace, _reader
from tests.kafka_fake.cluster import START_MS, Cluster

COUNTS = fs.Stream(time="at", unit="ms", max_delay=1).window(fs.Tumbling(10), by="key").agg(n=fs.count())
WIDE = (
    fs.Stream(time="at", unit="ms", max_delay=1)
    .window(fs.Tumbling(10), by="key")
    .agg(text=fs.first(lambda _: "x" * 2000))
)
#: The most messages in a poll. The product's limit would make these tests slow.
POLL = 100
PARTITIONS = 4
KEYS = 5
WINDOWS = 150
ROWS = PARTITIONS * KEYS * WINDOWS

pytestmark = pytest.mark.parametrize("database", ["sqlite"], indirect=True)


class LimitedCluster(Cluster):
    """Like the real client, it returns only the requested number of messages, and knows the end of each partition."""

    def __init__(self, monkeypatch):
        super().__init__(monkeypatch, PARTITIONS)
        self._fetched = deque()

    def consume(self, count, timeout):
        self._fetched += super().consume(count, timeout)
        taken = list(islice(self._fetched, count))
        for _ in taken:
            self._fetched.popleft()
        return taken

    def get_watermark_offsets(self, partition, **_):
        return 0, len(self.logs[partition.partition])

    def unsubscribe(self):
        self._fetched.clear()
        super().unsubscribe()

    close = unsubscribe

    def send_window(self, window):
        for key in range(PARTITIONS * KEYS):
            self.send(10 * window + 5, key % PARTITIONS, message_key=b"%d" % key, key=key)

    def send_backlog(self):
        for window in range(WINDOWS + 1):
            self.send_window(window)


@pytest.fixture
def cluster(monkeypatch):
    cluster = LimitedCluster(monkeypatch)
    monkeypatch.setattr(_reader, "time", SimpleNamespace(time=lambda: START_MS / 1000 + cluster.now))
    for module in _pace, _reader:
        monkeypatch.setattr(module, "MOST", POLL)
    monkeypatch.setattr(_pace.Pace, "_MOST", POLL)
    monkeypatch.setattr(_pace.TablePace, "_MOST", 5 * POLL)
    return cluster


@pytest.fixture
def commits(cluster, monkeypatch):
    """The number of rows in each transaction that has any. Each such transaction takes 100 ms."""
    sizes = []
    commit = Transactions.commit

    def commit_slowly(self, checkpoints):
        if rows := sum(len(progress.pending) for progress in checkpoints):
            sizes.append(rows)
            cluster.now += 0.1
        commit(self, checkpoints)

    monkeypatch.setattr(Transactions, "commit", commit_slowly)
    return sizes


def follow(cluster, database, seconds=8, query=COUNTS, **options):
    with database.table(run=None) as table:
        table.follow(cluster.results(query, seconds, **options))


def closed_rows(database):
    [(rows,)] = database.sql("SELECT count(*) FROM results WHERE kind = 'on-time'")
    return rows


def test_a_backlog_needs_fewer_transactions_than_polls(cluster, database, commits):
    """A full step contains the rows of five polls."""
    cluster.send_backlog()
    follow(cluster, database)
    assert closed_rows(database) == ROWS
    assert max(commits) == 5 * POLL
    assert len(commits) < ROWS / POLL


def test_a_backlog_begins_with_a_large_transaction(cluster, database, commits):
    """Growing from a few rows would cost several round trips."""
    cluster.send_backlog()
    follow(cluster, database)
    assert commits[0] > 4 * POLL


def test_a_backlog_of_wide_rows_begins_with_a_small_transaction(cluster, database, commits):
    """The link has not been measured yet, and a stop must wait for the transaction."""
    cluster.send_backlog()
    follow(cluster, database, query=WIDE)
    assert commits[0] * 2000 <= 250_000


def test_the_last_messages_of_a_backlog_share_its_transaction(cluster, database, commits):
    """The backlog needs four polls, and fits into one step."""
    for window in range(17):
        cluster.send_window(window)
    follow(cluster, database)
    assert commits[0] == 16 * PARTITIONS * KEYS


def test_a_plain_loop_gets_no_longer_lists(cluster, database):
    """Its sink may limit the size of a request, so the larger steps are only for ``follow``."""
    cluster.send_backlog()
    lengths = [len(panes) for _, panes in cluster.results(COUNTS, 8)]
    assert sum(lengths) == ROWS
    assert max(lengths) <= POLL
    assert lengths[0] <= _pace.FIRST


def test_a_live_collector_stores_its_rows_before_each_poll(cluster, database, commits):
    """The collector has caught up with a backlog. Each poll then receives 80 messages, and leaves none in Kafka."""
    cluster.send_backlog()
    windows = WINDOWS
    missing = []

    def send():
        nonlocal windows
        if cluster.now > 4:
            missing.append(windows * PARTITIONS * KEYS - closed_rows(database))
            for _ in range(4):
                windows += 1
                cluster.send_window(windows)

    cluster.at_poll = send
    follow(cluster, database)
    assert set(missing) == {0}


def test_rows_do_not_wait_long_for_a_slow_computation(cluster, database, commits):
    """A full step would need five seconds of decoding."""
    cluster.send_backlog()

    def slowly(value):
        cluster.now += 0.01 if cluster.rebalances else 0  # The check of the keys precedes the first rebalance.
        return json.loads(value)

    follow(cluster, database, seconds=20, decode=slowly)
    assert 0 < max(commits) <= 2 * POLL


@pytest.mark.parametrize("polls", range(4, 20, 3))
@pytest.mark.parametrize("event", ["rebalance", "crash"])
def test_gathered_rows_are_computed_again(cluster, database, commits, event, polls):
    """No row is lost and no record is counted twice, whenever the collector loses its partitions."""
    cluster.send_backlog()
    countdown = iter(range(polls, -1000, -1))

    def interrupt():
        if next(countdown) == 0:
            if event == "crash":
                raise OSError("a crash")
            cluster.rebalance(None)

    cluster.at_poll = interrupt
    if event == "crash":
        with pytest.raises(OSError, match="a crash"):
            follow(cluster, database)
    follow(cluster, database)
    assert cluster.rebalances == 2
    assert closed_rows(database) == ROWS
    assert database.counts() == [(KEYS * (WINDOWS + 1), 0, 0)] * PARTITIONS
