"""An endless series of a collector's transactions, with the panes of real queries, and with odd keys and values."""

import math
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import flocktime.stream as fs
from flocktime.stream._table.statements import STOPGAP

START = datetime(2026, 1, 31, 23, 59, tzinfo=UTC)
ODD_KEYS = [
    *(None, 7, 7.0, "7", -0.0, True, math.nan, math.inf, 10**40, Decimal("1.50")),
    *(b"\xff\0", START, (), ("a", (1, None))),
    *("", " ", "NULL", "null", "a", "A", "\"q\" \\ {b}, 's' %s :key $$ ;\n"),
    *("é", "e\u0301", "😀", "né\0", "\\u0000", "\ud800", "\ud83d\ude00", "\u2028"),
    *("x" * 98, "x" * 99, "long" * 800),
]
ODD_CELLS = [
    *(0, -7, 10**16, -(10**30), 1.0, 1e-7, 1e300, math.nan, -math.inf, Decimal("0.10"), Decimal("1e9000")),
    *(None, True, "é\0\"'\\%s", "\udfff", "😀", b"\0\xfe", START, timedelta(seconds=1.5)),
    *([1, {"a": None}], {3, 4}, {None: 1, 2: ()}),
]
ODD_NAMES = ["100%s", 'a"b', "line\nbreak", "{}", 1, None]
WINDOWS = [fs.Tumbling(5), fs.Tumbling(2.5), fs.Tumbling(20), fs.Sliding(10, 5), fs.Session(2)]


@dataclass
class Commit:
    """One transaction. If ``restarts`` is true, a new collector claims the partitions first."""

    panes: list
    partitions: list[int]
    restarts: bool
    demotes: bool
    revision: int | None


def random_commits(rng, unit):
    """Each query has another window, and may read the records of the previous query again."""
    now = 0
    while True:
        now += rng.choice([-10, 20, 70, 70, 70])
        panes = _with_odd_content(rng, _query_panes(rng, unit, now))
        yield from _commits_of(rng, panes)


def _query_panes(rng, unit, now):
    """The panes of a random query over up to 40 seconds of records, whose keys are small numbers."""
    keys = rng.choice([8, 25, len(ODD_KEYS)])
    records = []
    for step in range(rng.choice([100, 250])):
        seen = now + step * 0.15
        [delay] = rng.choices([0.0004, 0.5, 8], weights=[20, 5, 1])
        records.append({"at": _time(seen - delay, unit), "seen": _time(seen, unit), "key": rng.randrange(keys)})
    options = rng.choice([{}, {}, {}, {"early": fs.Count(2)}, {"lateness": 10}])
    stream = fs.Stream(time="at", arrival="seen", unit=unit, max_delay=1)
    query = stream.window(rng.choice(WINDOWS), by="key", **options).agg(n=fs.count())
    return [outcome for outcome in query.run(records) if isinstance(outcome, fs.Pane)]


def _time(seconds, unit):
    return seconds if unit else START + timedelta(seconds=seconds)


def _with_odd_content(rng, panes):
    numbers = range(len(ODD_KEYS))
    keys = rng.choice([ODD_KEYS, rng.sample(ODD_KEYS, len(ODD_KEYS)), [f"k{each}" for each in numbers], numbers])
    cells = rng.choice([[3, 4], [0, 1, True], [1, 10**16, -(10**30), 10**5000], ODD_CELLS, ODD_CELLS])
    if rng.random() < 0.05:
        cells = [*cells, object()]  # This cell has no JSON form.
    name = rng.choice(ODD_NAMES)
    shapes = [
        lambda value: value,
        lambda value: {**value, name: rng.choice(cells)},
        lambda value: {**value, rng.choice(ODD_NAMES): rng.choice(cells)},
        lambda value: rng.choice([value, {}, *cells]),
    ]
    [shape] = rng.choices(shapes, weights=[1, 4, 1, 1])
    [epoch] = rng.choices([0, 1], weights=[19, 1])

    def changed(pane):
        replaces = tuple(map(changed, pane.replaces))
        return pane._replace(key=keys[pane.key], value=shape(pane.value), epoch=epoch, replaces=replaces)

    return [changed(pane) for pane in panes]


def _commits_of(rng, panes):
    [partitions] = rng.choices([[0], [1], [0, 1]], weights=[6, 1, 3])
    position = 0
    restarts = True
    while position < len(panes):
        batch = panes[position : position + rng.choice([3, 10, 15, 25, 80])]
        position += len(batch)
        if rng.random() < 0.3:  # On Kafka, the index is an offset, and a restart forgets the early panes.
            batch = [pane._replace(index=position, replaces=()) for pane in batch]
        if rng.random() < 0.03:  # So many keys need several statements.
            batch = [batch[0]._replace(key=f"wide{each}", replaces=()) for each in range(600)]
        if rng.random() < 0.05:  # A new epoch begins within the transaction.
            batch[-1] = batch[-1]._replace(epoch=2, replaces=())
        [revision] = rng.choices([None, STOPGAP], weights=[30, 1])
        yield Commit(batch, partitions, restarts, demotes=rng.random() < 0.08, revision=revision)
        restarts = rng.random() < 0.15
        if restarts:  # The new collector repeats panes.
            position = max(0, position - rng.randrange(80))
