"""The filters of ``flocktime merge``, its colours and its messages."""

from __future__ import annotations

import os
import re
import sys
from contextlib import redirect_stderr
from pathlib import Path

import pytest

from flocktime import Clock, Timestamp
from flocktime._logs import files
from flocktime.cli._shared.time_range import instant, time_range
from flocktime.cli.merge.options import zone_rule
from flocktime.integrations._shared import receiving
from flocktime.integrations._shared.refusals import RefusalLog
from flocktime.integrations.headers import extract
from tests.logs.samples import TRACEBACK, at_s, text_of

ERROR = [f"{at_s(5)} ERROR", *TRACEBACK]
LOG = [f"{at_s(0)} first", *ERROR, f"{at_s(9)} last"]


@pytest.mark.parametrize(
    "options",
    [
        ["--grep", "ERROR$"],
        ["--grep", "(?i)keyerror"],
        ["--since", at_s(1).to_datetime().isoformat(), "--until", str(at_s(5))],
    ],
)
def test_filters_keep_whole_records(options, merge) -> None:
    """Any line of a record can match."""
    assert merge("--no-prefix", *options, a=LOG) == (0, text_of(ERROR), "")


def test_an_empty_range_is_an_error(merge) -> None:
    """Empty output would look as if nothing had happened."""
    code, output, errors = merge("--since", "5m", "--until", "15m", a=LOG)
    assert (code, output) == (2, b"") and "Swap" in errors


def test_each_source_has_a_colour_on_a_terminal(merge, monkeypatch) -> None:
    """The text is the same as with ``NO_COLOR``."""
    logs = {"a": LOG, "b": [f"[pod/{pod}/app] {line}" for pod in "xy" for line in LOG]}
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    coloured = merge(**logs)[1]
    assert len(set(re.findall(rb"^\x1b\[\d+m", coloured, re.MULTILINE))) == 3
    monkeypatch.setenv("NO_COLOR", "1")
    assert merge(**logs)[1] == re.sub(rb"\x1b\[\d+m", b"", coloured)


def test_a_line_beyond_the_limit_is_reported(merge, monkeypatch) -> None:
    """None of its bytes is lost."""
    monkeypatch.setattr(files, "MAX_LINE_BYTES", 1 << 20)
    lines = [LOG[0] + "x" * (3 << 20), LOG[-1]]
    code, output, errors = merge("--no-prefix", a=lines)
    assert code == 1 and "limit of 1 MiB" in errors
    assert output.replace(b"\n", b"").decode() == "".join(lines)


def test_a_rejection_is_reported(merge, caplog, monkeypatch) -> None:
    """The command recognises the warning that a service really logs."""
    monkeypatch.setattr(receiving, "_refusals", RefusalLog())  # Earlier tests may have used up the rate limit.
    clock = Clock()
    extract(clock, {"flocktime": Timestamp(clock.now().physical_us + 10**10, node=Clock().node).to_hex()})
    code, _, errors = merge(a=[f"{clock.now()} {message}" for message in caplog.messages])
    assert code == 0 and "has rejected timestamps" in errors


def written(lines, at):
    """The name of a log that was last modified at this timestamp."""
    Path("a").write_bytes(text_of(lines))
    os.utime("a", (at.physical_us / 1e6,) * 2)
    return "a"


def test_an_omitted_crash_is_reported(merge) -> None:
    """It has no time, and may have happened within the range."""
    assert "later crash" in merge("--since", str(at_s(5)), written([LOG[0], *TRACEBACK], at_s(6)))[2]


def test_a_file_from_before_the_range_has_no_crash_in_it(merge) -> None:
    """Its last traceback is older than its modification time."""
    assert merge("--since", str(at_s(5)), written([LOG[0], *TRACEBACK], at_s(4)))[1] == b""


@pytest.mark.parametrize("prefix", ["", "[pod/worker/app] "])
def test_a_crash_stays_in_its_range(prefix, merge) -> None:
    """That holds after a restart too, but not for the traceback of an earlier record."""
    crash = [prefix + line for line in ("panic: no paper", "goroutine 1 [running]:", f"{at_s(60)} restarted")]
    other = [f"[pod/other/app] {at_s(20)} busy"] if prefix else []
    lines = [*(prefix + line for line in LOG), *other, *crash]
    assert merge("--no-prefix", "--since", str(at_s(30)), written(lines, at_s(60)))[1] == text_of(crash)


@pytest.mark.parametrize("zone", ["UTC", "UTC+13:00", "America/Los_Angeles"])
@pytest.mark.parametrize(
    "typed",
    [
        "%H:%M", "%H:%M:%S,000", "%I:%M%p", "%Y-%m-%d %H:%M", "%Y/%m/%d %H:%M:%S", "[%d/%b/%Y:%H:%M:%S %z]", "%b %d %H:%M:%S",
        "%d %b %Y %H:%M:%S.000", "%a %b %d %Y %H:%M:%S GMT%z", "%b %d, %Y %I:%M:%S %p", "I%m%d %H:%M:%S.000000",
    ],
)  # fmt: skip
def test_times_as_people_type_them(typed, zone, merge) -> None:
    """A missing date comes from the end of the logs, and a note says how a time without a zone was read."""
    hours = [Timestamp((498_720 + hour) * 3600 * 10**6) for hour in range(48)]
    since, until = (hours[hour].to_datetime().astimezone(zone_rule(zone)[1]).strftime(typed) for hour in (25, 46))
    _, output, errors = merge("--no-prefix", "--timezone", zone, "--since", since, "--until", until, a=hours)
    assert output == text_of(hours[25:47])
    assert (zone in errors) == ("%z" not in typed)


@pytest.mark.parametrize(
    "typed", ["90m", "1h30m", "1.5h", "90 minutes ago", "1 hour 30 min ago", "1795400000", "1795400000000"]
)
def test_ages_and_unix_times(typed, monkeypatch) -> None:
    """They need no note."""
    monkeypatch.setattr("time.time", lambda: 1_795_400_000 + 5400)
    assert time_range(instant(typed), None, None, 0)[:3] == (1_795_400_000_000_000, float("inf"), "")


def test_one_line_for_each_kind_of_note(merge) -> None:
    """Problems come last, with advice that fits the file."""
    ordinary = {f"pod{number}": ["2026-11-23 03:00:00 INFO started"] for number in range(50)}
    routine, of_json, of_pods = merge(a=['{"msg": "done"}'], b=["[pod/job/app] done"] * 3, **ordinary)[2].splitlines()
    assert "42 more" in routine and '"time" field' in of_json and "--timestamps" in of_pods


def test_notes_precede_the_output_for_a_pager(merge, monkeypatch) -> None:
    """Afterwards, they would overwrite its screen."""
    monkeypatch.setattr("flocktime.cli.merge.command.may_be_paged", lambda: True)
    with redirect_stderr(sys.stdout):
        note, line = merge(a=["2026-11-23 03:00:00 INFO started"])[1].splitlines()
    assert note.startswith(b"flocktime merge") and line.endswith(b"started")


def test_binary_files_in_a_directory(merge, tmp_path) -> None:
    """They are skipped with a note. A log that begins with a hole is still a log."""
    truncated = bytes(5000) + text_of(LOG * 3)
    for name, content in {
        "wtmp": b"\x07\0\0\0pts/0".ljust(384, b"\0") * 3,
        "lastlog": bytes(999),
        "app": truncated,
    }.items():
        (tmp_path / name).write_bytes(content)
    code, output, errors = merge("--no-prefix", ".")
    assert (code, len(output)) == (0, len(truncated)) and "lastlog, wtmp: skipped" in errors


@pytest.mark.parametrize(
    "text", ["20260101221500Z", "20260101231500+0100", "202601012215", "2026-01-01 10:15:00.000000 PM +00:00"]
)
def test_a_range_reads_compact_times_and_pm(text, merge) -> None:
    """Both ends mean 22:15, although ``fromisoformat`` misreads or refuses them."""
    lines = [f"2026-01-01T22:{minute}:00Z INFO served" for minute in (14, 15, 16)]
    assert merge("--no-prefix", "--since", text, "--until", text, a=lines)[1] == text_of(lines[1:2])
