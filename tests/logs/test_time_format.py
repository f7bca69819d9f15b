"""``flocktime merge --time-format``."""

import io
import re
import sys
from datetime import timedelta, timezone
from pathlib import Path

import pytest

from tests.logs.samples import START, TICKS, at, stamped, steps


@pytest.mark.parametrize("is_newest_first", [False, True])
@pytest.mark.parametrize(
    "form",
    [
        "%Y%m%d%H%M%S", "%y%m%d %H:%M:%S", "end=%d/%m/%Y %H.%M.%S,%f", "%d.%m. %Hh%M", "end=%H:%M:%S", "%c", "%Y-%j %H%M",
        "%A, %B %d %I:%M %p", "%G-W%V-%u %R", "end=%FT%T%z", "%Y年%m月%d日 %H時%M分", "100%% (%H:%M %Z)",
    ],
)  # fmt: skip
def test_the_first_match_places_a_record_across_new_year(merge, form, is_newest_first):
    """Other times in a line have no effect, whatever the format leaves open."""

    def written(step):
        return at(step).astimezone(timezone(timedelta(hours=9), "JST")).strftime(form)

    lines = [f"2020-01-01 00:00:00 INFO {written(n)} next {written(99)} ~{n}\ndetail ~{n}" for n in (1, 3, 5, 7)]
    zone = "UTC-03:00" if "%z" in form.lower() else "UTC+09:00"
    if is_newest_first:
        lines.reverse()
    code, output, _ = merge("--time-format", f"app={form}", "--timezone", zone, app=lines, ticks=TICKS)
    assert (code, steps(output)) == (0, [0, 1, 1, 2, 3, 3, 4, 5, 5, 6, 7, 7, 8])


@pytest.mark.parametrize("form", ["end=%H.%M", "=end=%H.%M", "-=end=%H.%M", "%d/%m end=%H.%M", "ms=%s%f"])
def test_stdin_without_a_year_is_selected_by_time(merge, monkeypatch, form):
    """A pipe is dated like a file, and a format may contain an equals sign."""
    text = "".join(f"{at(n):%d/%m end=%H.%M} ms={at(n).timestamp():.0f}000 ~{n}\n" for n in (1, 3, 5, 7))
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(text.encode())))
    code, output, _ = merge(f"--time-format={form}", "--since", at(3).isoformat(), "-", ticks=TICKS)
    assert (code, steps(output)) == (0, [3, 4, 5, 6, 7, 8])


def test_a_format_for_a_file_overrides_the_general_format_in_a_directory(merge):
    """Each file gets its own order of day and month, and an impossible date is no match."""
    Path("logs/day=1").mkdir(parents=True)
    Path("logs/day=1/a.log").write_text("01.02.2024 ~1\n30.02.2024 and 01.01.0001 are no times, 01.03.2024 ~3\n")
    Path("logs/b.log").write_text("01.03.2024 ~0\n02.29.2024 ~2\n")
    code, output, _ = merge("--time-format", "day=1/*.log=%d.%m.%Y", "--time-format", "%m.%d.%Y", "logs")
    assert (code, steps(output)) == (0, [0, 1, 2, 3])


def test_timestamps_take_precedence_and_show_the_zone(merge):
    """The format places only the lines without a timestamp."""
    lines = [f"{stamped(1)}~ 01:54:00", "01:58:00 ~3", f"{stamped(5)}~ 09:00:00", "02:06:00 ~7"]
    assert steps(merge("--time-format", "app=%T", app=lines, ticks=TICKS)[1]) == list(range(9))


@pytest.mark.parametrize(
    "lines",
    [
        ["a-1  | end 23h54 ~1", "b-1  | end 23h58 ~3", "a-1  | detail ~1"],
        ['{"time":"2020-01-01T00:00:00Z","log":"%s~"}' % text for text in ("end 23h54 ~1", "~1", "end 23h58 ~3")],  # noqa: UP031
        ["time,message", 'end 23h54,"~1', 'detail ~1~"', "end 23h58,~3"],
    ],
)
def test_a_wrapped_line_without_a_match_continues_its_own_source(merge, lines):
    """Prefixes and rows keep their records together."""
    assert steps(merge("--time-format", "app=end %Hh%M", app=lines, ticks=TICKS)[1]) == [0, 1, 1, 2, 3, 4, 6, 8]


def test_no_other_layout_is_learnt_and_a_note_says_so(merge):
    """A detectable time does not begin a record, however often it occurs."""
    lines = ["23h54 ~1", *[f"{at(5):%Y-%m-%d %H:%M:%S} INFO ~1"] * 30]
    _, output, notes = merge("--time-format", "app=%Hh%M", app=lines, ticks=TICKS)
    assert steps(output) == sorted(steps(output))
    assert "--time-format does not match (30)" in notes


@pytest.mark.parametrize("form", ["", "yyyy-MM-dd", "%Q", "%H:%M%", "%Y-%m-%d %H:%m", "%I:%M", "%d %H:%M", "%S"])
def test_an_invalid_format_is_rejected(merge, form):
    """The message quotes the format, and nothing is merged."""
    code, output, notes = merge("--time-format", form, app=TICKS)
    assert (code, output) == (2, b"")
    assert f"--time-format {form!r} is invalid" in notes


@pytest.mark.parametrize("form", ["%Hh%M", "misspelt=%T"])
def test_a_format_without_a_match_is_reported_and_loses_no_line(merge, form):
    """Detection does not take over silently."""
    code, output, notes = merge("--time-format", form, app=["2025-12-31 23:54:00 INFO ~1"])
    assert (code, steps(output)) == (1, [1])
    assert f"app: --time-format {form!r} matches no line" in notes


def test_a_misspelt_file_is_not_hidden_by_another_format(merge):
    """An unknown file name is an error even if the other format fits."""
    code, _, notes = merge("--time-format", "misspelt=%T", "--time-format", "%R", app=["23:54:00"])
    assert code == 2
    assert "'misspelt=%T' applies to no log" in notes


@pytest.mark.parametrize(
    "lines", [["23h54 up"], [*TICKS, "the job ended at 03:00:00"], [f"a-1  | {TICKS[0]}", "b-1  | 23h54"]]
)
def test_notes_about_unread_times_name_the_flag(merge, lines):
    """Each kind of unread time leads the user to the flag."""
    assert "--time-format" in merge(app=lines)[2]


@pytest.mark.parametrize("form", ["%F %T", "[%F %T]", "%FT%T%z"])
@pytest.mark.parametrize("wrapper", ["%s", "web-1  | %s", '{"log":"%s~\\n","stream":"stdout"}'])
def test_a_caret_keeps_a_date_in_its_traceback(merge, wrapper, form):
    """A leading ``^`` also matches after a wrapper's prefix, and a note recommends it."""
    texts = [f"{at(1):{form}} ERROR ~1", "    ^^^ ~2", f"KeyError: {at(-99):{form}} ~3", f"{at(2):{form}} INFO ~4"]
    lines = [wrapper % text for text in texts]
    assert "only after other text (1)" in merge("--time-format", form.strip("[]"), app=lines)[2]
    _, output, notes = merge("--time-format", f"^{form}", app=lines)
    assert steps(output) == [1, 2, 3, 4]
    assert "other text" not in notes


def test_a_caret_in_the_log_is_literal_text(merge):
    """The caret still selects a column, even if lines begin with another time."""
    lines = ["10:00^10:05 ~2", "09:00 detail ~3", "10:01^10:02 ~1"]
    assert steps(merge("--time-format", "^%R", app=lines)[1]) == [1, 2, 3]


@pytest.mark.parametrize(
    ("form", "time", "ignored"),
    [
        ("%R", "03:04:05", [(":05", "%S")]),
        ("%T", "03:04:05,200 pm +01:00", [(",200 pm +01:00", "%f and %p and %z")]),
        ("%T", "03:04:05.123456789+05:30", [(".123456789+05:30", "%f and %z")]),
        ("%T", "03:04:05\u202fPM CET", [("PM CET", "%p and %Z")]),
        ("%T", "03:04:05 GMT+0100", [("GMT+0100", "%Z and %z")]),
        ("%T", "03:04:05 GMT+8", [("GMT+8", "%Z")]),
        ("%T", "03:04:05 p. m.", [("p. m.", "%p")]),
        ("%T", "03:04:05 pm-1", []),
        ("%T", "03:04:05 ESTABLISHED", []),
        ("%T.%f", "03:04:05.100,200", []),
        ("%T %z", "03:04:05 +0100 CET", []),
        ("%T%z", "03:04:05Z,200", []),
        ("%R", "03:04,200", []),
        ("%T", "03:04:05 -12.5", []),
        ("%T", "03:04:05 GMT+0000", []),
    ],
)
def test_a_note_names_each_ignored_part_of_a_time_and_its_code(merge, form, time, ignored):
    """The time of a wrapper is examined too, and words of the message cause no note."""
    notes = merge("--time-format", f"%FT{form}", app=[f"2026-01-02T{time} stdout F done"])[2]
    assert re.findall(r"ignores text such as '(.*?)'.* with (.*)\.", notes) == ignored


@pytest.mark.parametrize(("form", "rest"), [("%s", " -12 dBm"), ("%s%f", "000 CET"), ("%s", ".5")])
def test_only_a_fraction_after_unix_time_is_reported(merge, form, rest):
    """No zone can change the meaning of Unix time."""
    notes = merge("--time-format", form, app=[f"1767225600{rest}"])[2]
    assert ("ignores text" in notes) == (rest == ".5")


@pytest.mark.parametrize("zone", [None, "UTC", "UTC+01:00", "Europe/London"])
@pytest.mark.parametrize("form", ["%FT%TZ", "%b %d %T UTC %Y"])
def test_a_literal_utc_is_reported_only_if_another_zone_applies(merge, form, zone):
    """Times that are read as UTC anyway need no note."""
    options = ["--timezone", zone] if zone else []
    notes = merge("--time-format", form, *options, app=[f"end={START:{form}}"])[2]
    assert ("--time-format" in notes) == (zone not in (None, "UTC"))


@pytest.mark.parametrize(
    ("form", "times"),
    [
        ("%R %p", ["12:30 AM", "00:40 AM", "9:00 am", "12:30 PM", "01:00 PM", "13:10 PM", "1:20 pm"]),
        ("%R %Z", ["10:00 +05:45", "10:00 +05:30", "04:40 UTC"]),
        ("%R %Z", ["04:55 UTC", "10:00 +05:10.0.0.7", "05:05 UTC"]),  # An IPv4 address follows the offset.
    ],
)
def test_pm_and_the_minutes_of_an_offset_are_applied(merge, form, times):
    """``%p`` works beside ``%H``, and ``%Z`` reads an offset with a colon."""
    lines = [f"2026-01-02 {time} ~{step}" for step, time in enumerate(times)]
    assert steps(merge("--time-format", f"%F {form}", a=lines[::2], b=lines[1::2])[1]) == list(range(len(times)))


@pytest.mark.parametrize("form", ["%T.%L", "%T.%3N"])
def test_the_error_for_another_code_of_a_fraction_names_ours(merge, form):
    """Users of Ruby and ``date`` are led to ``%f``."""
    assert "%f is a fraction" in merge("--time-format", form, app=TICKS)[2]
