"""The rules of replicated rows, with each ORM on each engine."""

from __future__ import annotations

import json
from concurrent.futures import ThreadPoolExecutor
from copy import deepcopy
from datetime import timedelta
from threading import Event

import django.db
import pytest
import sqlalchemy as sa

from flocktime import Clock, Timestamp
from flocktime.integrations.replication import ReplicationError, _rules
from flocktime.testing import ManualSource
from tests.orms.sites import SITES, back_up, exchange

IN_2051 = Timestamp(2_556_144_000_000_000, node=7)
PATIENCE_S = 120
#: SQLite has one writer at a time, and no server that could end a reader.
SERVERS = ["postgresql", "mariadb", "mysql"]


def batch_with(key, text, version):
    """A batch of one note, as another program could write it."""
    row = {
        "id": key,
        "text": text,
        "touched": "2026-01-01T00:00:00+00:00",
        "deleted": False,
        "sync_version": str(version),
    }
    return {"format": 1, "table": "notes", "rows": [row]}


@pytest.fixture
def beside(orm):
    """A function that runs ``work(site)`` in another thread, with a connection of its own to the database of a site."""

    def run(site, work):
        url = site.url
        if url.get_backend_name() == "sqlite":
            # SQLite's lock has no queue, so a writer can wait until all other writers have finished.
            url = url.update_query_dict({"timeout": str(PATIENCE_S)})
        other = SITES[orm](url, clock=site.clock)
        try:
            return work(other)
        finally:
            other.close()

    with ThreadPoolExecutor(8) as pool:
        yield lambda site, work: pool.submit(run, site, work)


def test_a_ring_converges(new_site, rng) -> None:
    """Three databases with wrong clocks take writes and deletions, and pull at random. A write replaces what it has seen."""
    sites = [new_site(offset_s=offset_s) for offset_s in (-0.2, 0.2, 3600)]
    for step in range(150):
        at, key = rng.randrange(3), str(rng.randrange(8))
        site, action = sites[at], rng.choice(["put", "put", "delete", "pull"])
        if action == "pull":
            site.pull(sites[at - 1])
            continue
        before = site.versions().get(key)
        if action == "put":
            site.put(key, f"text {step}")
            assert before is None or site.versions()[key][2] > before[2]
        else:
            site.delete(key)
    newest = {}
    for site in sites:
        for key, row in site.versions().items():
            newest[key] = max(row, newest.get(key, row), key=lambda each: each[2])
    exchange(*sites)
    assert [site.versions() for site in sites] == [newest] * 3


@pytest.mark.parametrize("offset_s", [0.02, 3600])
def test_a_change_to_a_row_that_was_read_is_kept(new_site, offset_s) -> None:
    """The first writer's clock is ahead. Each of 100 corrections wins nevertheless."""
    ahead, right = new_site(offset_s=offset_s), new_site()
    ahead.insert_notes({str(key): "draft" for key in range(100)})
    right.pull(ahead)
    with right.transaction():
        for key in range(100):
            right.put(str(key), "corrected")
    exchange(ahead, right)
    assert list(ahead.notes().values()) == ["corrected"] * 100


def test_order_and_repetition_do_not_matter(new_site, rng) -> None:
    """A read model gets single rows, shuffled and twice, without a cursor. One batch may also repeat a key."""
    sender, single, together = new_site(), new_site(), new_site()
    rows, since = [], 0
    for step in range(20):
        sender.put(str(step % 3), f"text {step}")
        batch = sender.changes(since)
        rows, since = rows + batch["rows"], batch["cursor"]
    rows = rng.sample(rows * 2, len(rows) * 2)
    for row in rows:
        single.apply({"format": 1, "table": "notes", "rows": [row]})
    together.apply({**batch, "rows": rows})
    assert single.versions() == together.versions() == sender.versions()


def test_versions_that_no_clock_issues(new_site, caplog) -> None:
    """A row from the future is stored and logged, and the next write is above it. The clock stays right and accuses nobody."""
    site = new_site()
    now = site.clock.now()
    versions = [
        IN_2051,
        Timestamp(IN_2051.physical_us, Timestamp.MAX.logical, node=Timestamp.MAX.node),
        Timestamp(2**51 - 1, Timestamp.MAX.logical),  # the largest signed number of 64 bits
        Timestamp(5, epoch=1),
        Timestamp(5, epoch=Timestamp.MAX.epoch),
        now + timedelta(hours=1),
        now + timedelta(seconds=0.3),
    ]
    for key, version in enumerate(versions):
        site.apply(batch_with(str(key), "theirs", version))
        assert site.versions()[str(key)] == ("theirs", False, version)
        site.put(str(key), "ours")
        assert site.versions()[str(key)][2] > version
    assert str(IN_2051) in caplog.text
    stats = site.clock.stats()
    assert (site.clock.epoch, stats.refused_nodes, stats.refused_epoch, stats.refused_collision) == (0, (), 0, 0)
    assert versions[-1] < site.clock.now() < now + timedelta(minutes=30)


def test_one_clock_for_two_databases(new_site) -> None:
    """It changes a row from the future in both. The two contents get different versions, so one of them wins everywhere."""
    clock = Clock()
    one, other = new_site(clock=clock), new_site(clock=clock)
    for site, text in ((one, "one"), (other, "other")):
        site.apply(batch_with("key", "old", IN_2051))
        site.put("key", text)
    exchange(one, other)
    assert one.versions() == other.versions()


def test_rows_from_before_the_migration(new_site) -> None:
    """Raw inserts have no version. All databases agree on one of two such rows, and any write wins against them."""
    one, other = new_site(), new_site()
    for site, text in ((one, "one"), (other, "other")):
        for key in ("both", text):
            site.sql(
                "INSERT INTO notes (id, text, touched) VALUES (:key, :text, '2026-01-01 00:00:00')", key=key, text=text
            )
    other.put("one", "written")
    exchange(one, other)
    assert one.versions() == other.versions()
    assert (one.notes()["one"], one.notes()["other"]) == ("written", "other")


@pytest.mark.parametrize("engine_name", SERVERS)
def test_a_long_transaction(new_site, beside) -> None:
    """Its rows arrive after its commit, although their versions are old. Committed rows do not wait for it."""
    sender, receiver = new_site(), new_site()
    sender.put("updated", "old")
    with sender.transaction():
        sender.put("updated", "new")
        sender.put("inserted", "slow")
        beside(sender, lambda other: other.put("fast", "fast")).result(PATIENCE_S)
        receiver.apply(beside(sender, lambda other: other.changes()).result(PATIENCE_S), sender.name)
        assert receiver.notes() == {"fast": "fast", "updated": "old"}
    assert receiver.pull(sender) == 2
    assert receiver.versions() == sender.versions()


@pytest.mark.parametrize("engine_name", SERVERS)
def test_many_locked_rows_hold_no_other_back(new_site) -> None:
    """A transaction has locked more waiting rows than a batch contains. A reader gets the row behind them, and then ends."""
    sender, receiver = new_site(), new_site()
    sender.insert_notes({f"a{key:04}": "" for key in range(1100)} | {"behind": ""})
    with sender.engine.connect() as writer:
        writer.execution_options(isolation_level="READ COMMITTED").exec_driver_sql(
            "UPDATE notes SET text = 'x' WHERE id < 'b'"
        )
        receiver.pull(sender)
        assert "behind" in receiver.notes()
    receiver.pull(sender)
    assert receiver.versions() == sender.versions()


@pytest.mark.parametrize("engine_name", SERVERS)
def test_a_reader_locks_only_its_batch(new_site, monkeypatch) -> None:
    """The first batch after a migration leaves the other rows to the writers."""
    site, read_batch, free = new_site(), _rules._read_batch, []
    site.insert_notes({f"{key:04}": "" for key in range(3000)})

    def count_free_rows(*arguments):
        free.append(len(site.sql("SELECT id FROM notes FOR UPDATE SKIP LOCKED")))
        return read_batch(*arguments)

    monkeypatch.setattr(_rules, "_read_batch", count_free_rows)
    site.changes()
    assert free == [2500]


def test_readers_beside_writers_miss_no_event(new_site, beside) -> None:
    """Three writers append 450 events while two readers poll. Each reader gets each event once, and each writer's in order."""
    site, done = new_site(), Event()

    def read(reader):
        keys, since = [], 0
        while True:
            was_done, batch = done.wait(0.005), reader.changes(since)
            keys, since = keys + [row["id"] for row in batch["rows"]], batch["cursor"]
            if was_done and not batch["more"]:
                return keys

    def write(name):
        return lambda writer: [writer.insert_notes({f"{name}{number:03}": ""}) for number in range(150)]

    readers = [beside(site, read) for _ in range(2)]
    try:
        for writer in [beside(site, write(name)) for name in "abc"]:
            writer.result(PATIENCE_S)
    finally:
        done.set()
    for reader in readers:
        assert sorted(reader.result(PATIENCE_S), key=lambda key: key[0]) == sorted(site.notes())
    assert len(site.notes()) == 450


@pytest.mark.parametrize("engine_name", SERVERS)
def test_a_reader_that_hangs(new_site, engine_name, beside, monkeypatch) -> None:
    """The server ends it, so writers continue. Its rows are sent later, and its connection has its former timeout."""
    site, hanging, written = new_site(), Event(), Event()
    site.put("key", "old")
    read_batch = _rules._read_batch

    def hang(*arguments):
        hanging.set()
        written.wait(PATIENCE_S)
        return read_batch(*arguments)

    with monkeypatch.context() as patches:
        patches.setattr(_rules, "HANGING_S", 1)
        patches.setattr(_rules, "_read_batch", hang)
        reader = beside(site, lambda other: other.changes())
        assert hanging.wait(PATIENCE_S)
        site.put("key", "new")
        written.set()
        assert isinstance(reader.exception(PATIENCE_S), sa.exc.DBAPIError | django.db.Error)
    assert [row["text"] for row in site.changes()["rows"]] == ["new"]
    if engine_name != "postgresql":
        assert site.sql("SELECT @@session.wait_timeout = @@global.wait_timeout") == [(1,)]


def test_numbering_changes_no_other_column(new_site, engine_name) -> None:
    """Neither the ORM nor MySQL sets a column that follows each update. A receiver keeps the sender's value too."""
    sender, receiver = new_site(), new_site()
    if engine_name in ("mysql", "mariadb"):
        for site in (sender, receiver):
            site.sql("ALTER TABLE notes MODIFY touched datetime(6) NOT NULL DEFAULT now(6) ON UPDATE now(6)")
    for text in ("inserted", "updated"):
        sender.put("key", text)
        written = sender.sql("SELECT touched, sync_version FROM notes")
        exchange(receiver, sender)
        assert [site.sql("SELECT touched, sync_version FROM notes") for site in (sender, receiver)] == [written] * 2


def test_the_cursor_moves_with_its_rows(new_site) -> None:
    """After a rollback or a lost batch, the cursor still asks for the missing rows."""
    sender, receiver = new_site(), new_site()
    sender.put("first", "")
    lost = sender.changes()
    with pytest.raises(ZeroDivisionError), receiver.transaction():
        receiver.apply(lost, sender.name)
        raise ZeroDivisionError
    assert (receiver.notes(), receiver.cursor(sender.name)) == ({}, 0)
    sender.put("second", "")
    receiver.apply(sender.changes(lost["cursor"]), sender.name)
    assert receiver.cursor(sender.name) == 0
    receiver.pull(sender)
    assert (receiver.versions(), receiver.pull(sender)) == (sender.versions(), 0)


def test_a_restored_backup(new_site, tmp_path) -> None:
    """The database gets back what it had sent, and its peers miss none of its new writes, whatever its writers' clocks show."""
    restored, first, second = new_site(offset_s=3600), new_site(), new_site()
    restored.put("old", "")
    exchange(restored, first, second)
    restore = back_up(restored, tmp_path)
    restored.put("lost", "")
    for peer in (first, second):
        peer.pull(restored)
    restore()
    assert "lost" not in restored.notes()
    restored.clock = Clock(source=ManualSource())
    restored.put("new", "")
    for peer in (first, second):
        peer.pull(restored)
        assert peer.notes().keys() == {"old", "lost", "new"}
    restored.pull(first)
    assert restored.versions() == first.versions() == second.versions()


def test_a_parent_that_has_not_arrived(new_site) -> None:
    """The database refuses the child, and the cursor stays. After the parent, rows with a composite key arrive."""
    sender, receiver = new_site(), new_site()
    sender.put("parent", "")
    for number in (2, 1):
        sender.save("Comment", note_id="parent", number=number)
    with pytest.raises((sa.exc.IntegrityError, django.db.IntegrityError)):
        receiver.pull(sender, "Comment")
    assert receiver.cursor(sender.name, "Comment") == 0
    assert (receiver.pull(sender), receiver.pull(sender, "Comment")) == (1, 2)
    assert [row["number"] for row in receiver.changes(model="Comment")["rows"]] == [1, 2]


def test_the_size_of_a_batch(new_site) -> None:
    """It has at most 500 rows and fits a message of 1 MB. A larger row travels alone."""
    sender, receiver = new_site(), new_site()
    sender.insert_notes({f"a{key:04}": "small" for key in range(1100)})
    sender.insert_notes({f"b{key:04}": "ü" * 20_000 for key in range(20)} | {"c": "x" * 1_200_000, "d": ""})
    batches = [{"cursor": 0, "more": True}]
    while batches[-1]["more"]:
        batches.append(sender.changes(batches[-1]["cursor"]))
        receiver.apply(batches[-1])
    assert [len(batch["rows"]) for batch in batches[1:3]] == [500, 500]
    assert [[row["id"] for row in batch["rows"]] for batch in batches if len(json.dumps(batch)) > 950_000] == [["c"]]
    assert receiver.versions() == sender.versions()


def _in_last_row(**values):
    return lambda batch: batch["rows"][-1].update(values)


MALFORMED = {
    "format 3, .* reads 1": lambda batch: batch.update(format=3),
    "format None": lambda batch: batch.clear(),
    "table 'others'": lambda batch: batch.update(table="others"),
    "list of objects": lambda batch: batch["rows"].append([]),
    "limit is 10,000": lambda batch: batch.update(rows=batch["rows"] * 5001),
    "cursor of the batch is '7'": lambda batch: batch.update(cursor="7"),
    "since of the batch is -1": lambda batch: batch.update(since=-1),
    "only the sender has the column 'stars'": _in_last_row(stars=5),
    "only this database has the column 'text'": lambda batch: batch["rows"][-1].pop("text"),
    "text cannot be 5": _in_last_row(text=5),
    "text cannot be None": _in_last_row(text=None),
    "text cannot be .*surrogates": _in_last_row(text="\ud800"),
    "id cannot be \\[": _in_last_row(id=["a"]),
    "deleted cannot be 'no'": _in_last_row(deleted="no"),
    "touched cannot be 'yesterday'": _in_last_row(touched="yesterday"),
    "sync_version cannot be '7'": _in_last_row(sync_version="7"),
    "version None": _in_last_row(sync_version=None),
    "no later write could exceed": _in_last_row(sync_version=str(Timestamp.MAX)),
}


def test_a_malformed_batch_changes_nothing(new_site) -> None:
    """That also holds if the caller commits afterwards, and for the clock. The error names the value."""
    sender, receiver = new_site(offset_s=0.4), new_site()
    sender.insert_notes({"a": "good", "b": "bad"})
    good = sender.changes()
    with receiver.transaction():
        for message, damage in MALFORMED.items():
            batch = deepcopy(good)
            damage(batch)
            with pytest.raises(ReplicationError, match=message):
                receiver.apply(batch, "sender")
        with pytest.raises(ReplicationError, match="Parse its JSON first"):
            receiver.apply(json.dumps(good))
    assert (receiver.notes(), receiver.cursor("sender"), receiver.clock.last) == ({}, 0, None)


def test_wrong_arguments(new_site) -> None:
    """They raise errors with the remedy. A source of spaces would be the table's own position on MySQL."""
    site = new_site()
    for since, error in (("7", TypeError), (None, TypeError), (True, TypeError), (-1, ValueError), (2**63, ValueError)):
        with pytest.raises(error, match="since must be"):
            site.changes(since)
    for source, error in (("", ValueError), (" ", ValueError), ("x" * 101, ValueError), (7, TypeError)):
        with pytest.raises(error, match="source must"):
            site.cursor(source)
        with pytest.raises(error, match="source must"):
            site.apply(batch_with("key", "", IN_2051), source)
    with site.transaction(), pytest.raises(ReplicationError, match="commits"):
        site.changes()
    assert site.notes() == {}


def test_the_documented_exceptions(new_site) -> None:
    """Whole rows win, an edit brings a deleted row back, and a raw update or a reused name of a source is missed."""
    one, other, third = new_site(), new_site(), new_site()
    third.put("third", "")
    third.changes()
    one.insert_notes({"edited": "old", "raw": "old"})
    exchange(one, other)
    one.delete("edited")
    other.clock.update(one.clock.now())
    other.put("edited", "back")
    one.sql("UPDATE notes SET text = 'raw' WHERE id = 'raw'")
    exchange(one, other)
    assert (one.notes(), other.notes()) == ({"edited": "back", "raw": "raw"}, {"edited": "back", "raw": "old"})
    one.put("raw", "raw, and written again")
    exchange(one, other)
    assert one.versions() == other.versions()

    third.put("later", "")
    third.changes()
    third.name = one.name
    other.pull(third)
    assert "later" in other.notes()
    assert "third" not in other.notes()


def test_a_tombstone_leaves_its_children(new_site) -> None:
    """No cascade runs, and the tombstone with its content goes to any reader."""
    site = new_site()
    site.put("parent", "personal")
    site.save("Comment", note_id="parent", number=1)
    site.delete("parent")
    assert [(row["text"], row["deleted"]) for row in site.changes()["rows"]] == [("personal", True)]
    assert [row["deleted"] for row in site.changes(model="Comment")["rows"]] == [False]


def test_triggers_and_collations(open_site, orm) -> None:
    """As documented, an UPDATE trigger also fires for numbering, and MariaDB takes keys that differ in case for one key."""
    sender, receiver = open_site(orm, "sqlite"), open_site(orm, "mariadb")
    sender.sql("CREATE TABLE fired (id text)")
    sender.sql("CREATE TRIGGER noting AFTER UPDATE ON notes BEGIN INSERT INTO fired VALUES (new.id); END")
    sender.insert_notes({"key": "", "KEY": ""})
    receiver.pull(sender)
    assert (len(sender.sql("SELECT id FROM fired")), len(receiver.notes())) == (2, 1)
