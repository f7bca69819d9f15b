"""Local times when summer time ends or begins, and calendar windows whose zone gets new rules."""

import shutil
import zoneinfo
from datetime import UTC, datetime, timedelta
from itertools import permutations
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

import flocktime.stream as fs
from flocktime.stream.folds import _holistic

BERLIN = ZoneInfo("Europe/Berlin")
#: In Berlin, these are 02:20 and 02:50 in summer time, and 02:05 and 02:20 in winter time.
INSTANTS = [datetime(2026, 10, 25, tzinfo=UTC) + timedelta(minutes=minutes) for minutes in (20, 50, 65, 80)]
STREAM = fs.Stream(time="at", unit="s")


def with_zoneinfo(instant):
    return instant.astimezone(BERLIN)


def with_dateutil(instant):
    from dateutil import tz

    return instant.astimezone(tz.gettz("Europe/Berlin"))


def with_pandas(instant):
    import pandas

    return pandas.Timestamp(instant).tz_convert("Europe/Berlin")


def with_arrow(instant):
    import pyarrow

    return pyarrow.scalar(instant, pyarrow.timestamp("us", "Europe/Berlin"))


@pytest.mark.parametrize(
    "local",
    [with_zoneinfo, *(pytest.param(each, marks=pytest.mark.slow) for each in (with_dateutil, with_pandas, with_arrow))],
)
@pytest.mark.parametrize("text", [False, True])
@pytest.mark.parametrize("window", [fs.Tumbling(60), fs.Sliding(60, 1), fs.Session(60)], ids=repr)
def test_aggregates_compare_instants(local, text, window):
    """The results are the original values, in any order of the records, also if parts of a window are merged."""
    folds = {fold.__name__: fold("due", text=text) for fold in (fs.min, fs.max, fs.distinct)}
    query = STREAM.window(window).agg(n=fs.count(), **folds)
    for order in permutations(INSTANTS):
        panes = query.run([{"at": at, "due": local(instant)} for at, instant in enumerate(order)])
        found = next(pane.value for pane in panes if pane.value["n"] == 4)
        assert (found["min"].isoformat(), found["max"].isoformat(), found["distinct"]) == (
            "2026-10-25T02:20:00+02:00",
            "2026-10-25T02:20:00+01:00",
            4,
        )


def test_a_needless_fold_changes_nothing():
    """Some libraries set ``fold`` on every time. Times without a zone have no instant, so they are compared as they are."""
    query = STREAM.window(fs.Tumbling(60)).agg(high=fs.max("due"), times=fs.distinct("due"))
    for zone in BERLIN, None:
        noon, later = datetime(2026, 7, 1, 12, tzinfo=zone), datetime(2026, 12, 1, 12, tzinfo=zone)
        [pane] = query.run(
            [{"at": 0, "due": due} for due in (noon, later.replace(fold=1), noon.replace(fold=1), later)]
        )
        assert pane.value == {"high": later, "times": 2}


def test_distinct_counts_the_ends_of_time():
    """Such placeholders cannot be converted to UTC."""
    ends = (
        datetime.min.replace(tzinfo=BERLIN, fold=1),
        datetime.max.replace(tzinfo=ZoneInfo("America/New_York"), fold=1),
    )
    query = STREAM.window(fs.Tumbling(60)).agg(times=fs.distinct("due"))
    assert [pane.value for pane in query.run([{"at": 0, "due": due} for due in ends])] == [{"times": 2}]


@pytest.mark.slow
def test_distinct_equates_a_datetime_and_a_timestamp_of_pandas():
    """Both denote the same instant of the second occurrence."""
    query = STREAM.window(fs.Tumbling(60)).agg(times=fs.distinct("due"))
    records = [{"at": 0, "due": local(INSTANTS[3])} for local in (with_zoneinfo, with_pandas)]
    assert [pane.value for pane in query.run(records)] == [{"times": 1}]


@pytest.mark.parametrize("saved", [INSTANTS[:2], INSTANTS[2:]], ids=["first occurrence", "second occurrence"])
def test_distinct_continues_a_state_with_unconverted_times(saved, monkeypatch):
    """Version 0.12.0 saved each time in its own zone. No time counts twice after the upgrade."""
    query = STREAM.window(fs.Tumbling(60)).agg(times=fs.distinct("due"))
    with monkeypatch.context() as patch:
        patch.setattr(_holistic, "_unambiguous", lambda time: time)
        run = query.start()
        run.feed([{"at": 0, "due": with_zoneinfo(instant)} for instant in saved])
        state = run.save()
    run = query.start(state=state)
    run.feed([{"at": 1, "due": with_zoneinfo(instant)} for instant in INSTANTS])
    assert [pane.value for pane in run.finish()] == [{"times": 4}]


def test_replace_accepts_the_repeated_hour_only_forwards():
    """Both bounds are 02:20 in Berlin. The error shows their offsets."""
    start, end = with_zoneinfo(INSTANTS[0]), with_zoneinfo(INSTANTS[3])
    panes = list(fs.Stream(time="at").window(fs.Tumbling(600)).agg(n=fs.count()).run([{"at": INSTANTS[2]}]))
    with fs.Table(":memory:", "results") as table:
        table.replace(panes, between=(start, end))
        with pytest.raises(
            ValueError, match=r"later end, got 2026-10-25T02:20:00\+01:00 and 2026-10-25T02:50:00\+02:00"
        ):
            table.replace([], between=(end, with_zoneinfo(INSTANTS[1])))


def test_replace_accepts_the_skipped_hour():
    """An hourly job adds hours to local midnight. From 02:00 to 03:00 is an empty period when summer time begins."""
    two, three = (datetime(2026, 3, 29, hour, tzinfo=BERLIN) for hour in (2, 3))
    with fs.Table(":memory:", "results") as table:
        for start in two, two.replace(minute=45):
            table.replace([], between=(start, three))
        for period in (three, two), (three, three):
            with pytest.raises(ValueError, match="later end"):
                table.replace([], between=period)


@pytest.fixture
def set_rules(tmp_path):
    """Return a function that gives the zone ``City`` the rules of a real zone, as an update of the zone database would."""
    paths = zoneinfo.TZPATH

    def set_rules(real_zone):
        shutil.copy(next(file for path in paths if (file := Path(path, real_zone)).exists()), tmp_path / "City")
        ZoneInfo.clear_cache(only_keys=["City"])

    if not any(Path(path, "America/Regina").exists() for path in paths):
        pytest.skip("the system has no time zone database")
    zoneinfo.reset_tzpath([str(tmp_path), *paths])
    yield set_rules
    zoneinfo.reset_tzpath(paths)


@pytest.mark.parametrize("lateness", [0, 7200])
@pytest.mark.parametrize(("before", "after", "hour"), [("Chicago", "Regina", 6), ("Regina", "Chicago", 5)])
def test_a_restored_month_closes_by_the_new_rules(set_rules, before, after, hour, lateness):
    """Regina has no summer time, so its March ends an hour later. The window closes at its new end, and is freed."""

    def months():
        stream = fs.Stream(time="at", arrival="at", max_delay=2)
        return stream.window(fs.Tumbling("month", zone="City"), lateness=lateness).agg(n=fs.count())

    set_rules(f"America/{before}")
    run = months().start()
    run.feed([{"at": datetime(2026, 3, 2, tzinfo=UTC)}])
    state = run.save()
    set_rules(f"America/{after}")
    run = months().start(state=state)
    end = datetime(2026, 4, 1, hour, tzinfo=UTC)
    assert run.feed([{"at": end - timedelta(seconds=1)}]) == []
    assert [(pane.end, pane.value) for pane in run.tick(end + timedelta(seconds=3))] == [(end, {"n": 2})]
    assert run.tick(end + timedelta(seconds=lateness + 3)) == []
    assert run.report().open == 0
