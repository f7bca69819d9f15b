"""A time without a zone is UTC. If the evidence suggests another zone, and the zone matters, merge asks for it."""

from __future__ import annotations

import io
import os
import time
from datetime import datetime
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from tests.logs.samples import order, refusal

TEN = 1_783_936_800  # 2026-07-13 10:00:00 UTC
PLAIN, OFFSET, NAMED = "%Y-%m-%d %H:%M:%S,000", "%Y-%m-%dT%H:%M:%S%z", "%Y-%m-%d %H:%M:%S %Z"
NEW_YORK, BERLIN = "America/New_York", "Europe/Berlin"
HOUR, DAY = 3600, 86_400


@pytest.fixture
def machine():
    """Sets the zone of this process."""
    if not hasattr(time, "tzset"):
        pytest.skip("the zone of a process cannot be changed")
    with pytest.MonkeyPatch.context() as patch:

        def set_zone(zone):
            patch.setenv("TZ", {NEW_YORK: "EDT4", "UTC": "UTC0"}[zone])
            time.tzset()

        yield set_zone
    time.tzset()


def write(name, numbers, zone, form, *, copied_s=0, end=TEN):
    """Write a log whose record 5 would be at ``end``, and that was last modified ``copied_s`` later."""
    times = {each: datetime.fromtimestamp(end - 10 * (5 - each), ZoneInfo(zone)) for each in numbers}
    Path(name).write_text("".join(f"{moment:{form}} INFO #{each}\n" for each, moment in times.items()))
    os.utime(name, (end + copied_s, end + copied_s))
    return name


@pytest.mark.parametrize(
    ("zone", "other", "reader", "copied_s", "reason"),
    [
        (NEW_YORK, "UTC", NEW_YORK, 0, "this machine's zone, EDT"),
        ("Asia/Kolkata", "UTC", "UTC", HOUR // 3, "later than the file's modification time"),
        (BERLIN, BERLIN, "UTC", 3 * DAY, "other records state a zone that is not UTC"),
    ],
)
def test_local_times_beside_stated_zones(merge, machine, zone, other, reader, copied_s, reason):
    """The order would be hours off. The advice of the error puts it right."""
    machine(reader)
    logs = write("app", (0, 2, 4), zone, PLAIN, copied_s=copied_s), write("db", (1, 3, 5), other, OFFSET)
    assert reason in refusal(merge(*logs))
    assert order(merge(*logs, "--timezone", zone)) == order(merge(*logs, "--timezone", f"app={zone}")) == [*range(6)]


def test_local_times_in_a_pipe(merge, machine, monkeypatch):
    """A pipe has no modification time. ``--timezone`` accepts the name that the error gives it."""
    machine(NEW_YORK)
    monkeypatch.setattr(time, "time", lambda: TEN)
    piped = Path(write("app", (0, 2, 4), NEW_YORK, PLAIN)).read_bytes()
    other = write("db", (1, 3, 5), "UTC", OFFSET)

    def merge_piped(*options):
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(piped)))
        return merge("-", other, *options)

    assert "stdin: its times state no zone, and the current time suggests" in refusal(merge_piped())
    assert order(merge_piped("--timezone", f"stdin={NEW_YORK}")) == [*range(6)]


def test_local_times_and_a_range(merge, machine):
    """An absolute range would select nothing. A range without a zone is compared with the times as they are written."""
    machine(NEW_YORK)
    log = write("app", range(6), NEW_YORK, PLAIN)
    assert "app: its times state no zone" in refusal(merge(log, "--since", "2026-07-13T09:00Z"))
    assert order(merge(log, "--since", "2026-07-13 05:00")) == [*range(6)]


@pytest.mark.parametrize(
    ("zone", "other", "form", "copied_s"),
    [
        pytest.param("UTC", "UTC", OFFSET, 0, id="containers on a laptop"),
        pytest.param("UTC", "UTC", OFFSET, 3 * HOUR, id="copied later"),
        pytest.param("UTC", "UTC", OFFSET, -TEN, id="no modification time"),
        pytest.param("UTC", BERLIN, OFFSET, DAY, id="both logs end together"),
        pytest.param(NEW_YORK, NEW_YORK, PLAIN, 0, id="all local"),
    ],
)
def test_a_right_merge_needs_no_option(merge, machine, zone, other, form, copied_s):
    """The reader's own zone is no evidence."""
    machine(NEW_YORK)
    logs = write("app", (0, 2, 4), zone, PLAIN, copied_s=copied_s), write("db", (1, 3, 5), other, form)
    assert order(merge(*logs)) == [*range(6)]


def test_only_the_newest_rotated_file_is_evidence(merge, machine):
    """The older file happens to end four hours before it was copied."""
    machine(NEW_YORK)
    older = write("app.1", [0], "UTC", PLAIN, end=TEN - 4 * HOUR, copied_s=4 * HOUR)
    assert order(merge(older, write("app", (2, 4), "UTC", PLAIN), write("db", (1, 3), "UTC", OFFSET))) == [*range(5)]


@pytest.mark.parametrize("form", [NAMED, "%H:%M:%S %Z"])
@pytest.mark.parametrize(
    ("zone", "given", "end"),
    [
        ("Asia/Manila", "Asia/Manila", TEN),
        ("America/Havana", "America/Havana", TEN),
        ("America/Los_Angeles", "America/Los_Angeles", TEN - 180 * DAY),
        ("America/Los_Angeles", "Asia/Singapore", TEN - 180 * DAY),
    ],
)
def test_the_given_zone_decides_its_own_abbreviation(merge, zone, given, end, form):
    """Manila writes PST, and Havana writes CDT. Another zone leaves the usual meaning in place."""
    logs = write("db", (0, 2, 4), zone, form, end=end), write("app", (1, 3, 5), "UTC", OFFSET, end=end)
    assert order(merge(*logs, "--timezone", given)) == [*range(6)]
