"""The cache of written times saves parsing, and changes no result and no error."""

from __future__ import annotations

from datetime import timedelta
from itertools import product

import pytest

from flocktime._common.unix_epoch import UNIX_EPOCH
from flocktime._parsing import known_hours, wall_times
from flocktime.stream.times import Microseconds

FORMATS = [
    "2026-01-02 03:{} UTC",
    "2026-01-02:03:{} CEST",
    "Fri, 02 Jan 2026 03:{} GMT",
    "Fri Jan  2 04:{} CET 2026",
    "[02/Jan/2026:04:{} +0530]",
    "2026-01-02 04:{} +0100 CET",
    "2026-01-02 04:{} +0100 CET m=+1.5",
    "Jan 2, 2026 12:{} AM EST",
]
LAST = UNIX_EPOCH + timedelta(microseconds=wall_times.LAST_US)
#: The parser rejects a part of each of these hours.
AT_THE_LIMITS = ["01/Jan/1970:05:{} +0530", f"{LAST:%Y-%m-%d %H}:{{}} UTC"]


def outcome(scale, text):
    try:
        return scale.read(text)
    except ValueError as error:
        return repr(error)


@pytest.mark.parametrize("form", FORMATS + AT_THE_LIMITS)
def test_a_time_does_not_depend_on_the_times_before_it(form):
    """A scale that has read similar texts returns the same ticks or the same error as a new scale."""
    fractions = ["", ".", ".5", ",25", ".000001", ".999999999", ".1234567890", ":123", ".٣"]
    times = map("".join, product(["45:07", "00:00", "59:59", "29:59", "60:00", "00:60", "1:00"], fractions))
    scale = Microseconds(None, 60, offset=7)
    for time, ending in product(times, ["", "7", "x", " ", " m=+", " m=-2"]):
        text = form.format(time) + ending
        assert outcome(scale, text) == outcome(Microseconds(None, 60, offset=7), text), text


@pytest.mark.parametrize("form", FORMATS)
def test_an_hour_is_parsed_once(form, monkeypatch):
    """Later times of the same hour do not need the general parser."""
    scale = Microseconds(None)
    first = scale.read(form.format("00:00.00"))
    monkeypatch.delattr(wall_times, "certain_time")
    assert scale.read(form.format("59:58.25").replace("m=+1.5", "m=+3599.75")) == first + 3_598_250_000


def test_the_cache_is_bounded(monkeypatch):
    """A long history does not fill the memory."""
    monkeypatch.setattr(known_hours, "_MAX_HOURS", 5)
    scale = Microseconds(None)
    for hour in range(24):
        assert scale.read(f"1970-01-01 {hour:02}:00:00 UTC") == hour * 3_600_000_000
        assert 0 < len(scale._hours) <= 5
