"""The scenarios of the sweep: the messages, the query, and which run of the collector goes through the relay."""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import product
from typing import Any

import flocktime.stream as fs
from tests.kafka_fake.timed_scan import timed_scan

#: Each pump has its own partition, with the same number.
PARTITIONS = (0, 1)
MAX_DELAY_S = 5

#: The times of the messages in minutes, in three parts. The first two parts end within a window, and within a session.
PARTS = (
    [0, 10, *range(120, 150, 5), *range(240, 270, 5)],
    [*range(270, 290, 5), 360, 365],
    [370, 375, 600],
)
#: The filter omits these minutes. A trimmed topic begins with the second of them, and the third closes all windows.
_OMITTED = (0, 10, 600)
#: A full hour.
_BEGINNING_MS = 1_700_002_800_000
#: A trimmed topic begins at these offsets in the first and in the second run. No open window needs an earlier message.
FIRST_OFFSETS = (1, 8)

#: Each time limit of the client is shorter than the delay of a late reply.
_LIMITS = {
    "max.poll.interval.ms": 8000,
    "socket.timeout.ms": 5000,
    "api.version.request.timeout.ms": 5000,
    "reconnect.backoff.max.ms": 1000,
}
_CLASSIC = _LIMITS | {"session.timeout.ms": 6000, "heartbeat.interval.ms": 1000}


@dataclass(frozen=True)
class Scenario:
    """A collector runs twice, and stops in the middle of open windows.

    Attributes:
        has_sessions: Whether the query has sessions instead of tumbling windows.
        is_scan: Whether the query is a scan with timers, whose trials have their own messages.
        fails_resume: Whether the second run goes through the relay, instead of the first run.
        is_trimmed: Whether old messages are deleted before each run, as retention does.
        has_second_member: Whether the first collector keeps running, so that the second run takes a partition from it.
        in_postgresql: Whether the table is in PostgreSQL instead of SQLite.
        config: The settings of the client.
    """

    name: str
    has_sessions: bool = False
    is_scan: bool = False
    fails_resume: bool = True
    is_trimmed: bool = False
    has_second_member: bool = False
    in_postgresql: bool = False
    config: dict[str, Any] = field(default_factory=_CLASSIC.copy)

    def query(self) -> fs.Query:
        if self.is_scan:
            return timed_scan()
        window = fs.Session(900) if self.has_sessions else fs.Tumbling(3600)
        stream = fs.Stream(time="at", unit="ms", max_delay=MAX_DELAY_S).filter(lambda record: record["is_wanted"])
        return stream.window(window, by="pump").agg(n=fs.count())


def records(minutes: list[int]) -> list[dict[str, Any]]:
    """One record of each pump for each minute."""
    return [
        {"pump": pump, "at": _BEGINNING_MS + 60_000 * minute, "is_wanted": minute not in _OMITTED}
        for minute, pump in product(minutes, PARTITIONS)
    ]


def rejected(minutes: list[int]) -> list[tuple[int, str, Any, int]]:
    """The messages that follow the records of a part, each as its partition, its aside's reason, its value and its time."""
    ms = _BEGINNING_MS + 60_000 * minutes[-1]
    found = []
    for pump in PARTITIONS:
        found.append((pump, "bad", b"not JSON", ms))
        found.append((pump, "late", {"pump": pump, "at": 1, "is_wanted": True}, ms))
    return found


#: CI runs only this scenario.
DEFAULT = Scenario("tumbling-resume")

SCENARIOS = [
    DEFAULT,
    Scenario("tumbling-resume-trimmed", is_trimmed=True),
    Scenario("tumbling-first", fails_resume=False),
    Scenario("tumbling-first-trimmed", fails_resume=False, is_trimmed=True),
    Scenario("sessions-resume", has_sessions=True),
    Scenario("sessions-resume-trimmed", has_sessions=True, is_trimmed=True),
    Scenario("sessions-first", has_sessions=True, fails_resume=False),
    Scenario("sessions-first-trimmed", has_sessions=True, fails_resume=False, is_trimmed=True),
    Scenario("second-member", has_second_member=True),
    # Both partitions share transactions, which lock them one by one, unlike in SQLite.
    Scenario("postgresql-sessions", has_sessions=True, has_second_member=True, in_postgresql=True),
    # With this protocol, the broker sets the session timeout and the heartbeat interval.
    Scenario("consumer-protocol", config=_LIMITS | {"group.protocol": "consumer"}),
    Scenario("scan-resume", is_scan=True),
    Scenario("scan-first", is_scan=True, fails_resume=False, in_postgresql=True),
]

#: Each fetch returns only one part of the messages, so the leaders can move between two parts.
THREE_BROKERS = Scenario("three-brokers", config=_CLASSIC | {"max.partition.fetch.bytes": 1})
