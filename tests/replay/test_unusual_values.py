"""Half an emoji, deep nesting or an extreme time ends no command, and means the same in a small and in a large file."""

import json
import sys

import pytest

from flocktime import BACKEND
from flocktime.cli.main import main
from flocktime.replay import LogError, _reading, read_log, slow_calls
from flocktime.replay._formats import _otlp_lines
from flocktime.replay._formats.span_fields import SpanReader
from flocktime.replay._summary import summary_of
from flocktime.replay.deskew import OneTrace, find_correction

from .otlp import START, TRACE, otlp

CALLS = [
    ("shop", "00000000000000b1", "", "CLIENT", "GET /", START, 10_001, None),
    ("stock", "00000000000000b2", "00000000000000b1", "SERVER", "look", START - 47_003, 4_007, START - 46_000),
]
LINE = json.dumps(otlp(CALLS)) + "\n"


@pytest.fixture(params=["small", "large"])
def path(request, tmp_path, monkeypatch):
    """The path for a trace file, which the commands take for a small file or for a large one."""
    if request.param == "large":
        monkeypatch.setattr(_reading, "LONG", 0)
        monkeypatch.setattr(_otlp_lines, "SMALL", 0)
    return tmp_path / "spans.jsonl"


def corrected(path):
    parts = []
    find_correction([path], reference="shop").write(path, parts.append)
    return b"".join(parts)


@pytest.mark.parametrize("text", ["look", "found", "stock", "stock-1"], ids=["span", "event", "service", "host"])
@pytest.mark.parametrize("command", ["replay", "deskew", "tail"])
def test_a_name_may_end_in_half_an_emoji(path, capsysbinary, command, text):
    """JavaScript writes a lone surrogate when it cuts a string within an emoji. The span is read like any other."""
    path.write_text(LINE.replace(f'"{text}"', rf'"{text} \ud83d"'))
    assert main([command, str(path)]) == 0
    assert b"ignored" not in b"".join(capsysbinary.readouterr())


@pytest.mark.parametrize("half", [rb"\ud83d", rb"\udc80", b"\xff"], ids=["first half", "second half", "invalid byte"])
def test_deskew_keeps_half_an_emoji_beside_other_characters(path, half):
    """A moved span keeps an escaped surrogate as it is written, and an invalid byte too, if the line is not ASCII."""
    name = '"é '.encode() + half + b'"'
    path.write_bytes(LINE.encode().replace(b'"look"', name))
    output = corrected(path)
    assert name in output
    assert b"flocktime.moved_by_ns" in output


@pytest.mark.parametrize("indent", [None, 1])
@pytest.mark.parametrize("value", ['"stock"', '"look"', "2", "{}"], ids=["service", "name", "kind", "scope"])
def test_deep_nesting_raises_no_recursion_error(path, value, indent):
    """Near Python's limit, the decoder accepts values that a later step cannot handle. Only ``LogError`` is raised."""
    text = json.dumps(otlp(CALLS), indent=indent, separators=(",", ":"))
    assert f":{value}" in text
    left = stack_left()
    for depth in (left // 2, *range(left - 24, left, 2), 3_000, 100_000):
        path.write_text(LINE + text.replace(f":{value}", ":" + "[" * depth + "]" * depth) + "\n")
        assert slow_calls([path]).calls
        try:
            corrected(path)
            trace = OneTrace(TRACE)
            trace.write(path.read_bytes())
            trace.document()
        except LogError as error:
            assert "nested too deeply" in error.reason


def stack_left():
    frame, used = sys._getframe(), 0
    while frame := frame.f_back:
        used += 1
    return sys.getrecursionlimit() - used


@pytest.mark.skipif(BACKEND == "pure", reason="needs the compiled core")
@pytest.mark.parametrize(
    ("old", "new"),
    [
        (f'"{START - 46_000}000"', f'"{2**63 - 1}"'),
        ('"status"', '"attributes": [{"key": "flocktime.moved_by_ns", "value": {"intValue": "5"}}], "status"'),
    ],
    ids=["an event in 2262", "moved by less than a microsecond"],
)
def test_both_readers_agree_on_extreme_times(tmp_path, monkeypatch, old, new):
    """The reader of large files finds the same events, and has the same notes, as the reader of small files."""
    monkeypatch.setattr(_otlp_lines, "SMALL", 0)
    path = tmp_path / "spans.jsonl"
    path.write_text(LINE.replace(old, new))
    large, small = summary_of([path]), read_log(path)
    assert (large.events, large.notes) == (len(small.events), small.notes)


@pytest.mark.skipif(BACKEND == "pure", reason="needs the compiled core")
def test_both_readers_name_processes_alike_if_a_span_has_no_time(tmp_path, monkeypatch):
    """A service runs on two hosts, but no span of the second has a time. Both readers add the first host to the name."""
    monkeypatch.setattr(_otlp_lines, "SMALL", 0)
    timeless = json.dumps(otlp([("stock", "00000000000000b3", "", None, "idle", 0, 0, None)]))
    path = tmp_path / "spans.jsonl"
    path.write_text(LINE + timeless.replace("stock-1", "stock-2").replace('"0999"', '"0"') + "\n")
    assert summary_of([path]).processes == sorted(read_log(path).processes)


def test_each_repeat_of_an_invalid_process_is_counted():
    """The reader parses equal descriptions of a process only once, but that must not hide their invalid values."""
    reader = SpanReader()
    for number in 1, 2, 3:
        endpoint = {"serviceName": "shop", "ipv4": 7}
        span = reader.span({"traceId": "1", "id": str(number), "timestamp": 5, "localEndpoint": endpoint}, number, {})
        assert span.service == "shop"
    assert reader.odd.count == 3
