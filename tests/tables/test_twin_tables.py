"""The shortcut for new rows in PostgreSQL is only an optimisation: twin tables with and without it stay identical."""

import logging
from collections import Counter
from contextlib import ExitStack
from itertools import islice
from unittest.mock import patch

import pytest

from flocktime.stream._table.postgresql import PostgreSQL
from flocktime.stream._table.progress import StoredCheckpoint
from tests.tables.claiming import transactions_on
from tests.tables.random_commits import random_commits
from tests.tables.setups import REFUSED, SETUPS, WITH_SHORTCUT, WITHOUT_SHORTCUT
from tests.tables.storage import through_pgbouncer
from tests.tables.twins import described, new_database
from tests.tables.watching import shortcut_inserts

pytestmark = pytest.mark.processes

#: The set-ups that run without ``--campaign``.
USUAL_SETUPS = ["plain", "columns", "partitions", "unique", "rounded", "row_trigger", "no_update_grant"]
#: A comparison continues beyond ``FEWEST_COMMITS`` until it has taken each expected path ``TIMES_PER_PATH`` times.
FEWEST_COMMITS = 30
MOST_COMMITS = 500
TIMES_PER_PATH = 3
INSERTED = "the shortcut inserted the rows"
FELL_BACK = "the shortcut met an obstacle"
NOT_OFFERED = "no shortcut was offered"
FAILED = "the transaction failed"


def pytest_generate_tests(metafunc):
    metafunc.parametrize("setup", SETUPS if metafunc.config.getoption("--campaign") else USUAL_SETUPS)


class Twin:
    """A collector with a database of its own. It has only the privileges that the guide grants."""

    def __init__(self, database, unit, caplog):
        self._database = database
        self._unit = unit
        self._caplog = caplog
        self._table = None
        self._transactions = None
        self._claims = {}

    def close(self):
        if self._table is not None:
            self._table.close()
        self._claims = {}

    def outcome_of(self, commit, offset):
        """Perform the transaction, and return everything that a user could observe."""
        self._caplog.clear()
        error = None
        try:
            self._store(commit, offset)
        except Exception as raised:
            error = described(raised)
            self.close()
        warnings = [record.getMessage() for record in self._caplog.records if record.levelno >= logging.WARNING]
        outcome = {
            "error": error,
            "warnings": warnings,
            "rows": self._rows("results"),
            "progress": self._rows("(SELECT partition, records, complete_until FROM flocktime_progress)"),
            "checkpoints": self._rows("flocktime_checkpoints"),
        }
        if self._database.sql("SELECT FROM pg_tables WHERE tablename = 'audit'"):
            outcome["audit"] = self._rows("audit")
        return outcome

    def _store(self, commit, offset):
        if commit.restarts or not self._claims:
            self.close()
            self._table = self._database.table()
            self._transactions = transactions_on(self._table, self._unit)
            self._claims = self._transactions.claim(commit.partitions)
        partitions = [claim.progress for claim in self._claims.values()]
        if commit.demotes:
            partitions[0].demote(commit.panes[0].start)
        for place, progress in enumerate(partitions):
            # A second partition gets the same keys, but lacks some of the first partition's rows.
            for pane in commit.panes[:: place + 1]:
                progress.pending.add(pane, commit.revision)
            progress.counts["records"] += len(commit.panes)
            progress.details.clock_ms = 1000 * offset
        partitions[0].sample = commit.panes[-1]
        self._transactions.commit(dict.fromkeys(partitions, StoredCheckpoint({"offset": offset})))

    def _rows(self, source):
        cursor = self._database.connection.execute(f"SELECT CAST(each AS text) FROM {source} AS each")
        return sorted(row for (row,) in cursor.fetchall())


@pytest.fixture
def twins(request, setup, unit, caplog):
    pytest.importorskip("psycopg")  # before the server starts
    postgres = request.getfixturevalue("postgres")
    with ExitStack() as stack:
        databases = [stack.enter_context(new_database(postgres, name, setup, unit)) for name in ("general", "shortcut")]
        if setup == "pgbouncer":
            databases[1].url = stack.enter_context(through_pgbouncer(databases[1], postgres))
        twins = [Twin(database, unit, caplog) for database in databases]
        yield twins
        for twin in twins:
            twin.close()


def without_shortcut(twin, commit, offset):
    with patch.object(PostgreSQL, "shortcut", return_value=None), shortcut_inserts() as inserts:
        outcome = twin.outcome_of(commit, offset)
    assert not inserts
    return outcome


def with_shortcut(twin, commit, offset):
    """Return the outcome, and the path that the transaction has taken."""
    offers = []
    shortcut = PostgreSQL.shortcut

    def watched(database, pending):
        offer = shortcut(database, pending)
        if offer is not None:
            offers.append(offer)
        return offer

    with patch.object(PostgreSQL, "shortcut", watched), shortcut_inserts() as inserts:
        outcome = twin.outcome_of(commit, offset)
    if outcome["error"]:
        return outcome, FAILED
    if inserts:
        return outcome, INSERTED
    return outcome, FELL_BACK if offers else NOT_OFFERED


def expected_paths(setup):
    if setup in WITH_SHORTCUT:
        return [INSERTED, FELL_BACK, NOT_OFFERED]
    if setup in WITHOUT_SHORTCUT:
        return [FELL_BACK, NOT_OFFERED]
    return [FAILED]


@pytest.mark.parametrize("unit", ["s", None], ids=["numbers", "dates"])
def test_the_shortcut_changes_no_outcome(twins, setup, unit, rng):
    """After each transaction, the rows, the error, the warnings and the progress are the same. Each possible path is taken."""
    rng.seed(f"{rng.random()} {setup} {unit}")  # Each case gets other panes from the printed seed.
    general, shortcut = twins
    paths = Counter()
    missing = expected_paths(setup)
    for offset, commit in enumerate(islice(random_commits(rng, unit), MOST_COMMITS), 1):
        expected = without_shortcut(general, commit, offset)
        found, path = with_shortcut(shortcut, commit, offset)
        for name in expected:
            assert found[name] == expected[name], f"transaction {offset} differs in its {name}: {path}"
        paths[path] += 1
        missing = [each for each in missing if paths[each] < TIMES_PER_PATH]
        if offset >= FEWEST_COMMITS and not missing:
            break
    print(dict(paths))
    assert not missing
    if setup in WITHOUT_SHORTCUT:
        assert INSERTED not in paths
    if setup in REFUSED:
        assert set(paths) == {FAILED}
