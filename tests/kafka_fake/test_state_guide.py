"""The collector of ``docs/guide/state.md`` on Kafka, and the manual's SQL for ``flocktime_states``."""

from types import SimpleNamespace

import pytest

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.stream.kafka._scanning import collector
from tests.docs.pages import recipe, source
from tests.kafka_fake.cluster import START_MS, Cluster
from tests.tables.operating import PAGE, RECOMPUTE, migrate
from tests.tables.storage import database  # noqa: F401  # a fixture

GUIDE = "guide/state.md"


@pytest.fixture
def cluster(monkeypatch):
    cluster = Cluster(monkeypatch, partitions=2)
    monkeypatch.setattr(collector, "time", SimpleNamespace(time=lambda: START_MS / 1000 + cluster.now))
    return cluster


@pytest.fixture
def follow(cluster, database, monkeypatch):  # noqa: F811
    """Runs the guide's collector for 20 s, by default with the guide's total."""
    total = recipe(GUIDE, "def add(")["totals"]

    def follow(query=total, *, table="totals", url=database.url):
        monkeypatch.setenv("DATABASE_URL", url)
        changes = ('results(totals, config, "events")', "cluster.results(totals, 20)"), ('], "totals")', "], table)")
        recipe(GUIDE, "group.id", *changes, cluster=cluster, totals=query, table=table, fs=fs)

    return follow


def sell(cluster, partition, cents, *, earlier_s=0):
    timestamp = Timestamp(1000 * START_MS + round(1e6 * (cluster.now - earlier_s)))
    cluster.send(cluster.now, partition, flocktime=str(timestamp), customer="c7", cents=cents)


def outputs(database, table):  # noqa: F811
    if table != "results":
        database.sql(f"CREATE VIEW results AS SELECT * FROM {table}")
    return [(key, *value["outputs"]) for key, value in database.rows()]


def test_a_total_spans_partitions_and_survives_a_renamed_table(cluster, database, follow):  # noqa: F811
    """The refund is in the first partition, but follows the sale. Kafka has deleted both before the restart."""
    cluster.now = 0.5
    sell(cluster, 0, -200)
    sell(cluster, 1, 500, earlier_s=0.1)
    follow(table="calls")
    statements = source("guide/changing-a-query.md", "RENAME TO").splitlines()[1:-1]
    for statement in [*statements, statements[1].replace("flocktime_progress", "flocktime_states")]:
        database.sql(statement)
    cluster.oldest[:] = [1, 1]
    sell(cluster, 0, 1)
    follow(table="calls_1")
    assert outputs(database, "calls") == [("c7", 500, 300), ("c7", 301)]


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_the_migration_is_enough_and_a_recomputed_total_begins_at_0(cluster, database, follow):  # noqa: F811
    """The collector's role may create nothing."""
    url = migrate(database)
    database.sql(source(PAGE, "EXISTS flocktime_states"))
    sell(cluster, 0, 500)
    follow(table="results", url=url)
    database.sql(RECOMPUTE)
    sell(cluster, 1, 1)
    follow(table="results", url=url)
    assert outputs(database, "results") == [("c7", 500), ("c7", 501)]


def test_an_unpaid_order_is_reported_on_an_idle_topic(cluster, database, follow):  # noqa: F811
    """The other order is paid in another partition, while no collector runs."""
    unpaid = recipe(GUIDE, "def watch_order(", fs=fs)["unpaid"]
    start_s = START_MS // 1000
    for order in 7, 8:
        cluster.send(0, 0, at=start_s, order=order, step="placed", cents=300)
    follow(unpaid)
    cluster.send(899, 1, at=start_s + 899, order=7, step="paid")
    cluster.now = 900
    follow(unpaid)
    assert outputs(database, "totals") == [("8", f"owes 300 cents at second {start_s + 900}")]
