"""``flocktime merge`` learns where each source writes its time, and takes other dates and ids for data."""

from __future__ import annotations

import json
import os
from datetime import UTC, datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from flocktime import Timestamp
from tests.logs.samples import TRACEBACK, at_s, ordinary, text_of


def iso(seconds):
    return f"{at_s(seconds).to_datetime():%Y-%m-%dT%H:%M:%S}Z"


def assert_interleaved(merge, records, *options, step_s=10):
    """Record ``n`` must stand whole at ``n * step_s`` seconds."""
    marks = [[f"{at_s(n * step_s + offset)} mark" for offset in (-1, 1)] for n in range(len(records))]
    expected = [line for (before, after), lines in zip(marks, records, strict=True) for line in (before, *lines, after)]
    logs = {"a": [line for lines in records for line in lines], "b": [line for pair in marks for line in pair]}
    assert merge("--no-prefix", *options, **logs)[:2] == (0, text_of(expected))


LOGGERS = {
    "timestamp": lambda seconds: f"{at_s(seconds)} ERROR failed",
    "asctime": lambda seconds: ordinary("asctime", seconds),
    "iso": lambda seconds: f"{iso(seconds)} ERROR failed",
    "words first": lambda seconds: f"ERROR shop {iso(seconds)} failed",
    "mariadb": lambda seconds: f"# Time: {at_s(seconds).to_datetime():%y%m%d %H:%M:%S}",
    "syslog": lambda seconds: ordinary("syslog", seconds),
}
DATA = {
    "body": [json.dumps({"timestamp": iso(-60)})],
    "descending table": [f"{iso(-60 * n)} {n}" for n in range(1, 30)],
    "future row": ["2031-01-01 09:00:00,7,paper"],
}


@pytest.mark.parametrize("data", DATA)
@pytest.mark.parametrize("logger", LOGGERS)
def test_data_stays_in_its_message(logger, data, merge) -> None:
    """That holds even if the data has more lines than the log has records."""
    records = [[LOGGERS[logger](10 * n)] for n in range(5)]
    records[2] += [*DATA[data], *TRACEBACK]
    assert_interleaved(merge, records)


@pytest.mark.parametrize("logger", [name for name in LOGGERS if name != "mariadb"])
def test_a_second_layout_is_placed(logger, merge) -> None:
    """Its times fit between the records around it."""
    server = "[{:%Y-%m-%d %H:%M:%S} +0000] [7] [INFO] Booting worker"
    lines = [LOGGERS[logger](10 * n) if n % 3 else server.format(at_s(10 * n).to_datetime()) for n in range(10)]
    assert_interleaved(merge, [[line] for line in lines])


@pytest.mark.parametrize("data", [{"job": {"ts": iso(-999)}}, {"timestamp": iso(-999)}, {"time": 0.25}])
def test_json_is_read_by_the_field_of_most_records(data, merge) -> None:
    """Other fields are data, whatever their names."""
    rows = [(data if n % 2 else {}) | {"level": "info", "ts": iso(10 * n)} for n in range(6)]
    assert_interleaved(merge, [[json.dumps(row)] for row in rows])


def test_a_heading_can_state_the_time(merge) -> None:
    """Most lines of MySQL's slow query log have none."""
    assert_interleaved(merge, [[f"# Time: {iso(10 * n)}", "# Query_time: 4.2", "select 1;"] for n in range(4)])


def test_a_duration_at_the_end_is_no_time(merge) -> None:
    """No later record shows that it does not fit."""
    assert_interleaved(merge, [[ordinary("asctime", 0), "00:03:10 elapsed"]])


def test_a_trace_id_is_no_timestamp(merge) -> None:
    """Its shape is no evidence, however many lines have it."""
    assert_interleaved(merge, [[f"{iso(10 * n)} INFO [00034c{'7a' * 13}] working"] for n in range(4)])


@pytest.mark.parametrize(("form", "step_s"), [("%H:%M:%S", 8 * 3600), ("%b %d %H:%M:%S", 50 * 86400)])
def test_the_last_line_decides_a_missing_date(form, step_s, merge) -> None:
    """The log may run for several days or years. The modification time of a copy means nothing."""
    stamps = [at_s(n * step_s) for n in range(9)]
    lines = [f"{each.to_datetime() + timedelta(seconds=1):{form}} INFO event" for each in stamps]
    Path("a").write_bytes(text_of(lines))
    os.utime("a", (10**9, 10**9))
    expected = [line for pair in zip(stamps, lines, strict=True) for line in pair]
    assert merge("--no-prefix", "a", b=stamps)[1] == text_of(expected)


def test_the_repeated_hour_keeps_its_order(merge) -> None:
    """Each minute of it occurs twice in the log."""
    moments = [datetime(2026, 10, 24, 23, 30, tzinfo=UTC) + timedelta(minutes=5 * n) for n in range(36)]
    lines = [f"{each.astimezone(ZoneInfo('Europe/Berlin')):%Y-%m-%d %H:%M:%S} INFO" for each in moments]
    lines[::2] = [str(Timestamp(int(each.timestamp()) * 10**6)) for each in moments[::2]]
    assert merge("--no-prefix", "--timezone", "Europe/Berlin", a=lines[::2], b=lines[1::2])[1] == text_of(lines)


def test_timestamps_show_the_zone_of_their_file(merge) -> None:
    """The zone for all files does not override that evidence."""
    records = [[f"{at_s(0)} {ordinary('asctime', 0)}"], [ordinary("asctime", 10)]]
    assert_interleaved(merge, records, "--timezone", "UTC+02:00")


def test_a_record_with_a_list_is_no_export(merge) -> None:
    """It keeps all its fields."""
    assert_interleaved(merge, [[json.dumps({"records": [{"id": 1}], "time": iso(0)})]])


def bare_json(seconds):
    return json.dumps({"time": iso(seconds), "status": 502})


CHANGES = {
    "notices to JSON": (lambda seconds: ordinary("nginx error", seconds), bare_json),
    "text to JSON": (lambda seconds: f"{iso(seconds)} order", bare_json),
    "name first": (lambda seconds: f"shop - {ordinary('asctime', seconds)}", LOGGERS["asctime"]),
    "unknown level": (LOGGERS["asctime"], lambda seconds: ordinary("asctime", seconds).replace("INFO", "SUCCESS")),
}


@pytest.mark.parametrize("step_s", [10, 86400])
@pytest.mark.parametrize("old", [2, 8])
@pytest.mark.parametrize("change", CHANGES)
def test_records_keep_their_times_when_the_format_changes(change, old, step_s, merge) -> None:
    """Either format may have most of the lines."""
    before, after = CHANGES[change]
    assert_interleaved(merge, [[(before if n < old else after)(n * step_s)] for n in range(12)], step_s=step_s)


@pytest.mark.parametrize("layout", ["nginx access", "asctime"])
def test_times_between_timestamps_are_placed(layout, merge) -> None:
    """A server writes such a line for each request."""
    assert_interleaved(merge, [[ordinary(layout, 10 * n) if n % 3 else f"{at_s(10 * n)} order"] for n in range(10)])


def test_logs_under_headings_are_merged(merge) -> None:
    """A colon does not make the second log a quotation."""
    lines = [ordinary("asctime", 10 * n) for n in range(8)]
    output = merge("--no-prefix", a=["web0:", *lines[::2], "web1:", *lines[1::2]])[1]
    assert [line for line in output.decode().splitlines() if not line.startswith("web")] == lines


@pytest.mark.parametrize("options", [[], ["--time-format", "a=%H:%M:%S"]])
def test_each_pod_gets_its_own_date(options, merge) -> None:
    """The step back to the beginning of the next pod is no midnight."""
    stamps = [at_s(1800 * n) for n in range(18)]
    lines = [f"[pod/p{n % 3}/app] {at_s(1800 * n + 1).to_datetime():%H:%M:%S} INFO event" for n in range(18)]
    expected = [line for pair in zip(stamps, lines, strict=True) for line in pair]
    assert merge("--no-prefix", *options, a=lines[::3] + lines[1::3] + lines[2::3], b=stamps)[1] == text_of(expected)


@pytest.mark.parametrize("form", ["%m/%d/%Y", "%d/%m/%Y", "%y/%m/%d"])
@pytest.mark.parametrize("days", [range(30), range(10, 30), range(9, 12), (-200, -28, 10), (-61, -30, 0)], ids=str)
def test_a_file_has_one_order_of_day_and_month(days, form, merge) -> None:
    """That holds with an ambiguous first line, and across gaps of months."""
    moments = [datetime(2026, 10, 1, 14, tzinfo=UTC) + timedelta(days=day) for day in days]
    stamps = [[Timestamp(int(each.timestamp() + offset) * 10**6) for each in moments] for offset in (-1, 1)]
    lines = [f"{each:{form} %H:%M:%S} INFO order" for each in moments]
    expected = [line for three in zip(stamps[0], lines, stamps[1], strict=True) for line in three]
    assert merge("--no-prefix", a=lines, b=stamps[0], c=stamps[1])[1] == text_of(expected)


@pytest.mark.parametrize(("zone", "ahead_s"), [("", 0), (" +01:00", 3600), (" CET", 3600)])
@pytest.mark.parametrize("halves", [(" am", " pm"), (" a.m.", " p.m."), ("AM", "PM"), ("\u202fAM", "\u202fPM")])
def test_twelve_hours_are_read_in_any_spelling(halves, zone, ahead_s, merge) -> None:
    """A zone may follow."""
    moments = [at_s(3600 * n + ahead_s).to_datetime() for n in range(24)]
    records = [[f"{each:%Y-%m-%d %I:%M:%S}{halves[each.hour // 12]}{zone} INFO order"] for each in moments]
    assert_interleaved(merge, records, step_s=3600)


@pytest.mark.parametrize(("word", "hour"), [("pm.worker", 9), ("pm-1", 9), ("pm[12]:", 9), ("pm", 15), ("am", 15)])
def test_a_name_after_the_time_is_not_am_or_pm(word, hour, merge) -> None:
    """Hosts and loggers can have such names."""
    lines = [f"2026-11-23 {hour:02}:00:0{n} {name} INFO order" for n, name in enumerate([word, "web"] * 2)]
    assert merge("--no-prefix", a=lines[::2], b=lines[1::2])[:2] == (0, text_of(lines))


def test_an_earlier_date_in_the_last_message_stays_with_its_record(merge) -> None:
    """A single line with a level does not begin another log if words precede its date."""
    lines = [f"2026-11-23 09:00:0{n} INFO order" for n in range(4)]
    lines.append("ERROR token expired at 2026-11-01 01:00:00")
    assert merge("--no-prefix", a=lines)[1] == text_of(lines)


def test_slow_queries_are_placed_at_every_hour(merge) -> None:
    """MariaDB pads the hour with a space."""
    moments = [at_s(3600 * n).to_datetime() for n in range(24)]
    records = [[f"# Time: {each:%y%m%d} {each.hour:2}:{each:%M:%S}", "select 1;"] for each in moments]
    assert_interleaved(merge, records, step_s=3600)


PANIC = [
    "panic: nil",
    "[signal SIGSEGV]",
    "",
    "goroutine 1 [running]:",
    "main.f()",
    "\t/a.go:8",
    "main.main()",
    "\t/a.go:3",
]
PYDANTIC = [
    *TRACEBACK[:2],
    "core.ValidationError: 2 validation errors for Order",
    "id",
    "  Required",
    "name",
    "  Required",
]


@pytest.mark.parametrize("has_times", [False, True])
@pytest.mark.parametrize("crash", [PANIC, PYDANTIC], ids=["go", "pydantic"])
def test_grep_keeps_a_crash_whole(crash, has_times, merge) -> None:
    """Some of its lines have no indentation."""

    def wrapped(seconds, text):
        return f"[pod/a/app] {iso(seconds)} {text}" if has_times else f"[pod/a/app] {text}"

    record = [wrapped(10, text) for text in crash]
    lines = [f"[pod/b/app] {at_s(0)} other", wrapped(0, "started"), *record, wrapped(20, "restarted")]
    output = merge("--no-prefix", "--grep", "panic|Validation", a=lines)[1]
    assert output.endswith(text_of(record))
