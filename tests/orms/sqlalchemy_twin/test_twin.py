"""A statement gives the same result and live rows as on plain tables, or raises ``ReplicationError`` before anything changes.

``--campaign`` runs 24,000 statements with fresh seeds, also on MariaDB. Add ``-s`` to see the verdicts.
"""

import warnings
from collections import Counter
from contextlib import ExitStack, closing, nullcontext

import pytest
import sqlalchemy as sa

from flocktime.integrations.replication import sqlalchemy as replication
from flocktime.integrations.replication._sqlalchemy import conditions, deletion, hiding, known_parts, reuse
from tests.orms.sqlalchemy_twin.database import Database
from tests.orms.sqlalchemy_twin.verdicts import Verdict, describe, judge, live_rows

#: The module, the name and the replacement of each fault.
FAULTS = {
    "text is not enclosed": (conditions, "_has_bare_text", lambda _part: False),
    "joined tombstones match": (hiding, "_without_joined_tombstones", lambda write: write),
    "the tenant is ignored": (replication, "schemas_of", lambda _options, _connection: nullcontext()),
    "no cascade runs": (deletion._Consequences, "write", lambda _self: None),
    "unique values stay taken": (reuse._Tombstones, "free", lambda _self, _unique, _key: True),
}


@pytest.fixture
def compare(new_database):
    """A function that yields the seed, the verdict and both outcomes of each statement on an engine."""
    with ExitStack() as stack:

        def run(engine_name, seeds):
            warnings.simplefilter("ignore", sa.exc.SAWarning)  # random joins are often cartesian products
            ours = stack.enter_context(closing(Database(new_database(engine_name), replicated=True)))
            plain = stack.enter_context(closing(Database(new_database(engine_name), replicated=False)))
            assert live_rows(ours.first_rows) == live_rows(plain.first_rows)
            for seed in seeds:
                outcomes = ours.run(seed), plain.run(seed)
                yield seed, judge(*outcomes, ours.first_rows), outcomes

        yield run


def pytest_generate_tests(metafunc):
    if "count" not in metafunc.fixturenames:
        return
    if metafunc.config.getoption("--campaign"):
        counts = {"sqlite": 10_000, "postgresql": 10_000, "mariadb": 4000}
    else:
        counts = {"sqlite": 1200, "postgresql": 1200}
    metafunc.parametrize(("engine_name", "count"), counts.items())


def test_random_statements(compare, rng, engine_name, count) -> None:
    """No statement breaks the promise. Each form of statement succeeds at least once, and few are refused."""
    first = rng.randrange(2**30)
    verdicts, failures, offered, succeeded = Counter(), [], set(), set()
    for seed, verdict, (ours, plain) in compare(engine_name, range(first, first + count)):
        verdicts[verdict] += 1
        offered |= ours.statement.offered
        if verdict is Verdict.SAME:
            succeeded |= ours.statement.taken
        elif verdict.breaks_promise:
            failures.append(describe(seed, verdict, ours, plain))
    print(f"SQLAlchemy {sa.__version__} on {engine_name}:", {each.name: total for each, total in verdicts.items()})
    assert not failures, "\n".join(failures[:3])
    assert succeeded == offered
    assert verdicts[Verdict.SAME] > 0.7 * count
    assert verdicts[Verdict.SAME_VIOLATION] > 0
    assert verdicts[Verdict.REFUSED] + verdicts[Verdict.BOTH_CONFLICTS] < 0.02 * count


@pytest.mark.parametrize("fault", FAULTS)
def test_a_planted_fault_is_found(compare, monkeypatch, fault) -> None:
    """The comparison can fail."""
    monkeypatch.setattr(*FAULTS[fault])
    assert any(verdict.breaks_promise for _, verdict, _ in compare("sqlite", range(0, 4000, 2)))


@pytest.mark.parametrize("kind", ["select", "insert", "update", "delete"])
def test_all_parts_are_known(kind) -> None:
    """No statement is refused for a part of the installed SQLAlchemy."""
    assert known_parts.new_parts(kind) == []
