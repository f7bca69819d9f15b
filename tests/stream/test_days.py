"""Days, weeks and months of a time zone: every day has the records of its date, in Python and in databases."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from datetime import UTC, date, datetime, timedelta
from itertools import pairwise
from random import Random
from zoneinfo import ZoneInfo, available_timezones

import pytest

pytest.importorskip("duckdb")

import flocktime.stream as fs
from flocktime import Timestamp
from tests.stream.results import table
from tests.stream.stored import in_databases, results

#: Zones whose clocks have shown midnight twice or never, have skipped a day, or were set back shortly after midnight.
ZONES = {
    "America/Sao_Paulo": 2018,
    "Asia/Beirut": 2022,
    "Pacific/Apia": 2011,
    "Atlantic/Azores": 2025,
    "America/Nuuk": 2024,
    "America/St_Johns": 2010,
    "Europe/Berlin": 2026,
    "CET": 2026,  # which PostgreSQL takes for winter time
    "WET": 2026,
}
UNITS = {"s": 1, "ms": 1_000, "us": 1_000_000, "ns": 1_000_000_000}


def first_day(day: date, size: str) -> date:
    return {"day": day, "week": day - timedelta(days=day.weekday()), "month": day.replace(day=1)}[size]


def moments(zone: ZoneInfo, year: int, random: Random) -> Iterator[int]:
    """Seconds since 1970: some of the year, and those around each change of the offset."""
    hours = range(
        int(datetime(year, 1, 1, tzinfo=UTC).timestamp()), int(datetime(year + 1, 1, 2, tzinfo=UTC).timestamp()), 3600
    )
    offsets = ((hour, datetime.fromtimestamp(hour, zone).utcoffset()) for hour in hours)
    for (_, before), (hour, after) in pairwise(offsets):
        if before != after:
            yield from (hour + step * 3600 + rest for step in range(-25, 26) for rest in (-1, 0, 59, 60))
    yield from (random.choice(hours) for _ in range(50))


@pytest.mark.slow
@pytest.mark.parametrize("size", ["day", "week", "month"])
def test_a_day_has_the_records_of_its_date(size: str, seed: int, campaign: bool, postgres: str) -> None:
    """Each window counts the records whose local date is in it. DuckDB and PostgreSQL have the same windows and counts."""
    random, zones = Random(seed), dict(ZONES)
    if campaign:  # of other years, DuckDB may know newer rules than this host
        zones |= {name: random.randrange(1976, 2025) for name in sorted(available_timezones()) if "/" in name}
    for name, year in zones.items():
        zone = ZoneInfo(name)
        times = list(moments(zone, year, random))
        dates = Counter(first_day(datetime.fromtimestamp(time, zone).date(), size) for time in times)
        unit = random.choice([None, *UNITS])
        stored = [datetime.fromtimestamp(time, UTC) if unit is None else time * UNITS[unit] for time in times]
        query = fs.Stream(time="at", unit=unit).window(fs.Tumbling(size, zone=zone)).agg(n=fs.count())
        panes = list(query.run({"at": time} for time in stored))
        assert [pane.value["n"] for pane in panes] == [dates[day] for day in sorted(dates)], name
        assert all(one.end <= two.start for one, two in pairwise(panes)), name
        kind = "TIMESTAMPTZ" if unit is None else "BIGINT"
        for found in in_databases(query, {"at": kind}, [(at,) for at in stored], postgres):
            assert found == results(query, panes), (name, year, unit)


@pytest.mark.slow
@pytest.mark.parametrize("unit", [None, "ms"])
def test_late_records_have_the_same_days_in_databases(
    unit: str | None, seed: int, campaign: bool, postgres: str
) -> None:
    """With late, future and corrected records, the final counts are those of DuckDB and PostgreSQL."""
    stream = fs.Stream(time="at", arrival="received", unit=unit, max_delay=3600, max_lead=7200)
    reasons: Counter[str] = Counter()
    for number in range(200 if campaign else 5):
        random = Random(f"{seed} {number}")
        name, year = random.choice(list(ZONES.items()))
        window = fs.Tumbling(random.choice(["day", "week"]), zone=name)
        query = stream.window(window, lateness=random.choice([0, 40_000])).agg(n=fs.count())
        arrivals = sorted(moments(ZoneInfo(name), year, random))
        pairs = [(arrival - random.choice([0, 1800, 40_000, 90_000, -7200, -7201]), arrival) for arrival in arrivals]
        rows = [
            tuple(datetime.fromtimestamp(time, UTC) if unit is None else time * UNITS[unit] for time in pair)
            for pair in pairs
        ]
        run = query.start()
        found = table(run.feed([{"at": at, "received": received} for at, received in rows]) + run.finish())
        expected = {(start,): (value["n"],) for (_, _, start, _), value in found.items()}
        reasons.update({"late": run.report().late, "future": run.report().future})
        columns = dict.fromkeys(("at", "received"), "TIMESTAMPTZ" if unit is None else "BIGINT")
        for stored in in_databases(query, columns, rows, postgres):
            assert stored == expected, number
    assert reasons["late"] > 0 < reasons["future"]


def test_days_have_23_to_25_hours() -> None:
    """The end of a window is the start of the next one, in UTC, also if midnight is skipped or shown twice."""
    for name, day, hours in (
        ("Europe/Berlin", date(2026, 3, 29), 23),
        ("Europe/Berlin", date(2026, 10, 25), 25),
        ("America/Sao_Paulo", date(2018, 11, 4), 23),
        ("Atlantic/Azores", date(2025, 10, 26), 25),
        ("Pacific/Apia", date(2011, 12, 29), 24),
        ("Pacific/Apia", date(2011, 12, 31), 24),
    ):
        zone = ZoneInfo(name)
        noon = datetime(day.year, day.month, day.day, 12, tzinfo=zone)
        (pane,) = fs.Stream(time="at").window(fs.Tumbling("day", zone=name)).agg(n=fs.count()).run([{"at": noon}])
        assert pane.end - pane.start == timedelta(hours=hours)
        assert pane.start.astimezone(zone).date() == day
        assert (pane.start - timedelta(seconds=1)).astimezone(zone).date() < day


def test_days_of_two_epochs_are_apart() -> None:
    """If a date comes twice because an epoch has ended, its records are counted apart."""
    run = fs.Stream().window(fs.Tumbling("day", zone="Asia/Tokyo")).agg(n=fs.count()).start(stamped=True)
    noon = int(datetime(2026, 1, 1, 12, tzinfo=UTC).timestamp()) * 1_000_000
    hours = [(Timestamp(noon + hour * 3_600_000_000, epoch=epoch), hour) for epoch in (0, 1) for hour in range(5)]
    found = [outcome for outcome in run.feed(hours) + run.finish() if isinstance(outcome, fs.Pane)]
    assert [(pane.epoch, pane.start.day, pane.start.hour, pane.value["n"]) for pane in found] == [
        (0, 31, 15, 3),
        (0, 1, 15, 2),
        (1, 31, 15, 3),
        (1, 1, 15, 2),
    ]


@pytest.mark.parametrize("at", ["2026-03-29 00:30", date(2026, 3, 29), datetime(2026, 3, 29, 0, 30)])
def test_a_time_without_a_zone_is_refused(at: object) -> None:
    """The zone of the window is not taken for the zone of the record."""
    window = fs.Tumbling("day", zone="Europe/Berlin")
    with pytest.raises(ValueError, match="has no time zone: add the zone"):
        fs.Stream(time="at").window(window).agg(n=fs.count()).start().feed([{"at": at}])


def test_zones_and_columns_as_people_write_them() -> None:
    """``datetime.UTC`` is a zone. The errors for a city and for a list of columns show the right form."""
    assert fs.Tumbling("day", zone=UTC) == fs.Tumbling("day", zone="UTC")
    with pytest.raises(ValueError, match="use a name such as 'Europe/Berlin'$"):
        fs.Tumbling("day", zone="Berlin")
    with pytest.raises(TypeError, match="For several columns, use lambda"):
        fs.distinct(["shop", "day"])  # type: ignore[arg-type]
