"""``flocktime_states`` in PostgreSQL: its grants, and the statements that store many or large states."""

import time
from contextlib import suppress

import pytest

pytest.importorskip("confluent_kafka")
pytest.importorskip("psycopg")

import psycopg

import flocktime.stream as fs
from flocktime.stream._table import postgresql, states
from tests.kafka_fake.cluster import START_MS, Cluster
from tests.kafka_fake.collector import MINUTES, STREAM

pytestmark = [pytest.mark.processes, pytest.mark.parametrize("database", ["postgresql"], indirect=True)]


def append(text, event):
    if event["text"] is None:
        return None, None
    text = (text or "") + event["text"]
    return text, len(text)


TEXTS = STREAM.scan(append, by="key", expire=None)


@pytest.fixture(name="cluster")
def cluster_fixture(monkeypatch):
    cluster = Cluster(monkeypatch)
    monkeypatch.setattr(time, "time", lambda: START_MS / 1000 + cluster.now)
    return cluster


def follow(url, cluster, query=TEXTS):
    with fs.Table(url, "results") as table:
        table.follow(cluster.results(query, seconds=15))


def test_states_of_any_size_survive_restarts(database, cluster, monkeypatch):
    """They are inserted, updated and deleted in several statements, and loaded in several pages."""
    monkeypatch.setattr(postgresql, "PIECE_BYTES", 200)
    monkeypatch.setattr(states, "PAGE_ROWS", 7)
    sizes = [1 + number**2 for number in range(20)]
    for turn in 1, 2, 3:
        for key, size in enumerate(sizes):
            cluster.send(cluster.now, key=f"{key:02}", text="," * size)
        follow(database.url, cluster)
        assert [value["outputs"] for _, value in database.rows()[-20:]] == [[turn * size] for size in sizes]
    for key in range(20):
        cluster.send(cluster.now, key=f"{key:02}", text=None)
    cluster.now += 5000
    follow(database.url, cluster)
    assert database.sql("SELECT count(*) FROM flocktime_states") == [(0,)]


def test_a_discarded_checkpoint_replaces_the_rows(database, cluster):
    """The first row is missing, so the sample finds no obstacle."""
    for key in range(20):
        cluster.send(0, key=f"{key:02}", text="a")
    follow(database.url, cluster)
    rows = database.rows()
    database.sql(
        "DELETE FROM flocktime_checkpoints; DELETE FROM results WHERE key = '00'; UPDATE results SET value = '0'"
    )
    follow(database.url, cluster)
    assert database.rows() == rows


def test_the_warning_about_readers_names_the_table(database, cluster, caplog):
    """An operator who follows the warning's advice also revokes access to the states."""
    with suppress(psycopg.errors.DuplicateObject):
        database.sql("CREATE ROLE charts")
    database.sql("ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT SELECT ON TABLES TO charts")
    follow(database.url, cluster)
    assert "flocktime_checkpoints, flocktime_states and flocktime_asides: charts." in caplog.text


def test_the_table_gets_the_grants_of_the_checkpoints(database, cluster):
    """A role that cannot create it is refused with advice, unless it runs no scan. A dashboard stays locked out."""
    for role in "charts", "scanner":
        with suppress(psycopg.errors.DuplicateObject):
            database.sql(f"CREATE ROLE {role} LOGIN")
    scanner = database.url.replace("postgres@", "scanner@")
    follow(database.url, cluster, MINUTES)
    database.sql("GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO scanner")
    database.sql("ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT SELECT ON TABLES TO charts")
    follow(scanner, cluster, MINUTES)
    database.sql("DELETE FROM flocktime_checkpoints")
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="CREATE TABLE flocktime_states"):
        follow(scanner, cluster)
    for url in database.url, scanner:
        cluster.send(cluster.now, key="a", text="a")
        follow(url, cluster)
    assert database.rows() == [("a", {"outputs": [1]}), ("a", {"outputs": [2]})]
    assert database.sql("SELECT has_table_privilege('charts', 'flocktime_states', 'SELECT')") == [(False,)]
    database.sql("REVOKE UPDATE ON flocktime_states FROM scanner")
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="needs SELECT, INSERT, UPDATE and DELETE"):
        follow(scanner, cluster)
