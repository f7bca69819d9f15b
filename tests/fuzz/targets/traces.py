"""``replay``, ``deskew`` and ``tail`` read any file without a traceback, and the readers of small and large files agree.

The first byte of an input selects the command, and whether the file is compressed or counts as large. The rest is the file.
"""

import gzip
import json

from flocktime.replay import LogError, _reading, read_log
from flocktime.replay._formats import _otlp_lines
from flocktime.replay._summary import summary_of
from tests.fuzz.targets import _commands
from tests.replay import formats as samples
from tests.replay.otlp import TRACE, otlp

PARSERS = ["replay/_formats/[!_]*.py", "replay/_formats/_[movp]*.py", "replay/_one_trace.py", "replay/deskew.py"]
MAX_LENGTH = 9_000
IS_JSON = True

COMMANDS = [
    ("replay", "--json"),
    ("deskew",),
    ("tail", "--json"),
    ("replay",),
    ("tail",),
    ("deskew", "--trace", TRACE),
    ("replay", "--json", "--output", f"{_commands.FILE}.out"),
    ("deskew", "--reference", "shop"),
]
LARGE = 0x08
COMPRESSED = 0x10
USUAL_SIZES = _reading.LONG, _otlp_lines.SMALL

VECTOR_CLOCKS = [
    '1767225600000 a {"a":1}\nx\n1767225600005 b {"a":1,"b":1}\ny\n',
    '2026-01-01 00:00:00.5 x\na {"a":1}\n2026-01-01 00:00:00.1 y\nb {"b":1, "a":1}\n',
]


def json_lines(rows):
    return "".join(json.dumps(row, separators=(",", ":")) + "\n" for row in rows)


def seeds():
    with_attributes = otlp(samples.CALLS[:2])
    for group in with_attributes["resourceSpans"]:
        span = group["scopeSpans"][0]["spans"][0]
        span["status"] = {"code": 2}
        span["links"] = [{"traceId": TRACE, "spanId": "00000000000000aa"}]
        span["attributes"] = [
            {"key": "http.status_code", "value": {"intValue": "500"}},
            {"key": "url.full", "value": {"stringValue": "http://stock/a"}},
            {"key": "flocktime.moved_by_ns", "value": {"intValue": "5000"}},
        ]
    for rows in ([otlp(samples.CALLS)], [otlp([call]) for call in samples.CALLS], [with_attributes]):
        for command in range(len(COMMANDS)):
            yield bytes([command | LARGE]) + json_lines(rows).encode()
    texts = [*samples.TEXTS.values(), *VECTOR_CLOCKS]
    for row in samples.ROWS:
        client = row("b1", "", "Client", "shop", "00.100000000")
        server = row("b2", "b1", "Server", "stock", "00.060000000")
        texts.append(json_lines([client, server]))
    for number, text in enumerate(texts):
        if len(text.encode()) < MAX_LENGTH:
            for command in (number % 32, COMMANDS.index(("deskew",))):
                yield bytes([command]) + text.encode()


def refuse_constant(word):
    raise AssertionError(f"{word} is not JSON")


def check_command(arguments):
    result = _commands.run(*arguments)
    assert result.code in (0, 2, 3), result
    if "--json" in arguments:
        json.loads(result.output, parse_constant=refuse_constant)


def is_json_lines(text):
    """Whether Python can decode each line on its own. Otherwise the readers may resume at different places after the damage."""
    try:
        for line in text.removesuffix(b"\n").split(b"\n"):
            json.loads(line.decode(errors="replace"), strict=False)
    except (ValueError, RecursionError):
        return False
    return True


def check_readers_agree():
    try:
        large = summary_of([_commands.FILE])
    except _otlp_lines.Unsuited:  # The reader of small files takes over.
        return
    try:
        small = read_log(_commands.FILE)
    except LogError:
        assert large.events == 0
        return
    assert large.processes == sorted(small.processes)
    assert (large.events, large.edges) == (len(small.events), len(small.edges))
    assert large.evidence == small.evidence


def check(data):
    if not data:
        return
    flags, text = data[0], data[1:]
    _commands.write(gzip.compress(text) if flags & COMPRESSED else text)
    _reading.LONG, _otlp_lines.SMALL = (0, 0) if flags & LARGE else USUAL_SIZES
    check_command(COMMANDS[flags % len(COMMANDS)])
    if flags & LARGE and is_json_lines(text):
        check_readers_agree()
