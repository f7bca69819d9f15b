"""Rejected events, checkpoints and states reach PostgreSQL's log only if their own statement fails."""

from base64 import b64encode
from pathlib import Path

import pytest

pytest.importorskip("psycopg")

import psycopg

import flocktime.stream as fs
from flocktime.stream._table import postgresql, transactions
from flocktime.stream._table.progress import StoredCheckpoint
from flocktime.stream._table.states import StateChanges
from flocktime.stream._table.transactions import Outdated, Transactions
from tests.tables.failing import intercepted
from tests.tables.storage import pane

pytestmark = [pytest.mark.processes, pytest.mark.parametrize("database", ["postgresql"], indirect=True)]

#: The secret that each private table gets. Its length is a multiple of 3, so Base64 encodes each repetition in the same way.
SECRETS = {"flocktime_asides": b"card-1111", "flocktime_checkpoints": b"card-2222", "flocktime_states": b"card-3333"}
REFUSE = "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'refused'; END $$"
#: For each fault, the statement of another session, and the text that proves that the server has logged the fault.
FAULTS = {
    "takeover": ("UPDATE flocktime_progress SET token = 'another'", "harmless"),
    "refused row": ("ALTER TABLE results ADD CHECK (key = '')", "check constraint"),
    "refused progress": ("ALTER TABLE flocktime_progress ADD CHECK (details IS NULL)", "check constraint"),
    "refused commit": (
        f"{REFUSE}; CREATE CONSTRAINT TRIGGER no AFTER INSERT ON results INITIALLY DEFERRED "
        "FOR EACH ROW EXECUTE FUNCTION refuse()",
        "refused",
    ),
    "locked row of progress": ("BEGIN; SELECT FROM flocktime_progress FOR UPDATE", "lock timeout"),
    **{name: (f"BEGIN; LOCK TABLE {name} IN SHARE MODE", "lock timeout") for name in ("results", *SECRETS)},
}


def claim(table, partitions):
    stream = fs.Stream(time="at")
    claimed = Transactions(table._store, stream, bool, has_lease=False, keeps_asides=True, keeps_states=True)
    return claimed, [each.progress for each in claimed.claim(range(partitions)).values()]


def add_aside(progress):
    record = {"card": SECRETS["flocktime_asides"].decode()}
    progress.kept.add_message(fs.Aside(record, None, "bad", ()), 1)


def commit_secrets(claimed, partitions, repeats):
    """Commit a row and an aside in each partition. A single partition also has states, like a scan."""
    for progress in partitions:
        progress.pending.add(pane(progress.partition))
        progress.sample = pane(progress.partition)
        add_aside(progress)
    if len(partitions) > 1:
        claimed.commit(dict.fromkeys(partitions, StoredCheckpoint({})))
        return
    [progress] = partitions
    state = repeats * SECRETS["flocktime_states"]
    progress.after_panes += claimed.state_changes(StateChanges([(1, state)], [(2, state)], [3]), is_first=True)
    claimed.commit({progress: StoredCheckpoint({}, repeats * SECRETS["flocktime_checkpoints"])})


def leaks(log):
    """The tables whose secret is in the log, in any of its encodings."""
    return {
        name for name, text in SECRETS.items() if text in log or text.hex().encode() in log or b64encode(text) in log
    }


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize(("partitions", "repeats"), [(1, 1), (1, 20), (3, 0)], ids=["scan", "in pieces", "shared"])
def test_a_failed_commit_logs_only_the_failed_statement(database, postgres, monkeypatch, fault, partitions, repeats):
    """The commit also stores nothing, although it has several requests."""
    if partitions > 1 and fault == "flocktime_states":
        fault = "results"  # Windows have no states.
    monkeypatch.setattr(postgresql, "PIECE_BYTES", 90)
    monkeypatch.setattr(transactions, "OUTAGE_S", -1)
    statement, evidence = FAULTS[fault]
    log = Path(postgres, "log")
    with database.table() as table:
        claimed, progresses = claim(table, partitions)
        begin = postgresql.PostgreSQL._BEGIN
        if evidence == "lock timeout":
            monkeypatch.setattr(postgresql.PostgreSQL, "_BEGIN", f"{begin}; SET LOCAL lock_timeout = '10ms'")
        database.sql(statement)
        start = log.stat().st_size
        with pytest.raises((Outdated, psycopg.Error)):
            commit_secrets(claimed, progresses, repeats)
    database.connection.rollback()
    logged = log.read_bytes()[start:]
    assert evidence.encode() in logged
    assert leaks(logged) <= {fault}
    if fault == "flocktime_asides":
        assert leaks(logged), "the search cannot find a secret"
    for name in "results", *SECRETS:
        assert database.sql(f"SELECT * FROM {name}") == []


@pytest.mark.parametrize("partitions", [1, 32])
def test_only_private_statements_cost_round_trips(database, partitions):
    """The asides of all partitions share one request. A checkpoint without a state, as on Kafka, is not private."""
    requests = []

    def count(_cursor, request, execute):
        requests.append(request)
        execute()

    def commit(minute, checkpoint=None):
        for progress in progresses:
            progress.pending.add(pane(progress.partition, minute))
        requests.clear()
        with intercepted(count):
            claimed.commit(dict.fromkeys(progresses, checkpoint))
        return len(requests)

    with database.table() as table:
        claimed, progresses = claim(table, partitions)
        assert commit(0) == 1
        assert commit(1, StoredCheckpoint({})) == 1
        for progress in progresses:
            add_aside(progress)
        assert commit(2) == 4  # The first aside also measures the size of flocktime_asides.
        if partitions == 1:
            assert commit(3, StoredCheckpoint({}, b"state")) == 3
    assert database.sql("SELECT count(*) FROM flocktime_asides") == [(partitions,)]
