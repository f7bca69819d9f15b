"""The faster ways of ``Table.write`` store the same rows as separate statements for each pane."""

import logging
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from itertools import islice
from unittest.mock import patch
from zoneinfo import ZoneInfo

import pytest

import flocktime.stream as fs
from flocktime.stream._table import statements as sql
from flocktime.stream._table.pending import Pending
from tests.tables.random_commits import START, random_commits
from tests.tables.setups import WITH_SHORTCUT
from tests.tables.storage import DISCONNECT_OTHERS, pane, through_pgbouncer
from tests.tables.twins import described, new_database
from tests.tables.watching import shortcut_inserts

pytestmark = pytest.mark.processes
in_postgresql_only = pytest.mark.parametrize("database", ["postgresql"], indirect=True)

USUAL_SETUPS = ["plain", "pgbouncer", "row_trigger"]
#: The identity of ``columns`` and the audit of ``delete_rule`` count statements, so those set-ups are missing.
MORE_SETUPS = ["partitions", "unique", "check", "settings", "latin1", "view", "hidden_rows", "no_update_grant"]
BERLIN = ZoneInfo("Europe/Berlin")
#: Moves the random histories to the minute before Berlin's clocks go back.
TO_AUTUMN = datetime(2026, 10, 25, 0, 59, tzinfo=UTC) - START
SELECT_ALL = """SELECT CAST(ROW(key, window_start, window_end, value, kind, partition, epoch, revision, key_id, run) AS text)
    FROM results ORDER BY 1"""


def pytest_generate_tests(metafunc):
    if "setup" in metafunc.fixturenames:
        metafunc.parametrize("setup", USUAL_SETUPS + (MORE_SETUPS if metafunc.config.getoption("--campaign") else []))


def write_one_by_one(table, result):
    """What ``write`` must be equivalent to."""
    is_from_kafka = isinstance(result, tuple)
    partition, panes = result if is_from_kafka else (0, result)
    pending = Pending(partition, table._store.run, can_rewind=not is_from_kafka)
    for each in panes:
        pending.add(each)
    statements = [*pending.one_by_one(), sql.find_conflict(panes[-1], partition, or_split=is_from_kafka)]
    table._store.warn_of(table._writer.commit(statements, partition, panes[0].start))


def in_berlin(each):
    start, end = ((bound + TO_AUTUMN).astimezone(BERLIN) for bound in (each.start, each.end))
    return each._replace(start=start, end=end, replaces=tuple(map(in_berlin, each.replaces)))


def random_results(rng, unit):
    """Yield lists of all sizes. Some are shuffled, and some contain a pane twice."""
    for commit in random_commits(rng, unit):
        panes = commit.panes[:100] if unit else [in_berlin(each) for each in commit.panes[:100]]
        if rng.random() < 0.15:
            panes += rng.choices(panes, k=3)
        if rng.random() < 0.1:
            rng.shuffle(panes)
        singles = rng.choice([0, 0, 2])
        for part in filter(None, [*([each] for each in panes[:singles]), panes[singles:]]):
            yield part if commit.partitions == [0] else (commit.partitions[0], part)


def outcome(write, table, result, database, caplog):
    caplog.clear()
    table._store._reported.clear()  # Each write may warn again.
    error = None
    try:
        write(table, result)
    except Exception as raised:
        error = described(raised)
    warnings = [record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING]
    return error, warnings, database.sql(SELECT_ALL)


@pytest.mark.parametrize("unit", ["s", None], ids=["numbers", "dates"])
def test_random_histories_give_identical_tables(request, setup, unit, rng, caplog):
    """After each write, the rows, the error and the warnings are the same."""
    pytest.importorskip("psycopg")
    postgres = request.getfixturevalue("postgres")
    rng.seed(f"{rng.random()} {setup} {unit}")  # Each case gets other panes from the printed seed.
    with ExitStack() as stack:
        slow, fast = (stack.enter_context(new_database(postgres, name, setup, unit)) for name in ("slow", "fast"))
        if setup == "pgbouncer":
            fast.url = stack.enter_context(through_pgbouncer(fast, postgres))
        slow_table, fast_table = stack.enter_context(slow.table()), stack.enter_context(fast.table())
        stack.enter_context(patch("flocktime.stream._table.writer.PAUSED_LISTS", 1))
        inserts = stack.enter_context(shortcut_inserts())
        for number, result in enumerate(islice(random_results(rng, unit), 500)):
            expected = outcome(write_one_by_one, slow_table, result, slow, caplog)
            assert outcome(fs.Table.write, fast_table, result, fast, caplog) == expected, f"write {number} differs"
            if number >= 40 and (inserts or setup not in WITH_SHORTCUT):
                return
    pytest.fail("no write has taken the shortcut")


def test_single_panes_of_any_windows_give_identical_tables(database, rng, caplog):
    """The windows of one key cover, overlap and repeat each other in every way, and some are empty."""
    with database.table() as fast, fs.Table(database.url, "slow", run="test") as slow:
        for number in range(300):
            start = rng.randrange(8, 13)
            kind = rng.choice(["early", "on-time"])
            end = start + rng.randrange(4)
            result = [fs.Pane(number // 15, start, end, rng.choice([0, 0, 0, 1]), number, kind, rng.randrange(3), ())]
            warnings = []
            for write, table in (write_one_by_one, slow), (fs.Table.write, fast):
                caplog.clear()
                table._store._reported.clear()
                write(table, result)
                warnings.append(len(caplog.messages))
            assert warnings[0] == warnings[1], f"write {number} differs"
            assert not database.sql("SELECT * FROM slow EXCEPT SELECT * FROM results")
            assert not database.sql("SELECT * FROM results EXCEPT SELECT * FROM slow")


@in_postgresql_only
def test_the_repeated_hour_keeps_its_own_rows(database):
    """Local times that are an hour apart compare equal, but are different windows."""
    first = datetime(2026, 10, 25, 2, 10, tzinfo=BERLIN)
    starts = [first.replace(fold=key % 2) for key in range(20)]
    panes = [pane(key)._replace(start=start, end=start.replace(minute=11)) for key, start in enumerate(starts)]
    with database.table() as table, shortcut_inserts() as inserts:
        table.write(panes)
    assert inserts
    found = database.sql("SELECT window_start, count(*) FROM results GROUP BY 1 ORDER BY 1")
    assert found == [(first.astimezone(UTC) + timedelta(hours=hours), 10) for hours in (0, 1)]


def test_a_pane_deletes_the_early_pane_of_its_own_list(database):
    """After a restart on Kafka, a grown session does not list the early pane that it replaces."""
    early = [pane(key, n=1)._replace(kind="early") for key in range(10)]
    grown = [pane(key, n=2)._replace(end=pane(key, 5).end, index=1) for key in range(10)]
    with database.table() as table:
        table.write((0, early + grown))
    assert [value for _, value in database.rows()] == [{"n": 2}] * 10


@in_postgresql_only
def test_a_statement_timeout_that_suffices_for_one_row_suffices_for_a_list(database):
    """The trigger fails like a timeout if one statement stores several rows, so the test does not depend on time."""
    with database.table() as table:
        table.write(pane("first"))
        database.sql("""CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$ DECLARE stack text; BEGIN
                GET DIAGNOSTICS stack = PG_CONTEXT;
                IF stack LIKE '%inline_code_block%' THEN RAISE query_canceled; END IF;
                RETURN NEW;
            END $$;
            CREATE TRIGGER slow BEFORE INSERT ON results FOR EACH ROW EXECUTE FUNCTION slow()""")
        for minute in 1, 2:
            table.write([pane(key, minute) for key in range(20)])
    assert len(database.rows()) == 41


@in_postgresql_only
def test_a_list_is_repeated_in_short_requests_after_a_lost_connection(database):
    """On a slow link, the server may have ended the session because a large statement took too long to arrive."""
    with database.table() as table:
        table.write(pane("first"))
        database.sql(DISCONNECT_OTHERS)
        with shortcut_inserts() as inserts:
            table.write([pane(key) for key in range(20)])
    assert not inserts
    assert len(database.rows()) == 21


@in_postgresql_only
def test_the_shortcut_locks_the_table_before_it_checks(database):
    """Otherwise, a migration could add a trigger between the check and the insert."""
    import psycopg

    execute = psycopg.ClientCursor.execute
    with database.table() as table:
        table.write(pane("first"))
        with patch.object(psycopg.ClientCursor, "execute", autospec=True, side_effect=execute) as watched:
            table.write([pane(key) for key in range(20)])
    sent = "".join(call.args[1] for call in watched.call_args_list)
    assert 0 <= sent.find("LOCK TABLE") < sent.find("relhastriggers") < sent.find("INSERT")
    assert "enable_seqscan = off" in sent.partition("relhastriggers")[0]
