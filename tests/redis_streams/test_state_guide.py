"""The collector and the recipes of the guide to states, with real Redis and real databases."""

import sys
from datetime import UTC, datetime, timedelta
from types import ModuleType

import pytest

import flocktime.stream as fs
from flocktime import Clock
from flocktime.stream.redis import Writer
from flocktime.testing import ManualSource
from tests.docs import pages
from tests.redis_streams.collecting import PAST, fill
from tests.redis_streams.following import only_postgresql, only_sqlite, source_fixture  # noqa: F401

pytestmark = pytest.mark.processes

GUIDE = "guide/state.md"
STREAM = fs.Stream(time="flocktime", max_delay=2)
TRIGGER = pages.source(GUIDE, "CREATE TRIGGER")
NOW = datetime.now(UTC).replace(microsecond=0)


@pytest.fixture
def follow(database, source, monkeypatch):
    """Runs the guide's collector to the end of the stream, by default with the guide's total."""
    monkeypatch.setenv("DATABASE_URL", database.url)
    total = pages.recipe(GUIDE, "def add(")["totals"]

    def run(query=total, **options):
        change = 'results(totals, client, "events",', "until_the_end(totals, **options,"
        pages.recipe(GUIDE, "redis.Redis(", change, until_the_end=source, totals=query, options=options, fs=fs)

    return run


def sell(client, second, customer, cents, *, arrival=None, **fields):
    """Add an event of this second after ``PAST``."""
    timestamp = Clock(source=ManualSource(1000 * (PAST + 1000 * second))).now()
    start = PAST + 1000 * (second if arrival is None else arrival)
    fill(client, 1, start=start, flocktime=str(timestamp), customer=customer, cents=cents, **fields)


def store(database, *rows):
    """Store rows of a customer, an age in days, an epoch and a total."""
    with fs.Table(database.url, "totals", run="test") as table:
        for customer, days, epoch, cents in rows:
            end = NOW - timedelta(days=days)
            value = {"outputs": [-1, cents]}
            table.write(fs.Pane(customer, end - timedelta(seconds=1), end, epoch, value, "on-time", 0, ()))


def balances(database):
    return dict(database.sql("SELECT key, cents FROM balances"))


def outputs(database):
    """Return all outputs of each key, in their order."""
    found = {}
    database.sql("CREATE VIEW results AS SELECT * FROM totals")
    for key, value in database.rows():
        found.setdefault(key, []).extend(value["outputs"])
    database.sql("DROP VIEW results")
    return found


@only_postgresql
def test_the_latest_total_includes_a_refund_that_arrived_first(client, database, follow):
    """The refund service's clock is 0.4 s behind."""
    till_time = ManualSource(1000 * PAST)
    till, refunds = Clock(source=till_time), Clock(source=ManualSource(1000 * PAST - 400_000))
    sold = till.now()
    fill(client, 1, start=PAST, flocktime=str(refunds.update(sold)), customer="c7", cents=-200)
    fill(client, 1, start=PAST, flocktime=str(sold), customer="c7", cents=500)
    till_time.advance(5_000_000)
    for customer in ("c7", "c8"):
        fill(client, 1, start=PAST + 5000, flocktime=str(till.now()), customer=customer, cents=1)
    follow()
    database.sql(TRIGGER)
    assert balances(database) == {"c7": 301, "c8": 1}
    assert database.sql("SELECT value FROM totals ORDER BY window_start LIMIT 1") == [({"outputs": [500, 300]},)]


@only_postgresql
def test_the_balances_equal_the_ledger_after_an_outage_and_a_stalled_writer(client, database, follow, rng):
    """Redis is down from second 20 to 30, and the first of four writers stalls from second 50 to 80. All share the customers."""
    store(database, ("c0", 0, 0, 0))  # This creates the table.
    database.sql("DELETE FROM totals")
    database.sql(TRIGGER)
    ledger, sales = {}, []
    for second in range(1, 100):
        for writer in range(4):
            arrival = second
            if 20 <= second < 30:
                arrival = 30
            if writer == 0 and 50 <= second < 80:
                arrival = 80
            customer, cents = f"c{rng.randrange(5)}", rng.randrange(-500, 1000)
            ledger[customer] = ledger.get(customer, 0) + cents
            sales.append((arrival, writer, second, customer, cents))
    for arrival, _, second, customer, cents in sorted(sales):
        sell(client, second, customer, cents, arrival=arrival)
    follow()
    assert balances(database) == ledger
    assert database.sql("SELECT reason FROM flocktime_asides") == []


@only_postgresql
def test_the_trigger_keeps_the_latest_row_of_each_key(database):
    """A later epoch wins despite its earlier time, a correction applies, and an older row changes nothing."""
    store(database, ("before", 9, 1, 10), ("before", 1, 0, 99), ("repeated", 1, 0, 20), ("corrected", 1, 0, 99))
    database.sql(TRIGGER)
    store(database, ("after", 1, 0, 99), ("after", 9, 1, 40), ("repeated", 2, 0, 99), ("corrected", 1, 0, 30))
    assert balances(database) == {"before": 10, "repeated": 20, "corrected": 30, "after": 40}


@only_postgresql
def test_the_trigger_accepts_every_key(database, rng):
    """A missing or very long key would otherwise stop the collector."""
    store(database, ("c7", 1, 0, 1))
    database.sql(TRIGGER)
    long_key = rng.randbytes(5000).hex()
    store(database, (None, 1, 0, 2), (long_key, 1, 0, 3))
    assert balances(database) == {"c7": 1, None: 2, long_key: 3}


@only_sqlite
def test_sqlite_finds_a_total_without_sorting(database):
    """The index supplies the order, in which a later epoch wins."""
    store(database, ("c7", 1, 0, 99), ("c7", 9, 1, 99), ("c7", 8, 1, 10), ("c8", 0, 1, 99))
    create, select, _ = pages.source(GUIDE, "latest_totals").split(";")
    database.sql(create)
    assert database.sql(select) == [(10,)]
    [(*_, plan)] = database.sql(f"EXPLAIN QUERY PLAN {select}")
    assert "USING INDEX latest_totals" in plan


def pruning(database, days=30):
    statement = pages.source(GUIDE, "DELETE FROM totals")
    if database.kind == "sqlite":
        statement = statement.replace("now() - interval '30 days'", "datetime('now', '-30 days')")
    return statement.replace("30 days", f"{days} days")


def test_pruning_keeps_recent_rows_and_the_latest_row_of_each_key(database):
    """That includes a customer without a recent row, and a customer whose latest row has an earlier time in a later epoch."""
    store(database, ("busy", 31, 0, 1), ("busy", 29, 0, 2), ("busy", 1, 0, 3), ("idle", 50, 0, 4), ("idle", 40, 0, 5))
    store(database, ("moved", 40, 0, 6), ("moved", 50, 1, 7), (None, 50, 0, 8), (None, 40, 0, 9))
    database.sql(pruning(database))
    assert outputs(database) == {"busy": [-1, 2, -1, 3], "idle": [-1, 5], "moved": [-1, 7], None: [-1, 9]}


def test_a_total_continues_after_pruning(client, database, follow):
    """The restarted collector accepts the pruned table, and does not restore its rows."""
    for second in (0, 5, 10):
        sell(client, second, "c7", 100)
    follow()
    database.sql(pruning(database, days=0))
    sell(client, 7200, "c7", 1)
    sell(client, 7210, "c8", 1)
    follow()
    assert outputs(database) == {"c7": [300, 301]}


def test_a_repeated_import_adds_each_opening_balance_once(client, database, follow):
    """The first import stops halfway. The balance of c7 already includes the sale before ``since``."""
    since = datetime.fromtimestamp(PAST / 1000 + 5, UTC)
    names = pages.recipe(
        GUIDE, "def add_or_open(", ("any_order=True", "any_order=True, since=since"), stream=STREAM, since=since
    )
    sell(client, 0, "c7", 1000)
    sell(client, 10, "c7", 1)
    writer = Writer(client, "events", clock=Clock())
    names["import_balances"](writer, [("c7", 1000)])
    names["import_balances"](writer, [("c7", 1000), ("c8", 50)])
    sell(client, 7200, "c9", 1)
    follow(names["accounts"])
    assert outputs(database) == {"c7": [1, 1001], "c8": [50]}


def test_an_import_can_exceed_the_capacity_of_its_writer(client):
    """The import waits for Redis between its batches."""
    import_balances = pages.recipe(GUIDE, "def add_or_open(", ("10_000", "10"), stream=STREAM)["import_balances"]
    import_balances(Writer(client, "events", clock=Clock(), capacity=10), ((number, 1) for number in range(205)))
    assert client.xlen("events") == 205


@only_sqlite
def test_saved_states_get_the_new_field(client, database, follow, monkeypatch):
    """The checkpoint contains a state of the class without ``refunds``."""

    def add(account, event):
        account.cents += event["cents"]
        if event["cents"] < 0:
            account.refunds.append(event["cents"])
        return account, vars(account)

    def deploy(code):
        module = ModuleType("accounts")
        monkeypatch.setitem(sys.modules, "accounts", module)
        exec(code, vars(module))
        follow(STREAM.scan(add, by="customer", initial=module.Account(), expire=None), classes=[module.Account])

    new_code = pages.source(GUIDE, "__setstate__")
    sell(client, 0, "c7", 500)
    deploy(new_code[: new_code.index("    refunds:")])
    sell(client, 7200, "c7", -200)
    sell(client, 7210, "c8", 1)
    deploy(new_code)
    assert outputs(database) == {"c7": [{"cents": 500}, {"cents": 300, "refunds": [-200]}]}


def test_a_delayed_event_does_not_reopen_a_paid_order():
    """The paid order also leaves room for the next order."""
    stream = fs.Stream(time="at", arrival="arrived", unit="s", max_delay=2)
    recipe = pages.recipe(GUIDE, "def watch_order(", fs=fs)
    unpaid = stream.scan(recipe["watch_order"], by="order", expire=3600, on_timer=recipe["report_unpaid"])
    steps = [(0, 0, 7, "placed"), (10, 10, 7, "paid"), (5, 3000, 7, "placed"), (3010, 3010, 8, "placed")]
    events = [
        {"at": at, "arrived": arrived, "order": order, "step": step, "cents": 5} for at, arrived, order, step in steps
    ]
    asides = []
    assert [pane.key for pane in unpaid.run(events, aside=asides.append, max_open=1)] == [8]
    assert [(aside.reason, aside.record["at"]) for aside in asides] == [("late", 5)]
