"""The recipes of ``docs/guide/stream-recipes.md``."""

# pytest: slow

import math
from datetime import UTC, datetime, timedelta
from itertools import permutations

import psycopg
import pytest

import flocktime.stream as fs
from tests.docs.pages import recipe, source

PAGE = "guide/stream-recipes.md"
STREAM = fs.Stream(time="at", unit="s")


@pytest.fixture
def store(postgres):
    """Stores a query's results for each list of records as one partition, and returns a connection."""
    url = f"postgresql://postgres@/postgres?host={postgres}"

    def store(name, query, partitions):
        with fs.Table(url, name, run="recipes") as table:
            for partition, records in enumerate(partitions):
                table.write((partition, list(query.run(records))))
        return db

    with psycopg.connect(url, autocommit=True) as db:
        yield store
        db.execute("DROP TABLE IF EXISTS latency, minutes")


def test_top_n_adds_up_the_partitions(store):
    """The busiest route is in no partition's top three, so sorting the rows misses it. Each minute has its own ranking."""
    counts = [{"spread": 6, "a": 11, "b": 9, "c": 8}, {"spread": 6, "d": 10, "e": 7, "f": 7}]
    partitions = [[{"at": 0, "route": route} for route, n in each.items() for _ in range(n)] for each in counts]
    partitions[0].append({"at": 60, "route": "a"})
    db = store("latency", STREAM.window(fs.Tumbling(60), by="route").agg(n=fs.count()), partitions)
    assert ("spread",) not in db.execute("SELECT key FROM latency ORDER BY value -> 'n' DESC LIMIT 3").fetchall()
    top = db.execute(source(PAGE, "row_number")).fetchall()
    assert top == [(0, "spread", 12), (0, "a", 11), (0, "d", 10), (60, "a", 1)]


def test_a_ranking_depends_neither_on_the_arrival_order_nor_on_restarts():
    """Three drivers tie for the second place, and all rides have the same time."""
    ranking = recipe(PAGE, "def top_two")["ranking"]
    tips = [("cy", 5), ("ann", 5), ("bo", 4), ("bo", 3), ("dee", 5)]
    for order in permutations(tips):
        rides = [{"at": 1, "driver": driver, "tip": tip} for driver, tip in order]
        run = ranking.start()
        run.feed(rides[:2])
        [pane] = ranking.start(state=run.save()).panes(rides[2:])
        assert pane.value["top"] == [("bo", 7), ("ann", 5)], order


def test_a_second_stage_in_sql_finds_the_peak_of_each_hour(store):
    """The busiest minute is split between two partitions."""
    noon = datetime(2026, 1, 1, 12, tzinfo=UTC)
    minutes = [[0, 0, 1, 1, 1, 60], [0, 0]]
    partitions = [[{"at": noon + timedelta(minutes=minute), "route": "a"} for minute in each] for each in minutes]
    db = store("latency", fs.Stream(time="at").window(fs.Tumbling(60), by="route").agg(n=fs.count()), partitions)
    assert db.execute(source(PAGE, "AS peak")).fetchall() == [("a", noon, 4), ("a", noon + timedelta(hours=1), 1)]


def test_the_p95_covers_all_partitions(store, rng):
    """The values that three partitions collect give the quantile of all records, without missing values and NaN."""
    records = [{"at": at, "ms": rng.choice([rng.random(), 0.5, None, math.nan])} for at in range(300)]
    records += [{"at": 300, "ms": None}, {"at": 360, "ms": math.nan}]
    minutes = STREAM.window(fs.Tumbling(60))
    expected = {pane.start: pane.value["p95"] for pane in minutes.agg(p95=fs.quantile("ms", 0.95)).run(records)}
    db = store("minutes", minutes.agg(ms=fs.collect("ms")), [records[partition::3] for partition in range(3)])
    assert dict(db.execute(source(PAGE, "percentile_cont")).fetchall()) == pytest.approx(expected)


def documented_revenue():
    return STREAM.window(fs.Tumbling(60)).agg(revenue=recipe(PAGE, "revenue = ")["revenue"])


def revenue_with_a_remembering_filter():
    seen = set()

    def is_new(event):
        was_seen = event["id"] in seen
        seen.add(event["id"])
        return not was_seen

    return STREAM.filter(is_new).window(fs.Tumbling(60)).agg(revenue=fs.sum("cents"))


@pytest.mark.parametrize(
    ("new_query", "restarted", "replayed"),
    [(documented_revenue, [200], [200]), (revenue_with_a_remembering_filter, [300], [])],
)
def test_only_the_recipe_removes_duplicates_after_restarts_and_replays(new_query, restarted, replayed):
    """There are two payments of 100 cents, and a copy of the first arrives after the checkpoint."""
    payments = [{"at": number, "id": number, "cents": 100} for number in (1, 2, 1)]
    query = new_query()
    run = query.start()
    run.feed(payments[:2])
    successor = new_query().start(state=run.save())
    assert [pane.value["revenue"] for pane in successor.panes(payments[2:])] == restarted
    assert [pane.value["revenue"] for pane in query.run(payments)] == replayed


@pytest.mark.parametrize("amount", ["9.50", "1.250", "1.250,50"])
def test_the_csv_recipe_rejects_an_amount_with_a_dot(amount):
    """A dot can be a decimal point or a thousands separator."""
    with pytest.raises(ValueError, match="contains a dot"):
        recipe(PAGE, "csv.DictReader", (";9,5", f";{amount}"))
