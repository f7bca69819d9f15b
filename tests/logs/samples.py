"""Times and lines for the logs of tests."""

from __future__ import annotations

import re
from datetime import UTC, datetime, timedelta

from flocktime import Timestamp
from tests.stamps import NOW_US


def at_us(offset_us: int) -> Timestamp:
    return Timestamp(NOW_US + offset_us, node=0xABC)


def text_of(lines: list[str]) -> bytes:
    return "".join(f"{line}\n" for line in lines).encode()


#: Default formats. ``t`` is the time in UTC, and ``local`` is two hours later.
LAYOUTS = {
    "nginx access": '10.0.0.7 - - [{local:%d/%b/%Y:%H:%M:%S} +0200] "GET /{n} HTTP/1.1" 200 612',
    "nginx error": "{t:%Y/%m/%d %H:%M:%S} [error] 7#7: *{n} connect() failed",
    "postgresql": "{t:%Y-%m-%d %H:%M:%S}.000 UTC [412] ERROR:  key {n} expired at 2020-01-01 00:00:00",
    "redis": "1:M {t:%d %b %Y %H:%M:%S}.000 * {n} changes",
    "syslog": "{t:%b %d %H:%M:%S} host-1 kernel: killed {n}",
    "asctime": "{t:%Y-%m-%d %H:%M:%S},000 INFO event {n}",
    "javascript": "{local:%a %b %d %Y %H:%M:%S} GMT+0200 event {n}",
    "java": "{t:%b %d, %Y %I:%M:%S %p} org.apache.Catalina load {n}",
    "short hour": "{local:%Y-%m-%d} {local.hour}:{local:%M:%S} +0200 event {n}",
    "grep": "app.log:{t:%Y-%m-%d %H:%M:%S},000 INFO event {n}",
    "host first": "node123 {t:%b %d %H:%M:%S} event {n}",
    "logfmt": "level=info since=2020-01-01T00:00:00Z ts={t:%Y-%m-%dT%H:%M:%S}Z msg={n}",
    "sql": "{t:%Y-%m-%d %H:%M:%S}.000 UTC [412] STATEMENT:  select {n} where version > '" + f"{at_us(0)}'",
    "json": '{{"msg": "event {n}", "time": "{t:%Y-%m-%dT%H:%M:%S}Z"}}',
    "containerd": "{local:%Y-%m-%dT%H:%M:%S}.000000000+02:00 stderr F event {n}",
    "compose": "db-1  | {t:%Y-%m-%dT%H:%M:%S}.000000000Z event {n}",
}
TRACEBACK = ["Traceback (most recent call last):", '  File "stock.py", line 7', "KeyError: 2020-01-01 00:00:00"]


def at_s(seconds):
    return at_us(round(seconds * 1e6))


def ordinary(layout, seconds):
    time = at_s(seconds).to_datetime()
    return LAYOUTS[layout].format(t=time, local=time + timedelta(hours=2), n=seconds)


START = datetime(2025, 12, 31, 23, 52, tzinfo=UTC)


def at(step):
    return START + timedelta(minutes=2 * step)


def stamped(step):
    return f"00000_{at(step):%Y-%m-%dT%H:%M:%S.%f}Z_0000_eb8c49386e19 ~{step}"


def steps(output):
    return [int(line.split(b"~")[1]) for line in output.splitlines() if b"~" in line]


TICKS = [stamped(step) for step in range(0, 9, 2)]


def order(result):
    """The numbers after ``#`` in the output of a merge that has succeeded."""
    code, output, errors = result
    assert code == 0, errors
    return [int(number) for number in re.findall(rb"#(\d+)", output)]


def refusal(result):
    """The message of a merge that has printed nothing."""
    code, output, errors = result
    assert (code, output) == (2, b"")
    return errors
