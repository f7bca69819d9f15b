"""Each cause stays before its effect in merged feeds, merged logs and stored timestamps, although the clocks are skewed."""

from __future__ import annotations

import asyncio
import json
import sqlite3
from contextlib import closing
from operator import attrgetter

import pytest

from flocktime import Clock, Timestamp
from flocktime.cli.main import main
from flocktime.order import in_order, in_order_async
from flocktime.testing import ManualSource
from tests.causal_histories import SERVICES, START_US, history, shuffled

HISTORIES = {"ties": {}, "overflow": {"overflow": True}, "epoch": {"epoch": True}}


@pytest.fixture(params=HISTORIES)
def events(request, seed):
    return history(seed, **HISTORIES[request.param])


def is_causal(found, events) -> bool:
    """Whether each event was found once, and the steps of each request ascend. This compares no timestamps for order."""
    return sorted(found, key=attrgetter("request")) == sorted(events, key=attrgetter("request", "step"))


def feeds_of(events):
    return [[(event.at, event) for event in events if event.service == service] for service in SERVICES]


def test_the_histories_need_every_field() -> None:
    """Sorting must fail without the counter or the epoch. Otherwise the tests that use the histories would prove nothing."""

    def is_enough(key, **options):
        events = history(0, 12, **options)
        return is_causal(sorted(events, key=lambda event: key(event.at)), events)

    assert all(is_enough(int, **options) for options in HISTORIES.values())
    assert not is_enough(lambda at: (at.epoch, at.physical_us, at.node))
    assert not is_enough(lambda at: (at.physical_us, at.logical, at.node), epoch=True)
    assert not is_enough(lambda at: (at.physical_us, min(at.logical, 999), at.node), overflow=True)


@pytest.mark.parametrize("max_items", [6, 10_000])
@pytest.mark.parametrize("is_async", [False, True])
def test_merged_feeds_keep_causal_order(events, is_async, max_items) -> None:
    """No event is flagged, even if small shares keep pausing the feeds."""
    clock = Clock(source=ManualSource(START_US + 1_000_000))
    options = {"clock": clock, "max_wait": 600, "max_lead": 10, "max_items": max_items}

    async def read(feed):
        for pair in feed:
            yield pair

    async def collect():
        return [each async for each in in_order_async(*map(read, feeds_of(events)), **options)]

    merged = asyncio.run(collect()) if is_async else list(in_order(*feeds_of(events), **options))
    assert is_causal([each.event for each in merged], events)
    assert not any(each.late or each.ahead or each.missing for each in merged)


@pytest.mark.parametrize(
    "layout", ["{} INFO step".format, lambda at: json.dumps({"flocktime": str(at)})], ids=["text", "json"]
)
def test_merged_logs_keep_causal_order(events, layout, tmp_path, capsys) -> None:
    """``flocktime merge`` reads one file for each service."""
    for service, feed in zip(SERVICES, feeds_of(events), strict=True):
        (tmp_path / f"{service}.log").write_text("".join(f"{layout(at)}\n" for at, _ in feed))
    assert main(["merge", "--no-prefix", str(tmp_path)]) == 0
    by_line = {layout(event.at): event for event in events}
    assert is_causal([by_line[line] for line in capsys.readouterr().out.splitlines()], events)


def test_since_compares_only_the_physical_time(tmp_path, capsys) -> None:
    """As ``--help`` warns, a later record is omitted if a new epoch has set its time back."""
    cause, effect = Timestamp(START_US + 5_000_000), Timestamp(START_US, epoch=1)
    (tmp_path / "orders.log").write_text(f"{cause} cause\n{effect} effect\n")
    assert main(["merge", "--no-prefix", "--since", str(cause), str(tmp_path)]) == 0
    assert capsys.readouterr().out.splitlines() == [f"{cause} cause"]


@pytest.mark.parametrize("form", ["bytes", "str", "hex", "int"])
def test_stored_forms_keep_causal_order(events, form, seed) -> None:
    """The values are sorted in their stored form, and then read back."""
    write, read = getattr(Timestamp, f"to_{form}"), getattr(Timestamp, f"from_{form}")
    stored = sorted(write(event.at) for event in shuffled(events, seed))
    by_timestamp = {event.at: event for event in events}
    assert is_causal([by_timestamp[read(value)] for value in stored], events)


def test_uuids_keep_causal_order_within_an_epoch(seed) -> None:
    """A UUID contains the whole counter."""
    events = history(seed, overflow=True)
    assert is_causal(sorted(shuffled(events, seed), key=lambda event: event.at.to_uuid()), events)


@pytest.mark.parametrize("column", ["at", "readable"])
def test_a_database_keeps_causal_order(events, column, seed) -> None:
    """SQLite sorts both column types that the guide recommends."""
    rows = [(event.at, str(event.at), events.index(event)) for event in shuffled(events, seed)]
    with closing(sqlite3.connect(":memory:")) as database:
        database.execute("CREATE TABLE events (at blob, readable text, number integer)")
        database.executemany("INSERT INTO events VALUES (?, ?, ?)", rows)
        found = database.execute(f"SELECT number FROM events ORDER BY {column}").fetchall()
    assert is_causal([events[number] for (number,) in found], events)
