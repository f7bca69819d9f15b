"""Kafka partitions share the transactions of ``follow``, without harming a table that works with separate transactions."""

import logging
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from types import SimpleNamespace
from unittest.mock import patch

import pytest

pytest.importorskip("confluent_kafka")
pytest.importorskip("psycopg")

import psycopg

import flocktime.stream as fs
from flocktime.stream._table import transactions
from flocktime.stream.kafka import _reader
from tests.kafka_fake.cluster import START_MS, Cluster
from tests.tables.claiming import transactions_on
from tests.tables.failing import FAULTS, FailingRequest, intercepted
from tests.tables.watching import WAITING_FOR_US
from tests.waiting import until

pytestmark = pytest.mark.processes
in_postgresql_only = pytest.mark.parametrize("database", ["postgresql"], indirect=True)

STREAM = fs.Stream(time="at", unit="ms", max_delay=1)
COUNTS = STREAM.window(fs.Tumbling(10), by="key").agg(n=fs.count())
SESSIONS = STREAM.window(fs.Session(5), by="key", lateness=60).agg(n=fs.count())


@pytest.fixture
def new_cluster(monkeypatch):
    """Return a function that creates a fake cluster. The collector's wall clock is simulated too, and it retries at once."""

    def create(partitions):
        cluster = Cluster(monkeypatch, partitions)

        monkeypatch.setattr(_reader, "time", SimpleNamespace(time=lambda: START_MS / 1000 + cluster.now))
        monkeypatch.setattr(transactions, "time", SimpleNamespace(sleep=lambda _: None))
        return cluster

    return create


def follow(cluster, database, query=COUNTS, seconds=1, **options):
    with database.table(run=None) as table:
        table.follow(cluster.results(query, seconds, **options))


def close_a_window(cluster, keys=1):
    """Give each partition its own keys, with one message in a closed window, and one in an open window."""
    partitions = len(cluster.logs)
    for second in 1, 12:
        for key in range(keys * partitions):
            cluster.send(second, key % partitions, key=key)


def poll_number(cluster):
    return round(cluster.now / _reader.POLL_S)


def closed_keys(database):
    return sorted(int(key) for [key] in database.sql("SELECT key FROM results WHERE kind = 'on-time'"))


@in_postgresql_only
def test_many_partitions_need_few_transactions(new_cluster, database):
    """The claims, the rows and the heartbeats of 64 partitions need at most three times the transactions of one partition."""
    commits = Counter()

    def count_commits(_cursor, request, execute):
        commits[partitions] += "COMMIT;" in request
        execute()

    for partitions in 1, 64:
        database.sql("DROP TABLE IF EXISTS results")
        cluster = new_cluster(partitions)
        close_a_window(cluster)
        with intercepted(count_commits):
            follow(cluster, database, seconds=11)
        assert closed_keys(database) == list(range(partitions))
    assert commits[64] <= 3 * commits[1]


@in_postgresql_only
def test_early_panes_share_a_transaction_beside_busy_partitions(new_cluster, database):
    """Every second partition is idle, and its window becomes due while the other partitions receive messages."""
    cluster = new_cluster(20)
    for partition in range(0, 20, 2):
        cluster.send(1, partition, key=partition)

    def send():
        for partition in range(1, 20, 2):
            cluster.send(1, partition, key=partition)

    cluster.at_poll = send
    follow(cluster, database, seconds=12)
    assert database.sql("SELECT kind, count(*), count(DISTINCT xmin::text) FROM results GROUP BY 1") == [
        ("early", 10, 1)
    ]


def test_early_panes_do_not_starve_a_live_partition(new_cluster, database):
    """The database is too slow for the early panes of the idle partitions, but partition 0 keeps getting its turns."""
    cluster = new_cluster(8)
    commit = transactions.Transactions.commit

    def commit_slowly(self, checkpoints):
        cluster.now += 0.2 * len(checkpoints)
        commit(self, checkpoints)

    for partition in range(8):
        cluster.send(0, partition, key=partition)
    cluster.at_poll = lambda: cluster.send(cluster.now, 0, key=0)
    query = STREAM.window(fs.Sliding(100, every=1), by="key").agg(n=fs.count())
    with patch.object(transactions.Transactions, "commit", commit_slowly):
        follow(cluster, database, query, seconds=40)
    [(closed,)] = database.sql("SELECT count(*) FROM results WHERE kind = 'on-time'")
    assert closed >= 10


@pytest.mark.parametrize("taken", [0, 17, 39])
def test_every_partition_is_fenced(new_cluster, database, taken):
    """If another collector has claimed one of the partitions, this collector stores nothing in it before it claims it again."""
    cluster = new_cluster(40)
    before_the_second_claim = []

    def act():
        if poll_number(cluster) == 3:
            database.sql(f"UPDATE flocktime_progress SET token = 'successor' WHERE partition = {taken}")
            close_a_window(cluster)
        elif poll_number(cluster) == 4:
            before_the_second_claim.extend(
                database.sql(f"SELECT token, records FROM flocktime_progress WHERE partition = {taken}")
            )
            assert taken not in closed_keys(database)

    cluster.at_poll = act
    follow(cluster, database)
    assert before_the_second_claim == [("successor", 0)]
    assert cluster.rebalances == 2
    assert closed_keys(database) == list(range(40))


@in_postgresql_only
def test_a_statement_timeout_that_suits_one_partition(new_cluster, database, caplog):
    """The shared transaction is cancelled once, and is not retried. Each partition then stores its rows."""
    caplog.set_level(logging.INFO)
    cluster = new_cluster(12)
    close_a_window(cluster, keys=2)
    cancelled = []

    def cancel_if_long(cursor, request, execute):
        if request.count("on-time") > 2:
            cancelled.append(request)
            cursor.connection.execute("SET LOCAL statement_timeout = 1; SELECT pg_sleep(300)")
        execute()

    with intercepted(cancel_if_long), patch.object(transactions, "is_due", return_value=True):
        follow(cluster, database)
    assert len(cancelled) == 1
    assert closed_keys(database) == list(range(24))
    assert "each partition gets its own: canceling statement" in caplog.text


@in_postgresql_only
def test_a_rejected_row_spares_the_partitions_before_it(new_cluster, database):
    """The error is the database's own, and has the advice once."""
    cluster = new_cluster(12)
    follow(cluster, database)
    database.sql("ALTER TABLE results ADD CHECK (key <> '11')")
    close_a_window(cluster)
    with pytest.raises(psycopg.errors.CheckViolation) as raised:
        follow(cluster, database)
    assert len(raised.value.__notes__) == 1
    assert closed_keys(database) == list(range(11))


@in_postgresql_only
@pytest.mark.parametrize("owner", ["results", "flocktime_checkpoints"])
def test_a_trigger_cannot_deadlock_with_another_session(new_cluster, database, owner):
    """A trigger updates one summary row per partition. A collector that waits for such a row holds no other."""
    cluster = new_cluster(2)
    follow(cluster, database)
    database.sql(f"""CREATE TABLE regions (region integer PRIMARY KEY, n bigint); INSERT INTO regions VALUES (0, 0), (1, 0);
        CREATE FUNCTION add_up() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN UPDATE regions SET n = 1 WHERE region = NEW.partition; RETURN NEW; END $$;
        CREATE TRIGGER add_up AFTER INSERT OR UPDATE ON {owner} FOR EACH ROW EXECUTE FUNCTION add_up()""")
    close_a_window(cluster)

    rebalance = cluster._rebalance

    def rebalance_twice():
        rebalance()
        cluster._on_assign(cluster, [])  # A cooperative rebalance that adds no partition must not forget the trigger.

    cluster._rebalance = rebalance_twice
    with ThreadPoolExecutor(1) as pool:
        with database.connection.transaction():
            database.sql("SELECT FROM regions WHERE region = 1 FOR UPDATE")
            following = pool.submit(follow, cluster, database)
            until(lambda: following.done() or database.sql(WAITING_FOR_US))
            database.sql("SELECT FROM regions WHERE region = 0 FOR UPDATE NOWAIT")
        following.result()
    assert database.sql("SELECT n FROM regions") == [(1,), (1,)]


@in_postgresql_only
def test_progress_rows_are_locked_in_ascending_order(database):
    """A collector that waits for a user's lock on the progress of partition 0 does not hold the row of partition 1."""
    collector = transactions_on(database.table())
    claims = collector.claim([0, 1])
    with ThreadPoolExecutor(1) as pool:
        with database.connection.transaction():
            database.sql("SELECT FROM flocktime_progress WHERE partition = 0 FOR SHARE")
            committing = pool.submit(collector.commit, {claims[1].progress: None, claims[0].progress: None})
            until(lambda: committing.done() or database.sql(WAITING_FOR_US))
            assert database.sql("SELECT 1 FROM flocktime_progress WHERE partition = 1 FOR SHARE NOWAIT")
        committing.result()


def test_rows_are_stored_before_the_next_poll(new_cluster, database):
    """That holds however few partitions have rows, because a poll can revoke a partition."""
    cluster = new_cluster(50)
    closing = {3: [7], 4: range(8, 50)}
    stored = []

    def act():
        poll = poll_number(cluster)
        for partition in range(50) if poll == 2 else ():
            cluster.send(1, partition, key=partition)
        for partition in closing.get(poll, ()):
            cluster.send(12, partition, key=partition)
        if poll - 1 in closing:
            stored.append((len(closed_keys(database)), sum(offset == 2 for offset, _ in cluster.commits.values())))

    cluster.at_poll = act
    follow(cluster, database)
    assert stored == [(1, 1), (43, 43)]


def test_finished_rows_do_not_wait_for_a_failing_aside(new_cluster, database):
    """Otherwise one bad message would discard the rows of the other partitions at every restart."""
    cluster = new_cluster(12)
    close_a_window(cluster)
    cluster.send(13, 11)  # It lacks the key.

    def aside(_):
        raise OSError("the store for rejected events is down")

    with pytest.raises(OSError, match="is down"):
        follow(cluster, database, aside=aside)
    assert closed_keys(database) == list(range(11))


def test_finished_rows_do_not_wait_for_a_computation(new_cluster, database):
    """Partition 1 needs several steps for its messages, and partition 0 has finished a row after its first step."""
    cluster = new_cluster(2)
    cluster.send(1, 0, key=0)
    cluster.send(12, 0, key=0)
    for number in range(2000):
        cluster.send(10 * number, 1, key=1)
    stored_before = []

    def key_of(record):
        stored_before.append(0 in closed_keys(database))
        return record["key"]

    with patch("flocktime.stream.kafka._pace.FIRST", 10_000):
        follow(cluster, database, STREAM.window(fs.Tumbling(10), by=key_of).agg(n=fs.count()))
    assert stored_before[-1]


@in_postgresql_only
def test_a_key_is_checked_in_each_partition(new_cluster, database):
    """A query without a key has the same key in all partitions. Only the last partition has an early row to replace."""
    query = STREAM.window(fs.Session(5)).agg(n=fs.count())
    cluster = new_cluster(24)
    cluster.now = 1000
    cluster.send(230, 23)
    follow(cluster, database, query, seconds=3)
    assert database.sql("SELECT kind FROM results") == [("early",)]
    for partition in range(24):
        cluster.send(10 * partition + 1, partition)
        cluster.send(2000, partition)
    follow(cluster, database, query)
    assert database.sql("SELECT kind, count(*) FROM results GROUP BY kind") == [("on-time", 24)]


def test_a_split_key_is_reported_in_any_partition(new_cluster, database, caplog, rng, monkeypatch):
    """Two collectors have four partitions each. Their common key is not in the first partition of either."""
    monkeypatch.setattr(transactions, "os", SimpleNamespace(urandom=rng.randbytes))
    cluster = new_cluster(8)
    for own in range(4), range(4, 8):
        cluster.assignable = own
        cluster.of_others = [each for each in range(8) if each not in own]
        windows = count()

        def send(own=own, windows=windows):
            second = 10 * next(windows)
            for partition in own:
                cluster.send(second, partition, key="split" if partition in (2, 6) else partition)

        cluster.at_poll = send
        follow(cluster, database, seconds=12)
    assert caplog.text.count("partial rows from several partitions for the key 'split'") == 1


@in_postgresql_only
@pytest.mark.parametrize("fault", FAULTS)
def test_each_request_fails(new_cluster, database, fault):
    """The rows, the counts and the offsets are the same as without the fault, and the collector stays in its group.

    The collector claims four partitions, stores new sessions and then their corrections, and sends a heartbeat.
    """

    def outcome(failing):
        database.sql("DROP TABLE IF EXISTS results, flocktime_progress, flocktime_checkpoints")
        cluster = new_cluster(4)

        def send():
            for second in {2: [1, 12], 3: [3]}.get(poll_number(cluster), ()):
                for key in range(12):
                    cluster.send(second, key % 4, key=key)

        cluster.at_poll = send
        with intercepted(failing.request), patch.object(psycopg, "connect", failing.connect):
            follow(cluster, database, SESSIONS, seconds=6)
        rows = database.sql("SELECT key, window_start, window_end, value, kind FROM results ORDER BY 1, 2")
        checkpoints = database.sql("SELECT position FROM flocktime_checkpoints ORDER BY partition")
        return rows, database.counts(), checkpoints, cluster.commits, cluster.rebalances

    expected = outcome(FailingRequest(None, fault))
    assert [row[3:] for row in expected[0]] == [({"n": 2}, "late")] * 12
    assert expected[1] == [(9, 0, 0)] * 4
    for number in count():
        failing = FailingRequest(number, fault)
        assert outcome(failing) == expected, f"request {number}"
        if not failing.has_failed:
            break
    assert number >= 12
