"""A record is placed at the time that it states. If that time is ambiguous and the output depends on it, merge refuses."""

from __future__ import annotations

import json
import os
import re
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.logs.samples import order, refusal

TEN = 1_783_936_800  # 2026-07-13 10:00:00 UTC
WRAPPERS = {
    "compose": lambda time, text: f"worker-1  | 2026-07-13T{time}000Z {text}",
    "docker": lambda time, text: f"2026-07-13T{time}000Z {text}",
    "containerd": lambda time, text: f"2026-07-13T{time}000Z stdout F {text}",
    "journal": lambda time, text: f"2026-07-13T{time}+00:00 host worker[7]: {text}",
    "docker file": lambda time, text: json.dumps(
        {"log": f"{text}\n", "stream": "stdout", "time": f"2026-07-13T{time}000Z"}, separators=(",", ":")
    ),
    "journal as JSON": lambda time, text: json.dumps(
        {
            "__REALTIME_TIMESTAMP": f"{datetime.fromisoformat(f'2026-07-13T{time}Z').timestamp() * 1e6:.0f}",
            "MESSAGE": text,
        }
    ),
}


def proxy(*times, day="2026-07-13"):
    """A log in UTC whose records have the numbers 2, 4 and so on."""
    return [f"{day}T{time}Z INFO #{2 * number} handled" for number, time in enumerate(times, 1)]


@pytest.mark.parametrize("wrapper", WRAPPERS)
@pytest.mark.parametrize("form", ["2026-07-13T10:{}Z", "2026-07-13 10:{}", "2026-07-13 06:{}", "2026-07-13 19:{}"])
def test_buffered_lines_are_placed_where_they_were_written(merge, wrapper, form):
    """That also holds for local times, because a delay of seconds is no offset of a zone."""
    texts = [f"{form.format(f'00:0{each}.000')} INFO #{each} done" for each in (1, 3)]
    lines = [WRAPPERS[wrapper]("10:00:09.000000", text) for text in texts]
    assert order(merge(worker=lines, proxy=proxy("10:00:02", "10:00:04"))) == [1, 2, 3, 4]


def test_a_line_with_a_zone_can_be_buffered_for_any_time(merge):
    """A stated zone leaves no doubt, even if the delay equals an offset."""
    texts = ["2026-07-13T08:07:00Z INFO #1 done", "2026-07-13T10:00:00Z INFO #3 done"]
    lines = [WRAPPERS["compose"]("10:30:00.000000", text) for text in texts]
    assert order(merge(worker=lines, proxy=proxy("08:08:00", "10:01:00"))) == [1, 2, 3, 4]


@pytest.mark.parametrize("wrapper", WRAPPERS)
@pytest.mark.parametrize(
    "text",
    [
        "INFO #{0} done, last backup was at 2026-07-13T09:55:0{0}Z",
        "INFO #{0} done, token issued 2026-07-13 09:55:0{0}",
        "2025-01-01T00:07:0{0}Z,42, #{0} done",
        '{{"timestamp": "2025-01-01T00:07:0{0}Z", "order": " #{0} done"}}',
    ],
)
def test_a_time_in_a_message_or_in_data_is_no_sign_of_buffering(merge, wrapper, text):
    """The wrapper's time applies, so that --since still finds the line."""
    lines = [WRAPPERS[wrapper](f"10:00:0{n}.000000", text.format(n)) for n in (1, 3)]
    assert order(merge(worker=lines, proxy=proxy("10:00:02", "10:00:04"))) == [1, 2, 3, 4]


def test_a_long_flush_without_levels_keeps_its_order(merge):
    """Its oldest lines may be data, and the recent lines must not overtake them."""
    texts = [f"2026-07-13T10:{minute:02}:00Z #{minute} done" for minute in range(40)]
    lines = [WRAPPERS["compose"]("10:40:20.000000", text) for text in texts]
    assert order(merge(worker=lines)) == list(range(40))


def test_a_long_flush_without_zones_keeps_its_order(merge):
    """Delays of over 12 minutes are unknown, but must not reverse the lines of a source."""
    texts = [f"2026-07-13 10:{minute:02}:00,000 INFO #{minute} done" for minute in range(40)]
    lines = [WRAPPERS["compose"]("10:40:20.000000", text) for text in texts]
    assert order(merge(worker=lines)) == list(range(40))


def test_a_buffered_line_stays_behind_a_prompt_line(merge):
    """The prompt line has the wrapper's time, which is later than the next line's own time."""
    lines = [
        WRAPPERS["compose"]("10:00:00.050000", "2026-07-13 10:00:00,000 INFO #1 done"),
        WRAPPERS["compose"]("10:00:05.000000", "2026-07-13 10:00:00,010 INFO #2 done"),
    ]
    assert order(merge(worker=lines)) == [1, 2]


def test_the_wrapper_corrects_a_false_z(merge):
    """A constant difference of whole hours is a local time, whatever zone the line states."""
    lines = [WRAPPERS["compose"](f"10:00:0{n}.000200", f"2026-07-13T06:00:0{n}.000Z INFO #{n} done") for n in (1, 3)]
    assert order(merge(worker=lines, proxy=proxy("10:00:02"))) == [1, 2, 3]


def test_a_log_shipper_corrects_a_slow_host(merge):
    """The rows of a shipper keep the shipper's time."""
    rows = [json.dumps({"time": "2026-07-13T10:00:09Z", "log": "2026-07-13T10:00:01Z INFO #3 done"})]
    assert order(merge(shipped=rows, proxy=proxy("10:00:02"))) == [2, 3]


@pytest.mark.parametrize(
    "written",
    [
        "[13-Jul-2026 12:00:03 Europe/Berlin]",
        "[13-Jul-2026 07:00:03 America/Argentina/Buenos_Aires]",
        "2026-07-13 06:00:03 US/Eastern INFO",
        "Mon Jul 13 19:00:03 Asia/Tokyo 2026",
        "2026-07-13 10:00:03 Europe/Berlin was selected",
        "2026-07-13 20:00:03.000 AEST [7] LOG:",
        "2026-07-13 19:30:03.000 ACST [7] LOG:",
        "2026-07-13 22:00:03.000 NZST [7] LOG:",
        "2026-07-13 18:00:03.000 HKT [7] LOG:",
        "I260713 10:00:03.000000 161 server/server.go:65",
        "[W 260713 10:00:03 web:2271]",
    ],
)
def test_stated_zones_and_six_digit_dates_are_read(merge, written):
    """Each form states 10:00:03 UTC. A name that begins a message is no zone."""
    assert order(merge(app=[f"{written} #3"], proxy=proxy("10:00:02", "10:00:04"))) == [2, 3, 4]


@pytest.mark.parametrize("form", ["I2607{} 10:00:03.000000 161 server.go:65", "[I 2607{} 10:00:03 web:2271]"])
def test_six_digit_dates_keep_their_days(merge, form):
    """Records that are days apart are not folded into one day."""
    lines = [f"{form.format(10)} #1", f"{form.format(16)} #3"]
    assert order(merge(app=lines, proxy=proxy("10:00:02"))) == [1, 2, 3]


def test_a_time_format_reads_the_name_of_a_zone(merge):
    """``%Z`` reads an IANA name."""
    logs = {"app": ["13.07.2026 12:00:03 Europe/Berlin #3"], "proxy": proxy("10:00:02", "10:00:04")}
    assert order(merge("--time-format", "app=%d.%m.%Y %T %Z", **logs)) == [2, 3, 4]


@pytest.mark.parametrize("zone", ["CST", "BST", "IST", "Europe/Atlantis"])
def test_an_ambiguous_zone_is_refused_only_if_it_matters(merge, zone):
    """A zone matters if other records or a fixed end of the range are near, and nothing else supplies it."""
    db = [f"2026-07-13 11:00:0{each}.000 {zone} [7] LOG:  #{each}" for each in (1, 3)]
    assert order(merge(db=db[:1], rotated=db[1:])) == [1, 3]
    assert order(merge(db=db, proxy=proxy("10:00:02", day="2026-07-15"))) == [1, 3, 2]
    assert order(merge("--since", "2026-07-12T00:00Z", db=db)) == [1, 3]
    assert order(merge("--since", f"2026-07-13 11:00:02 {zone}", db=db)) == [3]
    assert order(merge("--timezone", "db=Europe/London", db=db, proxy=proxy("10:00:02"))) == [1, 2, 3]
    wrapped = [WRAPPERS["compose"](f"10:00:0{each}.000200", text) for each, text in zip((1, 3), db, strict=True)]
    assert order(merge(db=wrapped, proxy=proxy("10:00:02"))) == [1, 2, 3]
    for result in (
        merge(db=db, proxy=proxy("10:00:02")),
        merge(db=db, unix=[json.dumps({"ts": TEN + 2, "level": "info", "msg": "#2"})]),
        merge(compose=[f"db-1  | {db[0]}", f"web-1  | {proxy('10:00:02')[0]}"]),
        merge("--since", "2026-07-13T10:00:02Z", db=db),
        merge("--since", f"2026-07-13 11:00:02 {zone}", proxy=proxy("10:00:02")),
    ):
        assert re.search(f"{zone} .*--timezone", refusal(result))


@pytest.mark.parametrize(("name", "scale"), [("created", 1), ("timeMillis", 1000), ("started_at", 1)])
@pytest.mark.parametrize("level", [{}, {"level": "INFO"}])
def test_json_is_placed_by_the_time_that_all_records_have(merge, name, scale, level):
    """A date in one record's data does not replace the logger's time."""
    rows = [{name: (TEN + each) * scale, **level, "message": f"#{each}"} for each in (1, 3, 5)]
    rows[0]["start_time"] = "2026-08-01T08:00:00Z"
    assert order(merge(app=[*map(json.dumps, rows)], proxy=proxy("10:00:02", "10:00:04"))) == [1, 2, 3, 4, 5]


@pytest.mark.parametrize(
    "write",
    [
        json.dumps,
        lambda row: json.dumps(row | {"level": "INFO"}),
        lambda row: " ".join(f"{name}={value}" for name, value in row.items()),
    ],
    ids=["JSON", "JSON with levels", "logfmt"],
)
def test_a_field_that_most_records_lack_is_not_their_time(merge, write):
    """The file is reported as having no times."""
    rows = [{"message": "booked"}, {"message": "booked", "start_time": "2026-08-01T08:00:00Z"}, {"message": "booked"}]
    code, _, errors = merge(app=[*map(write, rows)])
    assert code == 1
    assert "no line has a flocktime timestamp or a readable time" in errors


def shop(*dates, modified=TEN):
    Path("shop").write_text("".join(f"{date} 12:00:00 INFO #{number}\n" for number, date in enumerate(dates, 1)))
    os.utime("shop", (modified, modified))
    return "shop"


@pytest.mark.parametrize("option", ["--since", "--until"])
def test_a_range_that_depends_on_the_order_of_day_and_month_is_refused(merge, option):
    """The message names the remedy, and no line is printed."""
    assert "--time-format" in refusal(merge(shop("03/04/2026"), option, "2026-03-20T00:00Z"))


def test_a_range_is_selected_if_the_order_of_day_and_month_is_known_or_irrelevant(merge):
    """A format, a day above 12 or the modification time decides the order, or both orders select the same records."""
    since = ["--since", "2026-03-20T00:00Z"]
    assert order(merge(shop("03/04/2026"), *since, "--time-format", "%d/%m/%Y %T")) == [1]
    assert order(merge(shop("03/04/2026", "13/04/2026"), *since)) == [1, 2]
    assert order(merge(shop("04/04/2026"), *since)) == [1]
    assert order(merge(shop("05/04/2026"), *since)) == [1]
    assert order(merge(shop("01/02/2026"), *since)) == []
    fourth_of_march = datetime(2026, 3, 4, 13, tzinfo=UTC).timestamp()
    assert order(merge(shop("03/04/2026", modified=fourth_of_march), "--until", "2026-03-20T00:00Z")) == [1]


def iso(seconds):
    return datetime.fromtimestamp(seconds, UTC).isoformat()


HEADER = {"Date": "Mon, 13 Jul 2026 08:00:00 GMT"}
TIME_FIELDS = {
    "one account": lambda n: {"time": f"10:00:0{n}", "created": iso(TEN - 10**7)},
    "in the order of creation": lambda n: {"time": f"10:00:0{n}", "created": iso(TEN - 10**7 + 777 * n)},
    "shuffled": lambda n: {"time": f"10:00:0{n}", "created": iso(TEN - 10**6 * (n % 3 + 1))},
    "a cached response": lambda n: {"started_at": iso(TEN + n), "response": {"headers": HEADER}},
    "a dotted name": lambda n: {"started_at": iso(TEN + n), "http.response.header.date": HEADER["Date"]},
    "an edge server": lambda n: {"EdgeStartTimestamp": iso(TEN + n), "ResponseHeaders": HEADER},
    "created and a local time": lambda n: {"created": TEN + n, "asctime": f"06:00:0{n}"},
    "created and a duration": lambda n: {"created": TEN + n, "time": f"0:00:00.{n}2345"},
    "created and a rising duration": lambda n: {"created": TEN + n, "time": f"00:0{n}:17"},
    "created and rising appointments": lambda n: {"created": TEN + n, "time": f"1{n}:30:00"},
    "an appointment": lambda n: {"created": TEN + n, "date": "2026-08-01T09:30"},
    "only a header": lambda n: {"headers": {"date": f"Mon, 13 Jul 2026 10:00:0{n} GMT"}},
}


@pytest.mark.parametrize("fields", TIME_FIELDS)
def test_data_does_not_beat_the_loggers_time(merge, fields):
    """``created`` and a ``Date`` header place the records only if no other field is a better clock."""
    rows = [json.dumps({**TIME_FIELDS[fields](number), "msg": f"#{number}"}) for number in (1, 3, 5)]
    Path("app").write_text("\n".join(rows))
    os.utime("app", (TEN + 5, TEN + 5))
    assert order(merge("app", proxy=proxy("10:00:02", "10:00:04"))) == [1, 2, 3, 4, 5]


def test_a_field_without_seconds_does_not_beat_a_time_that_most_rows_have(merge):
    """One row lacks the logger's time, and all rows have an appointment."""
    rows = [{"time": iso(TEN + 1), "msg": "#1"}, {"msg": "more"}, {"time": iso(TEN + 3), "msg": "#3"}]
    lines = [json.dumps({**row, "date": "2026-08-01T09:30"}) for row in rows]
    assert order(merge(app=lines, proxy=proxy("10:00:02", "10:00:04"))) == [1, 2, 3, 4]


@pytest.mark.parametrize(
    "form",
    [
        "2026-07-13T10:0{0}Z INFO #{0}",
        "[2026-07-13T12:0{0}+02:00] INFO #{0}",
        '{{"time": "2026-07-13T10:0{0}Z", "msg": "#{0}"}}',
        '{{"time": "20260713T050{0}-0500", "msg": "#{0}"}}',
        '{{"time": "2026-07-13 19:0{0}", "msg": "#{0}"}}',
        "time=2026-07-13T10:0{0}Z msg=#{0}",
    ],
)
def test_an_iso_time_needs_no_seconds(merge, form):
    """Without a zone, such a time is local like any other."""
    lines = [form.format(number) for number in (1, 3)]
    assert order(merge("--timezone", "Asia/Tokyo", app=lines, proxy=proxy("10:02:00", "10:04:00"))) == [1, 2, 3, 4]


@pytest.mark.parametrize("time", ["2026-07-13T10:01:05Z", "2026-07-13 10:01:05,000"])
def test_data_without_seconds_stays_in_its_record(merge, time):
    """The last record of a log lists a forecast, whose times are later than all other records."""
    lines = [f"{time} INFO #1", "2026-07-14T15:00Z rain #1", "2026-07-14T16:00Z sun #1"]
    assert order(merge("--timezone", "UTC", app=lines, proxy=proxy("10:04:00"))) == [1, 1, 1, 2]


@pytest.mark.parametrize("form", ["{} #1", "web-1  | {} INFO #1"])
def test_data_without_seconds_stays_in_a_record_whose_time_resembles_a_wrapper(merge, form):
    """The record's time has the form that ``docker logs --timestamps`` adds, but the rows have no such prefix."""
    prefix = form.partition("{}")[0]
    rows = [f"{prefix}2026-07-14T15:00Z rain #1", f"{prefix}2026-07-14T16:00Z sun #1"]
    lines = [*(form.format(f"2026-07-13T10:0{minute}:05.123Z") for minute in range(3)), *rows]
    assert order(merge("--timezone", "UTC", app=lines, proxy=proxy("10:04:00"))) == [1, 1, 1, 1, 1, 2]


def test_a_log_that_begins_with_data_without_seconds_keeps_its_own_times(merge):
    """Rotation has cut the log inside a forecast."""
    rows = ["2026-07-14T15:00Z rain", "2026-07-14T16:00Z sun"]
    lines = [*rows, "2026-07-13 10:01:05,000 #1", "2026-07-13 10:03:05,000 #3"]
    assert order(merge("--timezone", "UTC", app=lines, proxy=proxy("10:02:00", "10:04:00"))) == [1, 2, 3, 4]


@pytest.mark.parametrize("form", ['{{"time": "{}", "msg": "#{}"}}', "ts={} msg=#{}"])
@pytest.mark.parametrize("seconds", ["9999999999", "1000000000"])
def test_damaged_seconds_are_no_unix_time(merge, form, seconds):
    """The damaged record stays after the record before it."""
    times = {1: "10:01:00", 2: f"10:01:{seconds}", 4: "10:04:00"}
    lines = [form.format(f"2026-07-13T{time}Z", number) for number, time in times.items()]
    assert order(merge("--timezone", "UTC", app=lines, proxy=[form.format("2026-07-13T10:03:00Z", 3)])) == [1, 2, 3, 4]
