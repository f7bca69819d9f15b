"""``flocktime merge`` with lines that have no timestamp, and with the exports of log viewers."""

from __future__ import annotations

import csv
import io
import json
import random
from datetime import datetime

import pytest

from flocktime import Timestamp
from flocktime._logs import files, keys
from flocktime._logs.times import Times
from tests.logs.samples import LAYOUTS, TRACEBACK, at_s, ordinary, text_of


@pytest.mark.parametrize("direction", [1, -1], ids=["oldest first", "newest first"])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_lines_stand_at_their_ordinary_times(layout, direction, merge, monkeypatch) -> None:
    """They interleave with timestamps, across the blocks of a file, and the command says so."""
    monkeypatch.setattr(files, "BLOCK_BYTES", 1000)
    draw, logs, lines = random.Random(layout), {"other": [], "service": []}, []
    for seconds in range(0, 1000, 7):
        name = draw.choice(list(logs))
        lines.append(ordinary(layout, seconds) if name == "other" else f"{at_s(seconds)} event")
        logs[name].append(lines[-1])
    code, output, errors = merge("--no-prefix", other=logs["other"][::direction], service=logs["service"])
    assert (code, output) == (0, text_of(lines))
    assert "other: records" in errors and "host's clock" in errors and "service:" not in errors


def test_the_dates_of_a_logged_table_move_nothing(merge) -> None:
    """The timestamps around them show that they were not written at those times. A note reports that decision."""
    lines = [
        f"{at_s(0)} rows",
        "2031-01-01 09:00:00 x",
        "2020-01-01 09:00:00 y",
        f"{at_s(1)} more",
        "0 2020-01-01 09:00:00 z",
    ]
    code, output, errors = merge("--no-prefix", a=lines)
    assert (code, output) == (0, text_of(lines))
    assert "unusual time or prefix (3)" in errors


@pytest.mark.parametrize("layout", ["asctime", "syslog"])
@pytest.mark.parametrize("data", ["2020-01-01 09:00:00 x", '{"ts": 1577869200.5}'])
def test_a_disregarded_time_is_reported(data, layout, merge) -> None:
    """It is readable, and may be the line's own."""
    lines = [ordinary(layout, 0), ordinary(layout, 1), data, ordinary(layout, 2)]
    assert "unusual time or prefix (1)" in merge(a=lines)[2]


def test_a_note_outlives_its_source(merge, monkeypatch) -> None:
    """A journal can have more processes than the command remembers."""
    monkeypatch.setattr(files, "BLOCK_BYTES", 1000)
    monkeypatch.setattr(keys, "_MAX_SOURCES", 5)
    lines = [ordinary("syslog", n).replace("kernel", f"cron[{n}]") for n in range(99)]
    lines.insert(2, "2020-01-01 09:00:00 x")
    assert "unusual time or prefix (1)" in merge(a=lines)[2]


def test_pods_that_are_listed_one_after_another_have_no_order_to_keep(merge) -> None:
    """No line moves before the second that it states."""
    lines = [f"[pod/app/app] {at_s(0.5)} a", f"[pod/web/web] {ordinary('nginx access', 1)}"]
    assert merge("--no-prefix", a=lines[::-1])[1] == text_of(lines)


def test_a_traceback_follows_a_line_with_an_ordinary_time(merge) -> None:
    """A time in its message does not move it."""
    error, first, last = [ordinary("asctime", 5), *TRACEBACK], f"{at_s(0)} a", f"{at_s(9)} b"
    assert merge("--no-prefix", a=[first, last], b=error)[1] == text_of([first, *error, last])


@pytest.mark.parametrize("exception", ["KeyError: 7", "OSError: [Errno 22]", "HTTPError: 502"])
def test_a_slow_traceback_keeps_its_last_line(exception, merge) -> None:
    """A busy process may need longer for a traceback than for the lines of an ordinary message."""

    def wrapped(pod, seconds, text):
        return f"[pod/{pod}/app] {at_s(seconds).to_datetime().isoformat()} {text}"

    record = [wrapped("a", 1, f"{at_s(1)} failed"), *(wrapped("a", 1.3, text) for text in [*TRACEBACK[:2], exception])]
    other = wrapped("b", 1.2, f"{at_s(1.2)} event")
    assert merge("--no-prefix", a=[other, *record])[1] == text_of([*record, other])


@pytest.mark.parametrize("prefix", ["", "[pod/a/app] "])
@pytest.mark.parametrize("first", [f"{at_s(0)} a", ordinary("asctime", 0)], ids=["timestamp", "time"])
def test_times_that_place_nothing_are_reported(first, prefix, merge) -> None:
    """Other lines of the file have a readable time, so nothing else would show that these lines may be misplaced."""
    lines = [first] * 9 + [f"# Time: 2026-11-23T04:00:0{n}Z" for n in range(3)] + TRACEBACK
    code, _, errors = merge(a=[prefix + line for line in lines])
    assert code == 0 and "unusual time or prefix (3)" in errors


@pytest.mark.parametrize(
    ("prefix", "is_known"),
    [("0|{}  | ", True), ("2026-11-23T03:00:00Z {}.1.x8k2@node-1  | ", True), ("{}.log:", False), ("[{}] ", False)],
)
def test_interleaved_tracebacks_stay_whole_or_are_reported(prefix, is_known, merge) -> None:
    """With an unknown prefix, a traceback cannot be told from that of another process."""
    record = [prefix.format("a") + text for text in [f"{at_s(1)} failed", *TRACEBACK]]
    other = prefix.format("b") + f"{at_s(2)} event"
    _, output, errors = merge("--no-prefix", a=[record[0], other, *record[1:]])
    assert output == text_of([*record, other]) if is_known else "unusual time or prefix" in errors


def test_no_date_is_assumed_for_a_time_that_has_one(merge) -> None:
    """Here it is a part of a file name."""
    code, _, errors = merge(a=["api.log.1.2017-05-16_13:53:08 started"])
    assert code == 1 and "readable time" in errors


def test_a_missing_zone_is_reported_and_can_be_given(merge) -> None:
    """The flag can apply to a single file."""
    lines = [f"{at_s(0)} a", ordinary("asctime", 7205), ordinary("asctime", 7), f"{at_s(9)} b"]
    logs = {"a": lines[::3], "east": lines[1:2], "utc": lines[2:3]}
    assert "read as UTC" in merge(**logs)[2]
    assert merge("--no-prefix", "--timezone", "east=UTC+02:00", **logs)[1] == text_of(lines)


@pytest.mark.parametrize("time", ["20260301T120000", "20260301T120000.250", "20260301T030000Z", "20260301T040000CET"])
def test_a_compact_time_uses_the_given_zone_unless_it_has_its_own(time, merge) -> None:
    """Each of these times is noon in a zone that is nine hours ahead of UTC."""
    lines = [json.dumps({"time": each}) for each in ("2026-03-01T11:59:59", time, "2026-03-01T12:00:01")]
    assert merge("--no-prefix", "--timezone", "UTC+09:00", a=lines[::2], b=lines[1:2])[1] == text_of(lines)


@pytest.mark.parametrize("text", ["backup-20260228T120000Z", "00010101T000000Z", "00010101T000000"])
def test_no_date_is_guessed_for_a_compact_time(text) -> None:
    """A file name or a placeholder is not a time."""
    assert Times(None, at_s(0).physical_us).of_field(text) is None


def test_whole_seconds_keep_the_order_of_a_journal(merge) -> None:
    """Otherwise nginx's lines would all move to the start of their second."""
    lines = []
    for tenths in range(30):
        time = f"{at_s(tenths / 10).to_datetime():%b %d %H:%M:%S} host-1"
        lines += [f"{time} app[1]: {at_s(tenths / 10)} a", f"{time} nginx[2]: {ordinary('nginx access', tenths / 10)}"]
    assert merge("--no-prefix", a=lines)[1] == text_of(lines)


def test_ordinary_times_get_the_epoch_of_their_time(merge) -> None:
    """In epoch 0, they would all come first."""
    stamped = [f"{Timestamp(at_s(seconds).physical_us, epoch=epoch, node=1)} a" for seconds, epoch in [(0, 2), (9, 3)]]
    others = [ordinary("postgresql", 5), ordinary("postgresql", 15)]
    assert merge("--no-prefix", db=others, a=stamped)[1] == text_of([stamped[0], others[0], stamped[1], others[1]])


def rows():
    return [
        {
            "time": at_s(n).to_datetime().isoformat(),
            "message": "\n".join([f"{at_s(n)} event, {n}", *TRACEBACK[: n % 4]]),
        }
        for n in range(60)
    ]


def test_a_csv_export_stays_csv(merge, monkeypatch) -> None:
    """The header is first, and cells with several lines are whole."""
    monkeypatch.setattr(files, "BLOCK_BYTES", 1000)
    writer = csv.DictWriter(export := io.StringIO(), ["time", "message"])
    writer.writeheader()
    writer.writerows(rows()[::-1])
    output = merge("--no-prefix", a=export.getvalue().encode())[1]
    assert list(csv.DictReader(io.StringIO(output.decode()))) == rows()


@pytest.mark.parametrize("indent", [None, 2])
def test_a_json_array_becomes_json_lines(indent, merge, monkeypatch) -> None:
    """Each element keeps its value."""
    monkeypatch.setattr(files, "BLOCK_BYTES", 1000)
    output = merge("--no-prefix", a=json.dumps(rows()[::-1], indent=indent).encode())[1]
    assert list(map(json.loads, output.splitlines())) == rows()


@pytest.mark.parametrize("has_format", [False, True])
@pytest.mark.parametrize(
    ("time", "form", "utc"),
    [
        ("20:05:10 GMT+8", "%T %Z", "12:05"),
        ("14:05:10 UTC+2", "%T %Z", "12:05"),
        ("08:35:10 GMT-3:30", "%T %Z", "12:05"),
        ("13:05:10 GMT+0100", "%T %Z%z", "12:05"),
        ("10:05:10 PM GMT+10", "%r %Z", "12:05"),
        ("5:35:10 p. m. GMT+5:30", "%r %Z", "12:05"),
        ("12:05:10 a. m.", "%r", "00:05"),
        ("1:05:10 p.m.", "%T %p", "13:05"),
        ("1:05:10\u202fp.\xa0m.", "%r", "13:05"),
        ("1:05:10\xa0p.\u202fm.", "%r", "13:05"),
    ],
)
def test_short_offsets_and_spanish_afternoons_are_applied(time, form, utc, has_format, merge) -> None:
    """The line stands between the seconds before and after it, also with ``--time-format``."""
    before, after = (Timestamp.from_datetime(datetime.fromisoformat(f"2026-03-13T{utc}:{s:02}Z")) for s in (9, 11))
    lines = [f"{before} before", f"2026-03-13 {time} INFO paid", f"{after} after"]
    options = ["--time-format", f"%F {form}"] if has_format else []
    assert merge("--no-prefix", *options, web=lines[1:2], stock=lines[::2])[:2] == (0, text_of(lines))


@pytest.mark.parametrize(
    ("rest", "options"),
    [
        ("UTC-7-LOG:", []),
        ("UTC-1234 LOG:", ["--time-format", "%F %T %Z"]),
        ("UTC-10.0.0.5(5432) LOG:", ["--time-format", "%F %T %Z"]),
        ("P. M. Smith", []),
    ],
)
def test_the_message_after_a_time_does_not_move_it(rest, options, merge) -> None:
    """PostgreSQL's prefix can put a process id or an address after the zone, and a message can begin with initials."""
    lines = [f"2026-03-01 05:10:00 {rest} first", "2026-03-01 05:10:01 UTC second"]
    assert merge("--no-prefix", *options, db=lines[:1], web=lines[1:])[:2] == (0, text_of(lines))


@pytest.mark.parametrize("options", [[], ["--time-format", "%F %T %z"]])
@pytest.mark.parametrize(
    "written",
    [
        "09:00:01 -03:10.0.0.5(5432):app@shop:[77]:LOG:",
        "09:00:01 -03:45.1.2.3(5432):LOG:",
        "09:00:01 -03:77 LOG:",
        "09:00:01 -03:42P01:ERROR:",
        "09:00:01 -03:65e1c2a0.4d:LOG:",
        "23:00:01 +11:10.0.0.5(5432):LOG:",
        "17:30:01 +0530:10.0.0.5(5432):LOG:",
        "17:30:01 +05:30:10.0.0.5",
        "17:45:01 +05:45 10.0.0.5",
        "12:20:01 +00:20 INFO",
    ],
)
def test_the_field_after_an_offset_is_not_its_minutes(written, options, merge) -> None:
    """PostgreSQL can write a colon and an address, a process id or a code after ``-03``. Real minutes still count."""
    lines = ["2026-03-01 12:00:00 Z first", f"2026-03-01 {written} second", "2026-03-01 12:00:02 Z third"]
    assert merge("--no-prefix", *options, db=lines[1:2], web=lines[::2])[:2] == (0, text_of(lines))
