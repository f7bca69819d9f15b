"""PostgreSQL stores many rows at once, with the same effect as one statement for each row."""

import math
from datetime import timedelta

import pytest

import flocktime.stream as fs
from flocktime.stream._table import postgresql_bulk
from flocktime.stream._table.statements import DEMOTED, PRIMARY_KEY, STOPGAP
from tests.tables.claiming import claimed, create
from tests.tables.storage import START, pane

pytestmark = [pytest.mark.processes, pytest.mark.parametrize("database", ["postgresql"], indirect=True)]

KEYS = [None, 7, "7", 'line\nbreak "quoted" \\ {braces} %s :key $$', "né\0", ("a", 1), *"abcdefgh"]


def random_pane(rng, key, earlier, has_numbers):
    """Windows often repeat, overlap or cover each other. Dates have microseconds, which a column can round."""
    bounds = sorted(rng.sample(range(6, 14), 2))
    if not has_numbers:
        bounds = [START + timedelta(seconds=second, microseconds=300 * second) for second in bounds]
    replaces = tuple(old for old in earlier[-30:] if old.key == key and rng.random() < 0.3)
    kind = rng.choice(["early", "on-time", "late"])
    return fs.Pane(key, *bounds, rng.choice([0, 0, 1]), {"n": rng.randrange(3)}, kind, rng.randrange(4), replaces)


@pytest.mark.parametrize("time_type", ["numeric", "timestamptz", "timestamptz(3)"])
def test_both_paths_store_the_same_table(database, time_type, rng, campaign, monkeypatch):
    """The tables are equal after each commit of random panes. One table has the name of a built-in type."""
    has_numbers = time_type == "numeric"
    thresholds = {"looped": math.inf, "money": 1}
    claims = {}
    for name in thresholds:
        create(database, name, time_type)
        claims[name] = claimed(database, name, "s" if has_numbers else None)
    earlier = []
    for _ in range(1000 if campaign else 60):
        panes = [random_pane(rng, key, earlier, has_numbers) for key in rng.choices(KEYS, k=rng.randint(1, 14))]
        if rng.random() < 0.7:
            panes.sort(key=lambda pane: pane.end)
        revisions = rng.choices([None, DEMOTED, STOPGAP], weights=[8, 1, 1], k=len(panes))
        for name, claim in claims.items():
            monkeypatch.setattr(postgresql_bulk, "MANY_ROWS", thresholds[name])
            for each, revision in zip(panes, revisions, strict=True):
                claim.add(each, revision)
            claim.commit()
        earlier += panes
        looped, at_once = (database.sql(f"TABLE {name} ORDER BY {PRIMARY_KEY}") for name in thresholds)
        assert looped and at_once == looped


def test_a_session_finds_its_rounded_row(database):
    """A migration keeps only milliseconds while the collector runs, and each session that has grown still has one row."""
    claim = claimed(database, "results")
    database.sql("ALTER TABLE results ALTER window_start TYPE timestamptz(3), ALTER window_end TYPE timestamptz(3)")
    start = START + timedelta(microseconds=400)
    for seconds in 1, 2:
        for key in KEYS:
            claim.add(fs.Pane(key, start, start + timedelta(seconds=seconds), 0, {}, "early", seconds, ()))
        claim.commit()
    assert len(database.rows()) == len(KEYS)


@pytest.mark.parametrize("owner", ["plain", "parent", "child", "grandchild"])
def test_a_trigger_does_not_see_later_rows(database, owner):
    """That also holds if only a partition has the trigger, and if the trigger is added while the collector runs."""
    create(database, "plain", "timestamptz")
    create(database, "parent", "timestamptz", "PARTITION BY RANGE (window_end)")
    database.sql("""CREATE TABLE child PARTITION OF parent DEFAULT PARTITION BY LIST (partition);
        CREATE TABLE grandchild PARTITION OF child DEFAULT""")
    name = "plain" if owner == "plain" else "parent"
    claim = claimed(database, name)

    def store(minute):
        for key in range(20):
            claim.add(pane(key, minute))
        claim.commit()

    store(0)
    assert len(set(database.sql(f"SELECT cmin FROM {name}"))) == 1, "one statement has stored all rows"
    database.sql(f"""CREATE TABLE seen (rows bigint);
        CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql
            AS $$ BEGIN INSERT INTO seen SELECT count(*) FROM {name}; RETURN NULL; END $$;
        CREATE TRIGGER note AFTER INSERT ON {owner} FOR EACH ROW EXECUTE FUNCTION note()""")
    store(1)
    assert database.sql("TABLE seen ORDER BY rows") == [(rows,) for rows in range(21, 41)]
