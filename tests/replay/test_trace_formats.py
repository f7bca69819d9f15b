"""Every format of traces gives the same recording of the same calls."""

# pytest: slow

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import suppress
from typing import Any

import pytest

from flocktime.replay import LogError, Recording, read_log, replay
from flocktime.replay._formats._moving import move
from flocktime.replay._formats.json_spans import places
from tests.replay.otlp import START, TRACE, Call, Row, otlp, otlp_span

from .formats import (
    CALLS,
    ELEMENTS,
    ROWS,
    TEXTS,
    in_elasticsearch,
    jaeger,
    zipkin,
)
from .logs import recorded


def content(recording: Recording) -> tuple[list[tuple[str, str, int | None]], list[tuple[int, int, str]]]:
    events = [(event.process, event.label, event.wall_us) for event in recording.events]
    return events, sorted((edge.cause, edge.effect, edge.kind.value) for edge in recording.edges)


@pytest.mark.parametrize("name", TEXTS)
def test_the_same_calls_give_the_same_recording(name: str) -> None:
    """Events, causal edges and the wrong clock do not depend on the format."""
    recording = recorded(TEXTS[name])
    assert recording.format == name.partition(",")[0].split()[0].replace("Tempo", "OTLP").replace("Zipkin", "Zipkin v2")
    assert recording.notes == []
    assert content(recording) == content(recorded(TEXTS["Zipkin, one list"]))
    suspects = replay(recording).diagnosis.suspects
    assert [(suspect.process, suspect.ahead, suspect.at_least_us) for suspect in suspects] == [("shop", True, 47_003)]


@pytest.mark.parametrize("word", ["-", ":", "|", "INFO:"])
def test_the_word_before_a_document_is_no_host(word: str) -> None:
    """A value of an attribute may be the same word as the one that a logger writes before the document."""
    text = "\n".join(f"12:00:00 shop.Exporter {word} {each}" for each in ELEMENTS).replace("look", word)
    assert recorded(text.replace(": ", ":")).format == "OTLP"


@pytest.mark.parametrize("row", ROWS)
def test_other_forms_of_spans(row: Callable[..., Row]) -> None:
    """What queries and interfaces of trace databases return, and what the SDKs of OpenTelemetry print.

    A corrected span shows the corrected times, and still tells the recorded ones.
    """
    rows = [row("b1", "", "Client", "shop", "00.100000000"), row("b2", "b1", "Server", "stock", "00.060000000")]
    document = {"meta": [{"name": "TraceId", "type": "String"}], "data": rows, "rows": 2}
    result = replay(recorded(json.dumps(document)))
    assert result.recording.notes == []
    assert [event.wall_us for event in result.recording.events if event.process == "stock"][:2] == [
        1_772_366_400_060_000,
        1_772_366_400_069_000,
    ]
    assert [(suspect.process, suspect.at_least_us) for suspect in result.diagnosis.suspects] == [
        ("stock", 40_000),
        ("shop", 40_000),
    ]
    moved = places(document)[1]
    move(moved.value, 50_003)
    assert content(recorded(json.dumps(document))) == content(result.recording)
    assert "110003" in json.dumps(moved.value)


def with_one_value_replaced(value: Any, odd: Any) -> Iterator[Any]:
    """Copies of a JSON value, one for each place in it, with another value at that place."""
    yield odd
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from (value | {name: each} for each in with_one_value_replaced(inner, odd))
    elif isinstance(value, list) and value:
        yield from ([*value[:-1], each] for each in with_one_value_replaced(value[-1], odd))


@pytest.mark.parametrize("odd", [None, True, 5, 1.5, "x", [], [5], [[]], {}, {"x": []}], ids=json.dumps)
def test_a_value_of_any_type_at_any_place(odd: Any) -> None:
    """Neither reading a document nor moving its spans raises another error than a ``LogError``."""
    calls = CALLS[:3]
    for document in ([zipkin(call) for call in calls], otlp(calls), jaeger(calls), list(map(in_elasticsearch, calls))):
        for text in map(json.dumps, with_one_value_replaced(document, odd)):
            with suppress(LogError):
                replay(recorded(text))
                for place in places(json.loads(text)):
                    if isinstance(place.value, dict):
                        move(place.value, 5)


def test_times_in_milliseconds() -> None:
    """The digits of a time tell its unit. A corrected span still tells the recorded time."""
    span = zipkin(CALLS[0])
    span["timestamp"] //= 1000
    assert content(recorded(json.dumps([span]))) == content(recorded(json.dumps([zipkin(CALLS[0])])))
    move(span, 50_003)
    assert span["timestamp"] == START // 1000 + 50
    assert content(recorded(json.dumps([span]))) == content(recorded(json.dumps([zipkin(CALLS[0])])))


def test_trace_ids_of_64_and_128_bits() -> None:
    """Older libraries report only the lower half of a trace id. It joins the trace that ends with it, unless two do."""
    client, server = zipkin(CALLS[0]), zipkin(CALLS[1])
    short = server | {"traceId": TRACE[16:].lstrip("0")}
    assert content(recorded(json.dumps([client, short]))) == content(recorded(json.dumps([client, server])))
    other = client | {"traceId": "1" + TRACE[1:], "timestamp": 7}
    assert replay(recorded(json.dumps([client, short, other]))).diagnosis.compared == 0


def test_numbers_of_processes_belong_to_one_trace() -> None:
    """Jaeger numbers the processes of each trace anew. Spans that were copied out of it do not share a clock for that."""
    spans = jaeger(CALLS[:2])["data"][0]["spans"]
    assert recorded(json.dumps(spans)).processes == ["p0", "p1"]
    others = [span | {"traceID": "77", "references": []} for span in spans]
    assert len(recorded(json.dumps(spans + others)).processes) == 4


def test_spans_whose_start_alone_was_moved() -> None:
    """Until March 2026, Jaeger 2 left the end where it was. The duration became wrong, and a negative one very large."""
    for ahead in (60_000, -30_000, -3_600_000_000):
        spans: list[Call] = [
            ("shop", "1", "", "CLIENT", "get", START, 120_013, None),
            ("stock", "2", "1", "SERVER", "get", START + 10_001, 100_011, None),
        ]
        moved = jaeger(spans)
        child = moved["data"][0]["spans"][1]
        child["duration"] = (child["duration"] + ahead) % 2**64
        child["warnings"] = [f"This span's timestamps were adjusted by {-ahead / 1000}ms"]
        start, end = (event.wall_us for event in recorded(json.dumps(moved)).events[2:])
        assert (start, end) == (START + 10_001 + ahead, START + 110_012 + ahead)
        move(child, 5, had_end=False)
        assert (child["startTime"], child["duration"]) == (START + 10_006 + ahead, 100_011)


WORDS = "This span's timestamps were adjusted by 50.003ms"


@pytest.mark.parametrize(
    ("document", "warnings"),
    [
        ([zipkin(call) for call in CALLS], None),
        (otlp(CALLS), None),
        (otlp(CALLS), {"arrayValue": {"values": [{"stringValue": WORDS}]}}),
        (jaeger(CALLS), None),
    ],
    ids=["Zipkin", "OTLP", "Jaeger, version 3 of the API", "Jaeger"],
)
def test_times_that_were_moved_are_restored(document: Any, warnings: Any) -> None:
    """flocktime and Jaeger mark the spans that they have moved, so a wrong clock remains visible."""
    recorded_times = content(recorded(json.dumps(document)))
    for place in places(document):
        move(place.value, 50_003)
        if warnings:
            place.value["attributes"] = [{"key": "@jaeger@warnings", "value": warnings}]
    assert str(START + 50_003) in json.dumps(document)
    assert content(recorded(json.dumps(document))) == recorded_times


@pytest.mark.parametrize("name", ["attributes", "SpanAttributes", "tags"])
@pytest.mark.parametrize("others", [{}, {"x": "1"}, [{"key": "x", "value": {"intValue": "1"}}]])
def test_a_mark_keeps_the_form_of_the_attributes(name: str, others: Any) -> None:
    """A map remains a map, also without members: a database refuses a list in its place."""
    span = (zipkin if name == "tags" else otlp_span)(CALLS[0]) | {name: others}
    before = content(recorded(json.dumps(span)))
    for _ in range(2):
        move(span, 50_003)
        assert type(span[name]) is type(others)
        assert len(span[name]) == len(others) + 1
        assert content(recorded(json.dumps(span))) == before


def test_a_short_span_of_jaeger_ends_when_it_starts() -> None:
    """Jaeger writes the duration 0 for less than a microsecond. It is no unknown end, and no end in 1970."""
    recording = recorded(json.dumps(jaeger([("shop", "1", "", "", "look", 1_790_000_000_000_000, 0, 0)])))
    assert [event.wall_us for event in recording.events] == [1_790_000_000_000_000] * 2


def test_a_process_is_a_service_on_a_host() -> None:
    """Two instances of a service have two clocks, and two names."""
    calls = [call for call in CALLS if call[0] == "stock"]
    document = otlp(calls)
    document["resourceSpans"][0]["resource"]["attributes"][1]["value"] = {"stringValue": "stock-2"}
    assert recorded(json.dumps(document)).processes == ["stock@stock-2", "stock@stock-1"]


def test_an_error_without_a_status_is_no_answer() -> None:
    """A client that failed without an HTTP status may have given up before its server ended."""
    failed = otlp(CALLS[:2])
    span = failed["resourceSpans"][0]["scopeSpans"][0]["spans"][0]
    span["status"] = {"code": 2}
    assert "response" not in [edge.kind.value for edge in recorded(json.dumps(failed)).edges]
    span["attributes"] = [{"key": "http.response.status_code", "value": {"intValue": "500"}}]
    assert "response" in [edge.kind.value for edge in recorded(json.dumps(failed)).edges]


@pytest.mark.parametrize(
    ("begins", "reason"),
    [
        (b"\n\xc2\x01\n\x16\n\x14\n\x0cservice.name\x12\x06\n\x04shop", "only traces as JSON"),
        (b'{"traceEvents": [{"ph": "X", "ts": 1}]}', "unknown format: only traces as JSON"),
        (b'[{"name": "x", "ph": "B", "ts": 1}]', "unknown format: only traces as JSON"),
        (b'{"resourceMetrics": []}', "the log has no spans"),
        (
            b'{"span": {"id": "1", "trace_id": "2", "transaction_id": "3", "timestamp": 5, "duration": 3.7}}',
            "another format",
        ),
        (b'{"trace": {"spans": {"5": {"span_id": "5570179227971181557", "start": 1.5}}}}', "another format"),
        (b'{"data": [{"id": "A", "type": "spans", "attributes": {"span_id": "5a", "start": 5}}]}', "another format"),
        (b'[{"TimeGenerated": "2026-09-21", "Id": "5b", "OperationId": "50", "ParentId": ""}]', "another format"),
        (b'[{"trace_id": "5b", "span_id": "2", "start_timestamp": 17.5, "timestamp": 18.5}]', "another format"),
        (b'[{"traceId": "1", "id": "2", "binaryAnnotations": []}]', "export it from /api/v2/traces"),
    ],
)
def test_other_formats_are_refused(begins: bytes, reason: str, tmp_path: Any) -> None:
    """A format without a reader is never read as a supported format."""
    path = tmp_path / "trace"
    path.write_bytes(begins)
    with pytest.raises(LogError) as refusal:
        read_log(path)
    assert reason in refusal.value.reason
