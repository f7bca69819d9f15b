"""A log that cannot be judged is refused with its line and a reason that names the offending value."""

# pytest: slow

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from flocktime.replay import Limits, LogError, read_log
from tests.reach import sometimes

from .logs import recorded, replayed

if TYPE_CHECKING:
    from pathlib import Path
    from random import Random

SPAN: dict[str, Any] = {"traceId": "1", "id": "2", "timestamp": 5}


def span(**fields: Any) -> str:
    return json.dumps([SPAN | fields])


def pairs(*events: str) -> str:
    return "".join(f"{event}\nx\n" for event in events)


#: name: (text, line of the error, part of the reason)
CASES: dict[str, tuple[str, int | None, str]] = {
    # Neither format.
    "empty": ("", None, "the log is empty"),
    "blank": (" \n\n", None, "the log is empty"),
    "prose": ("Dear reader,\nthere is no clock here.\n", 1, "unknown format: only traces as JSON (OTLP, Jaeger, Zipkin"),
    "JSON log": ('{"time": "12:00", "text": "paid"}', 1, "unknown format: only traces as JSON"),
    "JSON log with a level": ('{"level": "info", "text": "paid"}', 1, "an ordinary log, not a trace: only traces as JSON"),
    "JSON log with trace ids": ('{"msg": "paid", "trace_id": "1", "span_id": "2"}', 1, "an ordinary log, not a trace"),
    "open brackets": ("[" * 50, 1, "invalid JSON: the file ends in the middle of a document"),
    # The lines of a log.
    "text is missing": (pairs('a {"a":1}') + 'a {"a":2}\na {"a":3}\nx\ny\n', 4, "expected the text of an event"),
    "text runs into its clock": ('x\nb {"b":1}\ny9b {"b":2}\nz\na {"a":1}\n', 3, "the clock of an event of 'y9b' names only 'b'"),
    "several executions": (r"(?<host>h) (?<clock>c)\n(?<event>e)" "\n^==\n" + pairs('a {"a":1}'), 2, "executions"),
    # A clock by itself.
    "bad JSON": (pairs('a {"a":1,}'), 1, "the vector clock must be a JSON object"),
    "bad JSON in one line": ('a {"a" 1} x\n', 1, "the vector clock must be a JSON object"),
    "bad JSON between events": (
        'a {"a":1} x\na {"a" 2} y\na {"a":3} z\n',
        3,
        "event 2 is missing; 1 line(s) with an invalid vector clock taken as text, first at line 2: the vector clock must be",
    ),
    "host twice": (pairs('a {"a":1, "a":2}'), 1, "an object has the name 'a' twice"),
    "no own entry": (pairs('a {"a":1}', 'b {"a":1}'), 3, "the clock of an event of 'b' names only 'a'"),
    "negative": (pairs('a {"a":1, "b":-1}'), 1, "the entry for 'b' must be from 0 to 2^63 - 1, not -1"),
    "fraction": (pairs('a {"a":1.5}'), 1, "the entry for 'a' must be a whole number, not 1.5"),
    "truth": (pairs('a {"a":true}'), 1, "the entry for 'a' must be a whole number, not true"),
    "text for a number": (pairs('a {"a":"1"}'), 1, "the entry for 'a' must be a whole number, not '1'"),
    "not a number": (pairs('a {"a":NaN}'), 1, "the entry for 'a' must be a whole number, not NaN"),
    "thousands of digits": (pairs(f'a {{"a":{"9" * 5000}}}'), 1, "the vector clock must be a JSON object"),
    "own entry of zero": (pairs('a {"a":0}'), 1, "has 0 as its own entry"),
    # The clocks together.
    "event twice": (pairs('a {"a":1}', 'a {"a":1}'), 3, "event 1 of 'a' is in the log twice: also on line 1"),
    "two runs": ("=== Execution #1 ===\n".join(["", *[pairs('a {"a":1}', 'b {"b":1}')] * 2]), 7, "several executions, split it"),
    "gap": (pairs('a {"a":1}', 'a {"a":3}'), 3, "event 3 of 'a' follows event 1: event 2 is missing"),
    "does not begin at 1": (pairs('a {"a":2}'), 1, "event 1 is missing"),
    "far gap": (pairs('a {"a":1}', f'a {{"a":{10**18}}}'), 3, "event 2 is missing"),
    "unknown host": (pairs('a {"a":1, "b":1}'), 1, "event 1 of 'b', but the log has 0 events of it"),
    "unknown event": (pairs('a {"a":1, "b":9}', 'b {"b":1}'), 1, "event 9 of 'b', but the log has 1 events of it"),
    "forgets": (pairs('b {"b":1}', 'b {"b":2}', 'a {"a":1, "b":2}', 'a {"a":2, "b":1}'), 7, "previous event knew 2"),
    "forgets a host": (pairs('b {"b":1}', 'a {"a":1, "b":1}', 'a {"a":2}'), 5, "knows no event of 'b'"),
    "not merged": (pairs('c {"c":1}', 'b {"b":1, "c":1}', 'a {"a":1, "b":1}'), 5, "which knew event 1 of 'c'"),
    "cycle": (pairs('a {"a":1, "b":1}', 'b {"b":1, "a":1}'), 1, "the causal order is a cycle"),
    # Zipkin: the JSON.
    "cut JSON": ('[\n{"traceId": "1",', 2, "invalid JSON: the file ends in the middle of a document"),
    "no span": ("[]", 1, "the log has no spans"),
    "no span in a trace": ("[[],[]]", 1, "the log has no spans"),
    "a number for a span": ("[[],\n7]", 1, "a span must be a JSON object, not 7"),
    "deep": ('[{"a":' + "[" * 100_000, 1, "JSON"),
    # Zipkin: the spans.
    "Zipkin v1": (span(binaryAnnotations=[]), 1, "the span is in the format Zipkin v1"),
    "Zipkin v1 annotation": (span(annotations=[{"timestamp": 1, "value": "cs", "endpoint": {}}]), 1, "Zipkin v1"),
    "no trace": ('[{"id": "1"}]', 1, "the span has no traceId"),
    "no id": ('[{"traceId": "1"}]', 1, "the span has no id"),
    "id is no hex": (span(id="xyz"), 1, "id must be 1 to 16 hexadecimal digits, not 'xyz'"),
    "id too long": (span(id="1" * 17), 1, "id must be 1 to 16 hexadecimal digits"),
    "id is a number": (span(id=2), 1, "id must be a string, not 2"),
    "negative timestamp": (span(timestamp=-5), 1, "timestamp must be from 0 to "),
    "timestamp far ahead": (span(timestamp=9_000_000_000_000_000_000), 1, "timestamp must be from 0 to "),
    "nothing happened": (span(timestamp=0), 1, "no span has a timestamp"),
}  # fmt: skip


@pytest.mark.parametrize("name", CASES)
def test_malformed(name: str) -> None:
    """The error has the line and a short, printable reason that names what is wrong."""
    text, line, reason = CASES[name]
    with pytest.raises(LogError) as refusal:
        replayed(text)
    assert reason in refusal.value.reason
    assert refusal.value.line == line
    assert refusal.value.reason.isprintable()
    assert len(refusal.value.reason) < 400


@pytest.mark.parametrize(
    ("pattern", "text", "reason"),
    [
        (r"(?<host>q?)(?<event>e)(?<clock>.*)", "e{}", "the pattern's group 'host' matched nothing"),
        (r"(?<host>h) (?<clock>c)?(?<event>e)", "h e", "the vector clock must be a JSON object"),
        (r"(?<host>h) (?<clock>c) (?<event>e)", "nothing of the kind", "the log has no events"),
        (r"(?<host>h) (?<clock>.*) (?<event>e)", "h [1] e", "the vector clock must be a JSON object: found a list"),
    ],
)
def test_malformed_by_pattern(pattern: str, text: str, reason: str) -> None:
    """The values that a user's pattern finds are checked like those of any other layout."""
    with pytest.raises(LogError) as refusal:
        recorded(text, pattern=pattern)
    assert reason in refusal.value.reason


@pytest.mark.parametrize("text", [pairs(*(f'a {{"a":{k}}}' for k in range(1, 9))), span(duration=1, annotations=[
    {"timestamp": k, "value": "x"} for k in range(1, 7)])])  # fmt: skip
def test_limits(text: str, tmp_path: Path) -> None:
    """Logs at a limit are read; one event or one byte more is refused with the limit that must be raised."""
    assert len(recorded(text, limits=Limits(max_events=8)).events) == 8
    with pytest.raises(LogError, match="more than 7 events: raise max_events"):
        recorded(text, limits=Limits(max_events=7))
    path = tmp_path / "log"
    path.write_text(text.ljust(1 << 20))
    assert len(read_log(path, limits=Limits(max_mib=1)).events) == 8
    path.write_text(text.ljust(1 + (1 << 20)))
    with pytest.raises(LogError, match="larger than 1 MiB: raise max_mib"):
        read_log(path, limits=Limits(max_mib=1))


def test_a_limit_beyond_memory(tmp_path: Path) -> None:
    """A limit that exceeds the memory does no harm, since only the file is read."""
    path = tmp_path / "log"
    path.write_text(pairs('a {"a":1}'))
    assert len(read_log(path, limits=Limits(max_mib=1 << 40)).events) == 1


def test_too_many_clock_entries() -> None:
    """The entries of all vector clocks are limited together; the error names the limit and the line."""
    text = pairs('a {"a":1}', 'b {"b":1, "a":1}', 'c {"c":1, "b":1, "a":1}')
    assert len(recorded(text, limits=Limits(max_clock_entries=6)).events) == 3
    with pytest.raises(LogError, match="more than 5 entries in the vector clocks") as refusal:
        recorded(text, limits=Limits(max_clock_entries=5))
    assert refusal.value.line == 5


def test_unreadable_files(tmp_path: Path) -> None:
    """For a missing file or a folder the error has the reason of the operating system."""
    with pytest.raises(LogError, match="No such file"):
        read_log(tmp_path / "missing")
    with pytest.raises(LogError, match="directory"):
        read_log(tmp_path)


def test_too_many_processes() -> None:
    """A log with more than 4,096 processes is refused in both formats: its host column is probably misread."""
    hosts = [f"h{number}" for number in range(4097)]
    with pytest.raises(LogError, match="more than 4096 hosts"):
        replayed(pairs(*(f'{host} {{"{host}":1}}' for host in hosts)))
    spans = [SPAN | {"id": f"{at:x}", "localEndpoint": {"serviceName": host}} for at, host in enumerate(hosts, 1)]
    with pytest.raises(LogError, match="more than 4096 processes"):
        replayed(json.dumps(spans))


def test_damaged_logs_are_refused_or_judged(rng: Random, campaign: bool) -> None:
    """After random changes to a good log it is either refused as malformed or replayed without contradiction."""
    good = [
        pairs('a {"a":1}', 'b {"b":1, "a":1}', 'c {"c":1, "a":1, "b":1}', 'a {"a":2, "c":1, "b":1}'),
        '2026-01-01 00:00:00.5 x\na {"a":1}\n2026-01-01 00:00:00.4 y\nb {"a":1, "b":1}\n',
        '[10/13/2014 04:23:20.113] [u/a] {"a" : 1} x\n[10/13/2014 04:23:20.113] [u/b] {"a" : 1, "b" : 1} y\n',
        json.dumps(
            [SPAN | {"kind": "CLIENT", "duration": 9}, SPAN | {"kind": "SERVER", "shared": True, "duration": 3,
             "localEndpoint": {"serviceName": "b", "ipv4": "::1"}, "annotations": [{"timestamp": 7, "value": "z"}]},
             SPAN | {"id": "3", "parentId": "2", "tags": {"error": "x"}}], indent=1
        ),
    ]  # fmt: skip
    for _ in range(100_000 if campaign else 4_000):
        text = rng.choice(good)
        for _ in range(rng.randint(1, 3)):
            at, length = rng.randrange(len(text) + 1), rng.choice((1, 1, 2, 8))
            inserted = rng.choice(("", "", text[at : at + length] * 2, rng.choice('{}[]":,0129- \n\r\t\x00é\ud800')))
            text = text[:at] + inserted + text[at + length :]
        try:
            outcome = replayed(text)
        except LogError:
            outcome = None
        else:
            assert outcome.contradictions == 0, text
        sometimes(outcome is not None, "a log is judged")
        sometimes(outcome is None, "a log is refused")
