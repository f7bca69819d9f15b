"""A level, or a file name that ``grep`` has added, can put a colon directly before a date."""

import os
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from tests.logs.samples import text_of


@pytest.mark.parametrize(
    "form",
    [
        "INFO:%m/%d/%Y %H:%M:%S started",
        "syslog.1:%b %d %H:%M:%S web cron[7]: started",
        "messages:812:%b %d %H:%M:%S web cron[7]: started",
        "812:%b %d %H:%M:%S web cron[7]: started",
        "messages:4812:%b %d %H:%M:%S web cron[7]: started",
        "4812:%b %d %H:%M:%S web cron[7]: started",
        "a.log-%b %d %H:%M:%S web cron[7]: started",
        "syslog-%b %d %H:%M:%S web cron[7]: started",
        "auth.log-2-%b %d %H:%M:%S web cron[7]: started",
        "messages-20261120-2-%b %d %H:%M:%S web cron[7]: started",
        "a.log-4812-%Y-%m-%d %H:%M:%S started",
        "812-%b %d %H:%M:%S web cron[7]: started",
        "getty@tty1.log:%b %d %H:%M:%S web cron[7]: started",
        "a.log:%d %b %Y %H:%M:%S started",
        "a.log:%b %d, %Y %H:%M:%S started",
        "kubelet:I%m%d %H:%M:%S.000000 7 main.go:12] started",
        "logs/catalina.out:%d-%b-%Y %H:%M:%S.000 INFO started",
        "/data/rsyslog/web1/messages:%m/%d/%Y %H:%M:%S started",
        "app.py:12 %b %d %H:%M:%S started",
    ],
)
def test_a_date_after_a_colon_is_read(form, merge):
    """Records of several days alternate with those of another log. A line number is not taken for a day."""
    start = datetime(2025, 11, 20, 9, tzinfo=UTC)
    lines = []
    for step in range(6):
        time = start + timedelta(hours=31 * step)
        lines += [time.strftime(form), f"{time:%Y-%m-%dT%H:%M}:02Z other"]
    Path("found").write_bytes(text_of(lines[::2]))
    written_s = (start + timedelta(days=20)).timestamp()
    os.utime("found", (written_s, written_s))
    code, output, _ = merge("--no-prefix", "found", other=lines[1::2])
    assert (code, output) == (0, text_of(lines))


@pytest.mark.parametrize("label", ["expires", "cert.expires", "Date/Time", "/etc/cert.pem", "catalog/expires"])
def test_a_labelled_date_stays_with_its_record(label, merge):
    """A date after a label such as ``expires:`` is data, so it begins no record."""
    records = []
    for minute in range(10, 34):
        records += [f"shop web-1 main worker 2026-11-20 09:{minute}:00 sold", f"2026-11-20 09:{minute}:02 other"]
    records[10] += f"\n{label}:11/25/2026 12:00:00 coupon"
    code, output, _ = merge("--no-prefix", shop=records[::2], other=records[1::2])
    assert (code, output) == (0, text_of(records))


def test_a_name_with_a_date_stays_with_its_record(merge):
    """Only a log's name or a line number before a hyphen is the prefix of ``grep -C``."""
    records = ["2026-11-20 14:05:07 started", "2026-11-20 14:05:08 deleted", "2026-11-20 14:05:09 done"]
    records[1] += "\nsnapshot-2026-10-01 03:00:00\ndb.log-2026-10-02_03:00:00.gz"
    code, output, _ = merge("--no-prefix", shop=records)
    assert (code, output) == (0, text_of(records))


def test_a_duration_after_the_time_is_no_offset(merge):
    """``+1500ms`` does not mean 15 hours ahead of UTC."""
    records = [f"2026-11-20 14:05:0{second} started" for second in range(4)]
    records[2] = records[2].replace("started", "+1500ms slow query")
    code, output, _ = merge("--no-prefix", shop=records[::2], other=records[1::2])
    assert (code, output) == (0, text_of(records))
