"""``follow`` refuses a result table that was restored without its checkpoint, but continues after ordinary maintenance."""

import re

import pytest

pytest.importorskip("confluent_kafka")

import flocktime.stream as fs
from flocktime.stream._table.progress import StoredCheckpoint
from flocktime.stream._table.statements import PRIMARY_KEY, columns
from flocktime.stream._table.transactions import Outdated
from tests.kafka_fake.collector import MINUTES, cluster_fixture, send  # noqa: F401
from tests.tables.claiming import claimed
from tests.tables.storage import pane

REFUSED = "replaced without its checkpoint, and lacks the latest rows"
only_postgresql = pytest.mark.parametrize(
    "database", [pytest.param("postgresql", marks=pytest.mark.processes)], indirect=True
)


def back_up(database, condition="TRUE"):
    database.sql(f"CREATE TABLE copy AS SELECT * FROM results WHERE {condition}")


def restore(database, time_type=None):
    """Create the result table again, with the rows of the copy."""
    usual_time_type, json_type = {"sqlite": ("text", "text"), "postgresql": ("timestamptz", "jsonb")}[database.kind]
    types = columns(time_type or usual_time_type, json_type)
    definition = ", ".join(f"{column} {kind}" for column, kind in types.items())
    database.sql("DROP TABLE results")
    database.sql(f"CREATE TABLE results ({definition}, PRIMARY KEY ({PRIMARY_KEY}))")
    database.sql("INSERT INTO results SELECT * FROM copy")
    database.sql("DROP TABLE copy")


def store(collector, *panes):
    """Commit each pane with a checkpoint."""
    for each in panes:
        collector.add(each)
        collector.commit(StoredCheckpoint({}))
    return collector


def restarted(database):
    return claimed(database, "results")


@pytest.mark.parametrize(
    "later",
    [pane("a", 1), pane("b", 0), pane("a", 0)._replace(index=1, replaces=(pane("a", 0),))],
    ids=["a window", "a key", "a correction"],
)
@pytest.mark.parametrize("is_running", [False, True], ids=["stopped", "running"])
def test_a_backup_is_refused(database, later, is_running):
    """The refusal lasts, and also applies if the collector has kept running."""
    collector = store(restarted(database), pane("a", 0))
    back_up(database)
    store(collector, later)
    restore(database)
    if is_running:
        with pytest.raises(Outdated, match="was replaced"):
            store(collector, pane("a", 2))
    for _ in range(2):
        with pytest.raises(fs.InvalidState, match=REFUSED):
            restarted(database)


def test_a_restore_during_a_transaction_is_noticed(database):
    """The transaction has already checked the table's identity, and then stores its row in the restored table."""
    store(restarted(database), pane("a", 0), pane("a", 1), pane("a", 2))
    back_up(database, "window_start < '2026-01-01 00:01' OR window_start > '2026-01-01 00:01:30'")
    restore(database)
    with pytest.raises(fs.InvalidState, match=REFUSED):
        restarted(database)


def test_rows_after_the_checkpoint_may_be_missing(database):
    """The collector computes them again."""
    collector = store(restarted(database), pane("a", 0))
    back_up(database)
    collector.add(pane("a", 1))
    collector.commit()
    restore(database)
    with pytest.raises(Outdated):
        collector.commit()
    store(restarted(database), pane("a", 1))
    assert database.keys() == ["a", "a"]


@pytest.mark.parametrize("is_running", [False, True], ids=["stopped", "running"])
@pytest.mark.parametrize("kept", ["TRUE", "key = 'c'"], ids=["complete", "without old rows"])
def test_a_copy_continues_and_can_be_emptied_later(database, is_running, kept):
    """Once the copy was accepted, deleting its rows is no reason to refuse it."""
    collector = store(restarted(database), pane("a", 0), pane("b", 1), pane("c", 2))
    back_up(database, kept)
    restore(database)
    if not is_running:
        collector = restarted(database)
    for _ in range(2):
        collector.commit()
    database.sql("DELETE FROM results")
    store(restarted(database), pane("d", 3))
    assert database.keys() == ["d"]


@pytest.mark.parametrize("deleted", ["TRUE", "key = 'b'"], ids=["all rows", "the latest key"])
def test_deleting_rows_is_no_restore(database, deleted):
    """That also holds if the database then rewrites the table."""
    collector = store(restarted(database), pane("a", 0), pane("b", 1))
    database.sql(f"DELETE FROM results WHERE {deleted}")
    database.sql("VACUUM" if database.kind == "sqlite" else "VACUUM FULL results")
    collector.commit()
    store(restarted(database), pane("c", 2))
    assert database.keys()[-1] == "c"


def test_the_error_tells_how_to_accept_a_copy(database):
    """A copy without a key that was erased on purpose looks like a backup."""
    store(restarted(database), pane("a", 0), pane("b", 1))
    back_up(database, "key = 'a'")
    restore(database)
    with pytest.raises(fs.InvalidState, match=REFUSED) as raised:
        restarted(database)
    database.sql(re.search("continue without them: (.*)", str(raised.value))[1])
    store(restarted(database), pane("c", 2))
    assert database.keys() == ["a", "c"]


@only_postgresql
def test_a_copy_with_rounded_bounds_is_complete(database):
    """The stored row ends before its pane."""
    exact = pane("a")
    store(restarted(database), exact._replace(end=exact.end.replace(microsecond=400)))
    back_up(database)
    restore(database, "timestamptz(3)")
    store(restarted(database), pane("b", 1))
    assert database.keys() == ["a", "b"]


@only_postgresql
def test_an_empty_backup_is_refused(database):
    """The backup was taken before the first row."""
    collector = restarted(database)
    back_up(database)
    store(collector, pane("a"))
    restore(database)
    with pytest.raises(fs.InvalidState, match=REFUSED):
        restarted(database)


def test_the_remedy_works_on_kafka(database, cluster):
    """After the statements of the error, the query computes the missing rows again."""

    def follow(seconds):
        send(cluster, seconds)
        with database.table(run=None) as table:
            table.follow(cluster.results(MINUTES))

    follow(range(0, 100, 10))
    back_up(database)
    follow(range(100, 300, 10))
    restore(database, "numeric")
    with pytest.raises(fs.InvalidState, match=REFUSED) as raised:
        follow([])
    for statement in re.search("To discard both, run: (.*)", str(raised.value))[1].split(";"):
        database.sql(statement)
    follow([])
    assert [value["n"] for _, value in database.rows()] == [6] * 5
