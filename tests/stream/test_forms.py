"""Values and times in the forms that people have them: the same data give the same results."""

# pytest: slow

from __future__ import annotations

import json
import logging
import math
from collections import namedtuple
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from decimal import Decimal, localcontext
from fractions import Fraction
from itertools import product
from random import Random
from typing import Any

import numpy as np
import pandas as pd
import pytest

import flocktime.stream as fs
from tests.stream import reference
from tests.stream.forms import Records, as_arrow, as_csv
from tests.stream.stored import in_databases, results

FOLDS = {name: reference.FOLDS[name] for name in ("n", "total", "mean", "least", "most")}
WINDOWS = [fs.Tumbling(10), fs.Tumbling(10, offset=0.5), fs.Sliding(10, every=5), fs.Session(2.5)]


def as_iso_text(records: Records) -> Any:
    """The times only. Their stream has no ``unit``."""
    return [each | {name: time and f" {time.isoformat()} " for name, time in moments(each).items()} for each in records]


def as_decimals(records: Records) -> Any:
    return [
        {name: Decimal(repr(value)) if isinstance(value, float | int) else value for name, value in each.items()}
        for each in records
    ]


def moments(record: dict[str, Any]) -> dict[str, datetime | None]:
    """The times of a record as ``datetime``."""
    times = {name: record[name] for name in ("at", "received")}
    start = datetime(1970, 1, 1, tzinfo=UTC)
    return {name: None if time is None else start + timedelta(seconds=time) for name, time in times.items()}


FORMS: dict[str, Callable[[Records], Any]] = {
    "ISO text": as_iso_text,
    "ISO text of pandas": lambda records: pd.DataFrame(as_iso_text(records)).to_dict("records"),
    "csv": as_csv,
    "pandas": lambda records: pd.DataFrame(records).to_dict("records"),
    "rows of pandas": lambda records: (row for _, row in pd.DataFrame(records).iterrows()),
    "numpy": lambda records: pd.DataFrame(records).to_records(index=False),
    "decimal": as_decimals,
    "arrow": as_arrow,
    "ISO times of arrow": lambda records: as_arrow([each | moments(each) for each in records]),
    "csv in arrow": lambda records: as_arrow(list(as_csv(records))),
    "ISO text in arrow": lambda records: as_arrow(as_iso_text(records)),
    "decimal in arrow": lambda records: as_arrow(
        [{name: None if value != value else value for name, value in each.items()} for each in as_decimals(records)]
    ),
    "mixed": lambda records: [*records[:9], *as_csv(records[9:20]), *as_decimals(records[20:])],
}


def some_records(random: Random) -> Records:
    """Before and after 1970, with missing values and times, and some late."""
    records, clock = [], random.choice([-60, 1_772_366_400])
    for _ in range(40):
        clock += random.choice([0, 0.25, 1, 3, 9])
        value = random.choice([None, math.nan, random.randrange(-9, 9), random.randrange(-9, 9) / 4])
        at = clock - random.choice([0, 0.5, 2, 12])
        records.append({"at": at, "received": clock, "key": random.choice("ab"), "value": value})
        records[-1] |= random.choice([{}] * 8 + [{"at": None}, {"received": None}])
    return records


@pytest.mark.parametrize("window", WINDOWS, ids=repr)
@pytest.mark.parametrize("form", FORMS)
def test_all_forms_give_the_same_results(form: str, window: Any, campaign: bool) -> None:
    """Text, NaN, NumPy's numbers and ``Decimal`` give the panes and asides of Python's numbers, with ``None`` if missing."""
    for seed in range(500 if campaign else 10):
        records = some_records(Random(seed))
        for arrivals in ({}, {"arrival": "received", "max_delay": 2}):
            found = []
            for source, unit in ((records, "s"), (FORMS[form](records), None if "ISO" in form else "s")):
                query = fs.Stream(time="at", unit=unit, **arrivals).window(window, by="key").agg(**FOLDS)
                asides: list[fs.Aside] = []
                panes = [(pane.key, in_seconds(pane), pane.value) for pane in query.run(source, aside=asides.append)]
                found.append((panes, [(aside.reason, aside.position, len(aside.windows)) for aside in asides]))
            assert found[0] == found[1], seed


def in_seconds(pane: fs.Pane) -> tuple[float, ...]:
    """The start and end of a window, also if they are shown as ``datetime``."""
    return tuple(time.timestamp() if isinstance(time, datetime) else time for time in (pane.start, pane.end))


@pytest.mark.parametrize("kind", ["DOUBLE PRECISION", "NUMERIC(20, 4)", "TIMESTAMPTZ"])
@pytest.mark.parametrize(
    "window", [fs.Tumbling(10), fs.Sliding(10, every=5), fs.Tumbling("day", zone="Asia/Tokyo")], ids=repr
)
def test_databases_have_the_same_results(kind: str, window: Any, postgres: str, campaign: bool) -> None:
    """DuckDB and PostgreSQL have the final values of a run over the same records, also if values are missing or NaN."""
    unit, number = (None, "DOUBLE PRECISION") if kind == "TIMESTAMPTZ" else ("s", kind)
    columns = {"at": kind, "received": kind, "key": "VARCHAR", "value": number}
    for seed in range(500 if campaign else 3):
        records = some_records(Random(seed))
        for each in records:
            if unit is None:
                each |= moments(each)
            if number != "DOUBLE PRECISION" and each["value"] != each["value"]:
                each["value"] = None  # DuckDB has no such Decimal
        for arrivals in ({}, {"arrival": "received", "max_delay": 2}):
            query = fs.Stream(time="at", unit=unit, **arrivals).window(window, by="key").agg(**FOLDS)
            expected = results(query, list(query.run(records, aside=lambda _: None)))
            rows = [[float(each) if isinstance(each, int) else each for each in record.values()] for record in records]
            for found in in_databases(query, columns, rows, postgres):
                assert found == expected, seed


@pytest.mark.parametrize("wrong", ["-", b"5", [], {}, "1_000", "5 bar", "1e999999999"], ids=repr)
@pytest.mark.parametrize("place", [0, 2])
def test_only_the_wrong_value_is_missing(wrong: Any, place: int) -> None:
    """A value that is no number changes no result. It goes to aside, unless it could begin a column of its own kind."""
    values: list[Any] = [5, 7, 9]
    values.insert(place, wrong)
    for name in ("total", "mean", "least", "most"):
        query = fs.Stream(time="at", unit="s").window(fs.Tumbling(60)).agg(it=FOLDS[name])
        asides: list[fs.Aside] = []
        (pane,) = query.run([{"at": at, "value": value} for at, value in enumerate(values)], aside=asides.append)
        assert pane.value == {"it": {"total": 21, "mean": 7, "least": 5, "most": 9}[name]}
        begins = {"total": [[]], "mean": []}.get(name, [b"5", [], "1_000", "5 bar", "1e999999999"])
        if place == 0 and wrong in begins:
            assert asides == []
            continue
        assert [aside.record["value"] for aside in asides] == [wrong]
        assert "must be a number" in str(asides[0].error)


@pytest.mark.parametrize("form", [Decimal, np.int64, np.float64, str])
def test_later_records_may_have_another_form(form: Callable[[int], Any]) -> None:
    """Saved records of a JSON file come first, and then live ones of a database, also with times before 1970."""
    times = [500, -5, None, 700, -7]
    for window in (fs.Tumbling(60), fs.Session(60)):
        for arrivals in ({}, {"arrival": "received", "max_delay": 1_000}):
            query = fs.Stream(time="at", unit="s", **arrivals).window(window).agg(n=fs.count())
            one, two = (
                list(query.run([{"at": at, "received": at} for at in column], aside=lambda _: None))
                for column in (times, [500, *(at and form(at) for at in times[1:])])
            )
            assert [(pane.start, pane.value["n"]) for pane in one] == [(pane.start, pane.value["n"]) for pane in two]


@pytest.mark.parametrize("missing", [None, "", math.nan, pd.NaT, pd.NA, "n/a"], ids=repr)
@pytest.mark.parametrize("form", [int, str])
def test_the_arrival_of_a_record_without_time_counts(missing: Any, form: Callable[[int], Any]) -> None:
    """It is bad, also if it is the first one, and the log clock reaches its arrival, whatever form the times have."""
    stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=2)
    run = stream.window(fs.Tumbling(10)).agg(n=fs.count()).start()
    rows = [(missing, 1), (1, 2), (2, 3), (missing, 12), (3, 4)]
    found = run.feed({"at": form(at) if type(at) is int else at, "received": form(received)} for at, received in rows)
    assert [each.reason if isinstance(each, fs.Aside) else each.value["n"] for each in found] == [
        "bad",
        2,
        "bad",
        "late",
    ]


def test_missing_keys_are_one_group() -> None:
    """NaN, ``NaT``, ``NA`` and ``None`` are the key ``None``, as in SQL."""
    keys = [math.nan, float("nan"), None, pd.NA, pd.NaT, np.float64("nan"), Decimal("nan")]
    for window in (fs.Tumbling(60), fs.Session(60), fs.Sliding(60, every=60)):
        query = fs.Stream(time="at", unit="s").window(window, by="key").agg(n=fs.count())
        (pane,) = query.run([{"at": at, "key": key} for at, key in enumerate(keys)])
        assert (pane.key, pane.value) == (None, {"n": len(keys)})


@pytest.mark.parametrize("kind", ["int8", "uint8", "int16", "float32"])
def test_small_numbers_do_not_overflow(kind: str) -> None:
    """Sums, and functions of ``apply``, get numbers of Python."""
    rows = pd.DataFrame({"at": range(9), "value": [100] * 9}).astype({"value": kind}).to_records(index=False)
    folds = {"total": fs.sum("value"), "mean": fs.mean("value"), "own": fs.apply(sum, "value")}
    (pane,) = fs.Stream(time="at", unit="s").window(fs.Tumbling(60)).agg(**folds).run(rows)
    assert pane.value == {"total": 900, "mean": 100, "own": 900}


@pytest.mark.parametrize(
    ("unit", "at", "start"),
    [
        ("ns", 89_999_999_999, 30_000_000_000),
        ("ns", 90_000_000_000, 90_000_000_000),
        ("s", 89.99999999, 30),
        ("s", Decimal("89.99999999999999999999"), 30),
        ("s", "-30.00000001", -90),
        ("s", Decimal(-30), -30),
        ("ns", Fraction(1_772_366_430_100_000_000), 1_772_366_430_000_000_000),
    ],
)
def test_times_round_down(unit: str, at: Any, start: int) -> None:
    """A record is never in a window that begins after it."""
    query = fs.Stream(time="at", unit=unit).window(fs.Tumbling(60, offset=30)).agg(n=fs.count())
    assert [pane.start for pane in query.run([{"at": at}])] == [start]


@pytest.mark.parametrize("form", [float, str, Decimal])
def test_a_number_is_the_decimal_one_that_it_shows(form: Callable[[str], Any]) -> None:
    """Times with microseconds lead to the same windows as numbers, text and ``datetime``."""
    window = fs.Tumbling(0.000001)
    for microsecond in range(0, 1_000_000, 9_973):
        moment = datetime(2026, 3, 1, 12, 0, 5, microsecond, UTC)
        (one,) = fs.Stream(time="at").window(window).agg(n=fs.count()).run([{"at": moment}])
        (two,) = (
            fs.Stream(time="at", unit="s")
            .window(window)
            .agg(n=fs.count())
            .run([{"at": form(repr(moment.timestamp()))}])
        )
        assert round(two.start * 1_000_000) == round(one.start.timestamp() * 1_000_000)


@pytest.mark.parametrize("form", [str, Decimal])
def test_fractions_at_a_limit_are_those_of_numbers(form: Callable[[str], Any]) -> None:
    """A record that arrives when its window closes is late, and records a gap apart are two sessions, in each form."""
    for tenth in range(1, 10):
        delay, start = tenth / 10, 1_767_225_600
        stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=delay)
        late, apart = [(start - 1, start - 1), (start - 0.1, start + delay)], [(delay, delay), (1 + delay, 1 + delay)]
        for window, rows in ((fs.Tumbling(60), late), (fs.Session(1), apart)):
            for kind in (float, lambda time: form(repr(time))):
                run = stream.window(window).agg(n=fs.count()).start()
                found = run.feed({"at": kind(at), "received": kind(received)} for at, received in rows) + run.finish()
                assert [type(each) for each in found] == [fs.Pane, fs.Aside if rows is late else fs.Pane]


def test_limits_are_exact() -> None:
    """A record that arrives exactly when its window expires is late, and one that arrives before is not, also before 0."""
    for window, size in ((fs.Tumbling(1), 10), (fs.Sliding(2, every=1), 20), (fs.Session(1), 10)):
        for delay, lateness, at in product((1, 2, 3, 8), (0, 1, 6), range(-30, 30)):
            stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=delay / 10)
            query = stream.window(window, lateness=lateness / 10).agg(n=fs.count())
            end = (at if isinstance(window, fs.Session) else at // 10 * 10) + size + delay + lateness
            for received in (end - 1, end):
                run = query.start()
                run.feed([{"at": at / 10, "received": received / 10}])
                assert run.report().late == (received == end), (window, delay, lateness, at)


def test_windows_begin_at_the_decimal_number() -> None:
    """A start of -0.2 s is shown so, not as -0.19999999999999996."""
    query = fs.Stream(time="at", unit="s").window(fs.Tumbling(0.1)).agg(n=fs.count())
    assert [pane.start for pane in query.run({"at": tenth / 10} for tenth in range(-99, 99))] == [
        tenth / 10 for tenth in range(-99, 99)
    ]


@pytest.mark.parametrize("start", [0, 1_772_366_400])
@pytest.mark.parametrize("unit", [None, "s", "ms"])
def test_a_lead_of_exactly_max_lead_is_accepted(unit: str | None, start: int) -> None:
    """In each form of times, also if the difference of two numbers is a little more."""
    stream = fs.Stream(time="at", arrival="received", unit=unit, max_delay=1, max_lead=0.1)
    run = stream.window(fs.Tumbling(1)).agg(n=fs.count()).start()
    for tenth in range(200):
        record = {"received": start + tenth / 10, "at": start + (tenth + 1) / 10}
        if unit is None:
            record = {name: datetime.fromtimestamp(time, UTC) for name, time in record.items()}  # type: ignore[misc]
        run.feed([record if unit != "ms" else {name: time * 1_000 for name, time in record.items()}])
    assert (run.report().future, run.report().lead) == (0, 0.1)


def test_an_arrival_in_another_unit_is_logged(caplog: pytest.LogCaptureFixture) -> None:
    """If devices send seconds and the log adds milliseconds, every record is late, and the warning names the cause.

    The first good record leads to it, wherever it is.
    """
    stream = fs.Stream(time="at", arrival="log", unit="s", max_delay=30)
    records = [{"at": at, "log": 1_772_366_400_250} for at in ("", "n/a", 1_772_366_400)]
    with caplog.at_level(logging.WARNING, "flocktime.stream"):
        run = stream.window(fs.Tumbling(60)).agg(n=fs.count()).start()
        assert [outcome.reason for outcome in run.feed(records)] == ["bad", "bad", "late"]
    assert caplog.messages[0].startswith(
        "arrival 1772366400250 is not from 2001 to 2286 with unit='s': is the unit 'ms'?"
    )


def test_the_first_good_time_shows_the_unit(caplog: pytest.LogCaptureFixture) -> None:
    """A missing time before it, which pandas marks as NaN, does not hide that the unit is wrong."""
    query = fs.Stream(time="at", unit="s").window(fs.Tumbling(60)).agg(n=fs.count())
    with caplog.at_level(logging.WARNING, "flocktime.stream"):
        query.start().feed([{"at": math.nan}, {"at": 1_772_366_400_250.0}])
    assert [message.partition(":")[0] for message in caplog.messages] == [
        "time 1772366400250 is not from 2001 to 2286 with unit='s'"
    ]


def test_masked_values_are_missing() -> None:
    """NumPy masks what netCDF and FITS files mark as missing. As a number it would be 0."""
    values = np.ma.masked_values([20.0, -999.0, 22.0], -999.0)
    folds = {"mean": fs.mean("value"), "least": fs.min("value"), "last": fs.last("value")}
    records = [{"at": at, "value": value} for at, value in zip((0, 2, 1), values, strict=True)]
    (pane,) = fs.Stream(time="at", unit="s").window(fs.Tumbling(60)).agg(**folds).run(records)
    assert pane.value == {"mean": 21, "least": 20, "last": None}


def test_the_sum_of_booleans_is_their_number() -> None:
    """In each window, also in one with a single record, so that a database takes it as an integer."""
    query = fs.Stream(time="at", unit="s").window(fs.Tumbling(10)).agg(failed=fs.sum("failed"))
    records = [{"at": at, "failed": failed} for at, failed in enumerate([True] + [False] * 14 + [True] * 10)]
    assert [repr(pane.value["failed"]) for pane in query.run(records)] == ["1", "5", "5"]


@pytest.mark.parametrize("kind", ["datetime64[ns]", "datetime64[us]"])
def test_times_and_durations_of_numpy_are_those_of_pandas(kind: str) -> None:
    """As keys and values, rows of ``to_records`` lead to the results of ``to_dict``, also if they have nanoseconds."""
    frame = pd.DataFrame({"at": range(4), "day": pd.to_datetime(["2026-01-01", "2026-01-02", None, None]).astype(kind)})
    frame["age"] = pd.Timestamp("2026-02-01") - frame["day"]
    folds = {"latest": fs.max("day"), "all": fs.collect("day"), "ages": fs.sum("age"), "mean": fs.mean("age")}
    for by in ("day", lambda row: (row["day"], "a"), None):
        query = fs.Stream(time="at", unit="s").window(fs.Tumbling(60), by=by).agg(**folds)
        one, two = (list(query.run(rows)) for rows in (frame.to_dict("records"), frame.to_records(index=False)))
        assert one == two
        assert len(one) == (1 if by is None else 3)


def test_a_key_is_one_of_python() -> None:
    """Keys of NumPy can be written as JSON, also those of several columns, in which NaN is ``None``."""
    pair = namedtuple("pair", "site pump")
    rows = pd.DataFrame({"at": range(4), "site": [1, 1, 2, 2], "pump": [3, 3, math.nan, math.nan]}).to_records()
    for window in (fs.Tumbling(60), fs.Session(60), fs.Sliding(60, every=60)):
        stream = fs.Stream(time="at", unit="s")
        for key in (lambda row: (row["site"], row["pump"]), lambda row: pair(row["site"], row["pump"])):
            panes = list(stream.window(window, by=key).agg(n=fs.count()).run(rows))
            assert json.dumps([(pane.key, pane.value["n"]) for pane in panes]) == "[[[1, 3.0], 2], [[2, null], 2]]"
        assert [pane.key.site for pane in panes] == [1, 2]
        assert (
            json.dumps([pane.key for pane in stream.window(window, by="site").agg(n=fs.count()).run(rows)]) == "[1, 2]"
        )


def test_results_may_have_names_of_numpy() -> None:
    """``agg(**{name: mean(name) for name in names})`` works with an array of names."""
    for names in (["at"], ["at", "it's {value}"]):
        query = fs.Stream(time="at", unit="s").window(fs.Tumbling(60))
        (pane,) = query.agg(**{name: fs.mean(name) for name in np.array(names)}).run([dict.fromkeys(names, 5)])
        assert pane.value == dict.fromkeys(names, 5)


def test_sums_of_decimals_are_exact() -> None:
    """As in a database, amounts with 18 decimal places do not lose their last ones."""
    amounts = [Decimal("12345678901.123456789012345678"), Decimal("0.000000000000000001")] * 2
    query = fs.Stream(time="at", unit="s").window(fs.Tumbling(60)).agg(total=fs.sum("value"), mean=fs.mean("value"))
    (pane,) = query.run([{"at": 0, "value": amount} for amount in amounts])
    assert str(pane.value["total"]) == "24691357802.246913578024691358"
    assert pane.value["mean"] == float(pane.value["total"]) / 4


@pytest.mark.parametrize("lateness", [0, 60])
def test_arrays_without_dimensions_are_keys(lateness: int) -> None:
    """They have no hash, but count as their number, and a masked one as ``None``: in open windows and in closed ones."""
    stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=0)
    query = stream.window(fs.Tumbling(10), by="key", lateness=lateness).agg(n=fs.count())
    one, two = (
        list(query.run({"at": 1, "received": received, "key": key} for received in (1, 2, 11) for key in keys))
        for keys in ([7, None, (7, "a")], [np.array(7), np.ma.masked, (np.array(7), "a")])
    )
    assert one == two


def test_empty_text_is_a_key() -> None:
    """As in SQL, it differs from a missing one. A function makes the empty cells of a CSV file ``None``."""
    records = [{"at": 1, "key": ""}, {"at": 1, "key": None}]
    for by, keys in (("key", ["", None]), (lambda row: row["key"] or None, [None])):
        query = fs.Stream(time="at", unit="s").window(fs.Tumbling(10), by=by).agg(n=fs.count())
        assert [pane.key for pane in query.run(records)] == keys


@pytest.mark.parametrize(
    "window", [fs.Tumbling(60), fs.Tumbling(60, offset=30), fs.Tumbling("day", zone="UTC")], ids=repr
)
def test_each_nanosecond_counts(window: Any) -> None:
    """With all windows, it decides which record is the last one, and whether one is too far ahead."""
    stream = fs.Stream(time="at", arrival="received", unit="ns", max_delay=0, max_lead=1)
    run = stream.window(window).agg(last=fs.last("at")).start()
    aside, pane = run.feed({"at": at, "received": 0} for at in (5, 4, 1_000_000_001)) + run.finish()
    assert (aside.reason, pane.value) == ("future", {"last": 5})  # type: ignore[union-attr]


def test_times_do_not_depend_on_the_precision_of_decimals() -> None:
    """A program may have set it to a few digits for its own calculations."""
    query = fs.Stream(time="at", unit="s").window(fs.Tumbling(60, offset=30)).agg(n=fs.count())
    with localcontext(prec=6):
        assert [pane.start for pane in query.run([{"at": "1772366400.5"}])] == [1_772_366_370]


@pytest.mark.parametrize("form", [np.int64, np.uint32, Decimal, str])
def test_later_arrivals_alone_may_have_another_form(form: Callable[[int], Any]) -> None:
    """They lead to the same outcomes, also if the first record has no time and the next one arrives before it."""
    stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=2)
    run = stream.window(fs.Session(2), lateness=5).agg(n=fs.count()).start()
    rows = [(None, 20), (1, 2), (20, 20), (15, form(22)), (30, form(30))]
    found = run.feed({"at": at, "received": received} for at, received in rows) + run.finish()
    assert [each.reason if isinstance(each, fs.Aside) else each.start for each in found] == ["bad", "late", 15, 20, 30]
