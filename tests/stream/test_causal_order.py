"""``collect``, ``first``, ``last`` and ``apply`` follow the order of whole timestamps, however the records arrive."""

import pickle
from dataclasses import replace
from itertools import permutations
from operator import itemgetter

import pytest
from hypothesis import given
from hypothesis import strategies as st

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.stream._saving.format import decode, encode
from flocktime.stream.folds import ColumnFold
from tests.causal_histories import START_US, history, shuffled
from tests.reach import sometimes
from tests.stream.reference import Reference
from tests.stream.strategies import EXAMPLES, logs, outcomes, queries

FOLDS = {"all": fs.collect("step"), "first": fs.first("step"), "last": fs.last("step"), "same": fs.apply(list, "step")}
WINDOWS = [
    fs.Tumbling(60),
    fs.Tumbling(60, offset=7),
    fs.Tumbling("day", zone="Europe/Berlin"),
    fs.Sliding(9, every=3),
    fs.Session(60),
    fs.Session(0.01),
]
#: A stream, and for a stamped run the function that returns the arrival of a row.
SOURCES = {
    "batch": (fs.Stream(time="at"), None),
    "log": (fs.Stream(time="text", arrival="received", max_delay=1), None),
    "padded text": (fs.Stream(time=lambda row: f" {row['text']}\n"), None),
    "buffer": (fs.Stream(time="at", max_delay=1), lambda row: Timestamp.from_datetime(row["received"], epoch=1)),
    "unit": (fs.Stream(time="text", unit="ns", max_delay=1), lambda row: Timestamp.from_datetime(row["received"])),
    "merged feeds": (fs.Stream(), itemgetter("at")),
}
MINUTES = fs.Stream(time="at").window(fs.Tumbling(60))


def in_order(*steps):
    return {"all": list(steps), "first": steps[0], "last": steps[-1], "same": list(steps)}


def rows(*counters, us=START_US):
    return [{"at": Timestamp(us, counter), "step": counter} for counter in counters]


@pytest.mark.parametrize("window", WINDOWS, ids=repr)
@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize(("seed", "options"), [(0, {}), (1, {"overflow": True}), (2, {"epoch": True})])
def test_each_pane_lists_causes_before_effects(source, window, seed, options):
    """Arrivals are 1 s apart, so many panes are late. The run is saved and restored in between."""
    stream, arrival = SOURCES[source]
    query = stream.window(window, by="request", lateness=3600).agg(**FOLDS)
    run, panes = query.start(stamped=bool(arrival)), []
    events = shuffled(history(seed, 12, **options), seed)
    for number, event in enumerate(events, 1):
        received = Timestamp(START_US + number * 1_000_000).to_datetime()
        row = {**event._asdict(), "text": str(event.at), "received": received}
        panes += run.feed([(arrival(row), row) if arrival else row])
        if number % 25 == 0:
            run = query.start(stamped=bool(arrival), state=run.save())
    panes += run.finish()
    assert run.report().counted == len(events)
    assert [pane.value for pane in panes] == [in_order(*sorted(pane.value["all"])) for pane in panes]


@EXAMPLES
@given(queries(), logs(), st.randoms())
def test_a_run_over_timestamps_equals_the_reference(query, log, random):
    """Records of one second differ in epoch, counter or node id, or not at all."""

    def stamp(second, *, tie=False):
        epoch, counter, node = (random.randrange(2) if tie else 0 for _ in range(3))
        return Timestamp((second + 1000) * 1_000_000, counter, node=node, epoch=epoch)

    records = [step for step in log if isinstance(step, dict)]
    records = [{**each, "at": stamp(each["at"], tie=True), "received": each["received"] + 1000} for each in records]
    stream = replace(query.windowed.stream, arrival=None)
    run = replace(query, windowed=replace(query.windowed, stream=stream)).start(stamped=True)
    found = run.feed((Timestamp(each["received"] * 1_000_000), each) for each in records) + run.finish()
    assert found == outcomes(Reference(query), records)
    sometimes(found, "a run has outcomes")


def test_a_record_that_waits_for_overdue_windows_keeps_its_timestamp():
    """The loop calls ``tick`` while the record waits."""
    later = START_US + 600_000_000
    run = fs.Stream(time="at", arrival="at").window(fs.Session(1), by="key").agg(**FOLDS).start()
    run.feed({**rows(0)[0], "key": key} for key in range(2500))
    effect, cause = ({**row, "key": "order"} for row in rows(2, 1, us=later))
    next(run.panes([effect], finish=False))
    run.tick(Timestamp(later))
    run.feed([cause])
    assert [pane.value for pane in run.finish()] == [in_order(1, 2)]


def test_timestamps_follow_their_aggregates_through_a_changed_query():
    """The aggregates are reordered, and one is added."""
    run = MINUTES.agg(n=fs.count(), **FOLDS).start()
    run.feed(rows(3, 1))
    changed = MINUTES.agg(new=fs.collect(itemgetter("step")), **dict(reversed(FOLDS.items())))
    for records in (rows(2), rows(5, us=START_US + 60_000_000), rows(4, us=START_US + 60_000_000)):
        run = changed.start(state=run.save())
        run.feed(records)
    expected = [{"new": None, **in_order(1, 2, 3)}, {"new": [4, 5], **in_order(4, 5)}]
    assert [pane.value for pane in run.finish()] == expected


def test_records_that_were_saved_without_timestamps_keep_their_places():
    """The later records are still ordered among themselves."""
    query = MINUTES.agg(**FOLDS)
    run = query.start()
    run.feed(rows(0))
    data = decode(run.save())
    del data["stamps"]
    assert b"Timestamp" not in pickle.dumps(data)
    (pane,) = query.start(state=encode(data)).panes(rows(2, 1))
    assert pane.value == in_order(0, 1, 2)


def test_other_times_keep_the_order_of_arrival():
    """This also holds beside timestamps of the same microsecond."""
    plain = [{"at": Timestamp(START_US).to_datetime(), "step": step} for step in "ba"]
    assert [pane.value for pane in MINUTES.agg(**FOLDS).run(plain)] == [in_order("b", "a")]
    for one, two in permutations(rows(1, 2)):
        assert [pane.value["all"] for pane in MINUTES.agg(**FOLDS).run([one, *plain, two])] == [[1, "b", "a", 2]]


def test_a_subclass_of_a_column_fold_still_gets_three_arguments():
    """It receives the records in order of arrival."""

    class Joined(ColumnFold):
        def adding(self, get):
            return lambda state, record, time: f"{state or ''}{get(record)}"

    assert [pane.value for pane in MINUTES.agg(it=Joined("step")).run(rows(2, 1))] == [{"it": "21"}]


def test_a_subclass_with_the_name_of_a_built_in_fold_is_saved_and_restored():
    """Its state contains no pairs, although its saved kind is ``last``."""

    class _Last(ColumnFold):
        def adding(self, get):
            return lambda state, record, time: get(record)

    query = MINUTES.agg(own=_Last("step"), last=fs.last("step"))
    run = query.start()
    run.feed(rows(2, 1))
    assert [pane.value for pane in query.start(state=run.save()).finish()] == [{"own": 1, "last": 2}]


@pytest.mark.parametrize(
    ("form", "remedy"), [(int, "calls Timestamp.from_int"), (Timestamp.to_hex, "returns a Timestamp")]
)
def test_an_encoded_timestamp_is_refused_without_suggesting_a_unit(form, remedy):
    """A unit would give each record a window of its own."""
    asides = []
    list(MINUTES.agg(**FOLDS).run([*rows(1), {"at": form(Timestamp(START_US, node=42))}], aside=asides.append))
    assert remedy in str(asides[0].error)
