"""``delete()`` and ``update()`` on random Django models with ``sync_hide_deleted``, compared with plain models.

``--campaign`` tries 400 schemas with fresh seeds, also on MariaDB. Add ``-s`` to see how often each outcome occurred.
A failure prints its schema, rows and calls. To repeat it, add the printed ``--seed`` to the same command.
"""

from __future__ import annotations

import pytest
from django.db import connections, models

from tests.orms.django_twin.comparison import Difference, Verdict
from tests.orms.django_twin.trials import Twins

# isort: split
from flocktime.integrations.replication import ReplicationError
from flocktime.integrations.replication import django as replication
from flocktime.integrations.replication._django import deletion, hiding

HAS_DATABASE_ACTIONS = hasattr(models, "DB_CASCADE")

SCHEMAS = {"sqlite": 44, "postgresql": 24} if HAS_DATABASE_ACTIONS else {"sqlite": 22, "postgresql": 12}
CAMPAIGN_SCHEMAS = {"sqlite": 240, "postgresql": 100, "mariadb": 60}

SETTINGS = {
    "sqlite": ["PRAGMA synchronous = OFF", "PRAGMA journal_mode = MEMORY"],
    "postgresql": ["SET jit = off"],
    # With a semi-join, an ordered UPDATE in MariaDB 10.11 can assign another row's subquery, even in a plain table.
    "mariadb": ["SET optimizer_switch = 'semijoin=off'"],
}


def pytest_generate_tests(metafunc):
    if "schemas" in metafunc.fixturenames:
        sizes = CAMPAIGN_SCHEMAS if metafunc.config.getoption("--campaign") else SCHEMAS
        metafunc.parametrize(("engine_name", "schemas"), sizes.items())


@pytest.fixture
def engine_name():
    return "sqlite"


@pytest.fixture
def twins(new_alias, engine_name):
    aliases = [new_alias(engine_name=engine_name) for _ in range(2)]
    for alias in aliases:
        with connections[alias].cursor() as cursor:
            for setting in SETTINGS[engine_name]:
                cursor.execute(setting)
    return Twins(*aliases, sqlite=new_alias())


def test_calls_have_the_same_effect_as_on_plain_tables(twins, rng, engine_name, schemas):
    """Each call gives the same result, live rows and signals, unless it is refused or meets a stated limit."""
    differences = []
    for number in range(5 * schemas):
        if number >= schemas and not twins.missing_outcomes():
            break  # Some seeds need more schemas to reach every outcome.
        try:
            twins.try_schema(f"{rng.random()} {engine_name}")
        except Difference as difference:
            differences.append(number)
            print(f"\nschema {number}: {difference}", *difference.__notes__, sep="\n")
    print(*sorted(twins.outcomes.items()), sep="\n")
    assert not differences
    assert not twins.missing_outcomes()
    assert twins.outcomes[Verdict.SAME.value] > 0.8 * sum(twins.outcomes[each.value] for each in Verdict)


def joins_see_tombstones(monkeypatch):
    monkeypatch.setattr(hiding, "_with_live", lambda condition, *_: condition)


def children_keep_their_references(monkeypatch):
    def forget(collector):
        collector.field_updates.clear()

    monkeypatch.setattr(deletion._Collector, "_update_references", forget)


def versions_stay(monkeypatch):
    monkeypatch.setattr(replication, "raised_versions", lambda *_: {})


def counts_are_wrong(monkeypatch):
    update = deletion._Collector._update
    monkeypatch.setattr(deletion._Collector, "_update", lambda *args, **values: 2 * update(*args, **values))


def a_refusal_comes_too_late(monkeypatch):
    delete_rows = replication.delete_rows

    def delete_and_refuse(*args, **options):
        delete_rows(*args, **options)
        raise ReplicationError("refused")

    monkeypatch.setattr(replication, "delete_rows", delete_and_refuse)


def database_actions_do_not_run(monkeypatch):
    monkeypatch.setattr(deletion._Collector, "_run_database_actions", lambda *_: None)


FAULTS = [
    joins_see_tombstones,
    children_keep_their_references,
    versions_stay,
    counts_are_wrong,
    a_refusal_comes_too_late,
]
if HAS_DATABASE_ACTIONS:
    FAULTS.append(database_actions_do_not_run)


@pytest.mark.parametrize("plant", FAULTS)
def test_a_planted_fault_is_found(twins, monkeypatch, plant):
    """The comparison notices wrong rows, results and versions, and does not take them for a stated limit."""
    with monkeypatch.context() as patch, pytest.raises(Difference):
        plant(patch)
        for number in range(20):
            twins.try_schema(str(number))
    twins.try_schema(str(number))  # Without the fault, the same schema passes.
