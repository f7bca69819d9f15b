"""Every format of traces gives the same recording of the same calls."""

# pytest: slow

from __future__ import annotations

import json
from base64 import b64encode, urlsafe_b64encode
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any

import pytest

from flocktime.replay import LogError, Recording, read_log, replay
from flocktime.replay.formats._moving import move
from flocktime.replay.formats.json_spans import places
from tests.replay.otlp import START, TRACE, Call, Row, otlp, otlp_span

from .logs import recorded

CALLS: list[Call] = [
    ("shop", "00000000000000b1", "", "CLIENT", "GET /stock", START, 10_001, None),
    ("stock", "00000000000000b2", "00000000000000b1", "SERVER", "GET /stock", START - 47_003, 4_007, None),
    ("stock", "f0000000000000b3", "00000000000000b2", None, "look", START - 46_005, 11, START - 46_000),
    ("stock", "00000000000000b4", "f0000000000000b3", "PRODUCER", "sold", START - 45_001, 3, None),
    ("mail", "00000000000000b5", "00000000000000b4", "CONSUMER", "sold", START + 9, 1_001, None),
]


def zipkin(call: Call) -> Row:
    service, identity, parent, kind, name, start, duration, event = call
    row = {"traceId": TRACE, "id": identity, "name": name, "timestamp": start, "duration": duration}
    row |= {"parentId": parent} if parent else {}
    row |= {"kind": kind} if kind else {}
    row |= {"annotations": [{"timestamp": event, "value": "found"}]} if event else {}
    return row | {"localEndpoint": {"serviceName": service}}


def renamed(value: Any, rename: Callable[[str, Any], tuple[str, Any]]) -> Any:
    """A JSON value with other names and values in its objects."""
    if isinstance(value, list):
        return [renamed(each, rename) for each in value]
    if isinstance(value, dict):
        return dict(rename(name, renamed(each, rename)) for name, each in value.items())
    return value


def as_protobuf_writes(name: str, value: Any, encode: Callable[[bytes], bytes]) -> tuple[str, Any]:
    """Ids in base64, kinds by name, names with underscores, and times as numbers."""
    if name.endswith("Id"):
        value = encode(bytes.fromhex(value)).decode()
    elif name == "kind":
        value = ["SPAN_KIND_UNSPECIFIED", "SPAN_KIND_INTERNAL", "SPAN_KIND_SERVER", "SPAN_KIND_CLIENT",
                 "SPAN_KIND_PRODUCER", "SPAN_KIND_CONSUMER"][value]  # fmt: skip
    elif name.endswith("Nano"):
        value = int(value)
    return "".join(f"_{char.lower()}" if char.isupper() else char for char in name), value


def jaeger_span(call: Call, process: Row) -> Row:
    _, identity, parent, kind, name, start, duration, event = call
    references = [{"refType": "CHILD_OF", "traceID": TRACE, "spanID": parent}] if parent else []
    tags = [{"key": "span.kind", "type": "string", "value": kind.lower()}] if kind else []
    fields = [{"key": "event", "type": "string", "value": "found"}]
    row = {"traceID": TRACE, "spanID": identity.lstrip("0"), "operationName": name, "references": references}
    row |= {"startTime": start, "duration": duration, "tags": tags, "warnings": None}
    return row | {"logs": [{"timestamp": event, "fields": fields}] if event else []} | process


def jaeger(calls: list[Call]) -> Row:
    services = list(dict.fromkeys(call[0] for call in calls))
    spans = [jaeger_span(call, {"processID": f"p{services.index(call[0])}"}) for call in calls]
    processes = {f"p{at}": {"serviceName": service, "tags": []} for at, service in enumerate(services)}
    return {"data": [{"traceID": TRACE, "spans": spans, "processes": processes}], "total": 0, "errors": None}


def in_elasticsearch(call: Call) -> Row:
    """A span of Jaeger as elasticdump writes it, with its tags as fields."""
    row = jaeger_span(call, {"process": {"serviceName": call[0], "tag": {"hostname": f"{call[0]}-1"}}, "tags": []})
    kind = {"tag": {"span@kind": call[3].lower()}} if call[3] else {}
    return {"_index": "jaeger-span-2026-09-21", "_type": "_doc", "_source": row | kind}


def in_protobuf(call: Call) -> Row:
    """A span of Jaeger as it is sent through Kafka in JSON."""
    row = jaeger_span(call, {"process": {"serviceName": call[0]}})
    ids = {"traceId": TRACE, "spanId": call[1]}
    row |= {name: b64encode(bytes.fromhex(value)).decode() for name, value in ids.items()}
    row["references"] = [{"spanId": b64encode(bytes.fromhex(call[2])).decode()}] if call[2] else []
    row["tags"] = [{"key": tag["key"], "vStr": tag["value"]} for tag in row["tags"]]
    start = datetime.fromtimestamp(call[5] // 1_000_000, UTC)
    row |= {"startTime": f"{start:%Y-%m-%dT%H:%M:%S}.{call[5] % 1_000_000:06}Z", "duration": f"{call[6] / 1e6:.6f}s"}
    return {name: value for name, value in row.items() if name not in ("traceID", "spanID")}


def respelled(convert: Callable[[int], object]) -> str:
    """Spans of Zipkin with numbers in another spelling."""
    return json.dumps(
        renamed(
            [zipkin(call) for call in CALLS],
            lambda name, value: (name, convert(value) if type(value) is int else value),
        )
    )


ELEMENTS = [json.dumps(otlp([call])["resourceSpans"][0]) for call in CALLS]
OTHER_SIGNALS = (
    '{"resourceLogs": [{"scopeLogs": [{"logRecords": [{"timeUnixNano": "5", "spanId": "00000000000000b1"}]}]}]}\n'
)

TEXTS: dict[str, str] = {
    "Zipkin, one list": json.dumps([zipkin(call) for call in CALLS]),
    "Zipkin, lists of traces": json.dumps([[zipkin(call)] for call in CALLS], indent=1),
    "Zipkin, one span a line": "\n".join(json.dumps(zipkin(call)) for call in CALLS),
    "Zipkin, in bulk for Elasticsearch": "\n".join(f'{{"index": {{}}}}\n{json.dumps(zipkin(call))}' for call in CALLS),
    "Zipkin, one list a line": "\n".join(json.dumps([zipkin(call)]) for call in CALLS),
    "OTLP, one request": json.dumps(otlp(CALLS), indent=2),
    "OTLP, one request a line": "\n".join(json.dumps(otlp([call])) for call in CALLS),
    "OTLP before version 0.15": json.dumps(otlp(CALLS, inner="instrumentationLibrarySpans")),
    "OTLP as protobuf writes it": json.dumps(
        renamed(otlp(CALLS), lambda name, value: as_protobuf_writes(name, value, b64encode))
    ),
    "OTLP with the other base64": json.dumps(
        renamed(otlp(CALLS), lambda name, value: as_protobuf_writes(name, value, lambda raw: urlsafe_b64encode(raw).rstrip(b"=")))
    ),
    "Tempo": json.dumps(otlp(CALLS, outer="batches")),
    "Tempo, version 2": json.dumps({"trace": otlp(CALLS)}),
    "Tempo, status first": json.dumps({"status": "COMPLETE", "trace": otlp(CALLS)}),
    "OTLP after other signals": OTHER_SIGNALS + json.dumps(otlp(CALLS)) + "\n" + OTHER_SIGNALS,
    "OTLP, one element a line": "\n".join(ELEMENTS),
    "OTLP in a log of Java": "\n".join(f"[12:00:00:123] [main] INFO shop.Exporter - {each}" for each in ELEMENTS),
    "OTLP copied out of a list": ",\n".join(ELEMENTS),
    "Zipkin, numbers as text": respelled(str),
    "Zipkin, numbers with an exponent": respelled(lambda number: f"{number:.15e}"),
    "Zipkin, numbers with a fraction": respelled(lambda number: number + (0.000000000002 if number < 9_999 else 0.0)),
    "Zipkin from a database": respelled(lambda number: {"$numberLong": str(number)}),
    "Jaeger": json.dumps(jaeger(CALLS)),
    "Jaeger, a single trace in data": json.dumps({"data": jaeger(CALLS)["data"][0]}, indent=1),
    "Jaeger in Elasticsearch": "\n".join(json.dumps(in_elasticsearch(call)) for call in CALLS),
    "OTLP from Jaeger through Kafka": "\n".join(json.dumps(in_protobuf(call)) for call in CALLS),
    "Jaeger with sorted names": json.dumps(jaeger(CALLS), indent=1, sort_keys=True),
    "Jaeger, one span a line": "\n".join(json.dumps(jaeger_span(call, {"process": {"serviceName": call[0]}})) for call in CALLS),
}  # fmt: skip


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


def row_of_collector(own_id: str, parent: str, kind: str, service: str, second: str) -> Row:
    ids = {"TraceId": TRACE, "SpanId": own_id, "ParentSpanId": parent, "SpanName": "get", "SpanKind": kind}
    attributes = {"ResourceAttributes": {"host.name": f"{service}-1"}, "SpanAttributes": {"url.full": "http://stock/"}}
    times = {"Timestamp": f"2026-03-01 12:00:{second}", "Duration": 9_000_000, "Events.Timestamp": []}
    return ids | attributes | times | {"ServiceName": service, "StatusCode": "STATUS_CODE_UNSET"}


def ended(second: str) -> str:
    """9 ms later."""
    return f"2026-03-01T12:00:{second[:3]}{int(second[3:6]) + 9:03}Z"


def on_the_console(own_id: str, parent: str, kind: str, service: str, second: str) -> Row:
    ids = {
        "context": {"trace_id": f"0x{TRACE}", "span_id": f"0x{own_id:>016}"},
        "parent_id": parent and f"0x{parent:>016}",
    }
    times = {"start_time": f"2026-03-01T12:00:{second[:-3]}Z", "end_time": ended(second)}
    others = {"name": "get", "kind": f"SpanKind.{kind.upper()}", "status": {"status_code": "UNSET"}}
    return ids | times | others | {"resource": {"attributes": {"service.name": service}}}


def row_of_signoz(own_id: str, parent: str, kind: str, service: str, second: str) -> Row:
    ids = {"trace_id": TRACE, "span_id": own_id, "parent_span_id": parent, "name": "get", "kind_string": kind}
    times = {"timestamp": f"2026-03-01T12:00:{second}Z", "duration_nano": "9000000"}
    return ids | times | {"resource_string_service$$name": service}


def from_signoz(own_id: str, parent: str, kind: str, service: str, second: str) -> Row:
    start = 1_772_366_400_000_000_000 + int(second.replace(".", ""))
    ids = {
        "trace_id": TRACE,
        "span_id": own_id,
        "parent_span_id": parent,
        "name": "get",
        "kind_string": kind,
        "level": 1,
    }
    return ids | {"time_unix": start, "duration_nano": 9_000_000, "resource": {"service.name": service}}


def from_signoz_until_2025(own_id: str, parent: str, kind: str, service: str, second: str) -> Row:
    start = 1_772_366_400_000_000_000 + int(second.replace(".", ""))
    ids = {"traceId": TRACE, "spanId": own_id, "parentSpanId": parent, "name": "get", "spanKind": kind, "kind": 0}
    ids["kind"] = {"Server": 2, "Client": 3}[kind]
    return ids | {"timestamp": start, "durationNano": 9_000_000, "serviceName": service}


def row_of_data_prepper(own_id: str, parent: str, kind: str, service: str, second: str) -> Row:
    ids = {
        "traceId": TRACE,
        "spanId": own_id,
        "parentSpanId": parent,
        "name": "get",
        "kind": f"SPAN_KIND_{kind.upper()}",
    }
    times = {"startTime": f"2026-03-01T12:00:{second}Z", "endTime": ended(second)}
    return ids | times | {"durationInNanos": 9_000_000, "serviceName": service, "events": [{"time": times["endTime"]}]}


def on_the_console_of_php(own_id: str, parent: str, kind: str, service: str, second: str) -> Row:
    start = 1_772_366_400_000_000_000 + int(second.replace(".", ""))
    ids = {"context": {"trace_id": TRACE, "span_id": own_id}, "parent_span_id": parent, "kind": f"KIND_{kind.upper()}"}
    span = ids | {"name": "get", "start": start, "end": start + 9_000_000, "attributes": {}, "events": []}
    return {"resource": {"attributes": {"service.name": service}}, "scopes": [{"name": "x", "spans": [span]}]}


def from_javascript(own_id: str, parent: str, kind: str, service: str, second: str) -> Row:
    start = 1_772_366_400_000_000 + int(second.replace(".", "")) // 1000
    ids = {"traceId": TRACE, "id": own_id, "kind": {"Server": 1, "Client": 2}[kind], "name": "get"}
    ids |= {"parentSpanContext": {"traceId": TRACE, "spanId": parent}} if parent else {}
    return ids | {"timestamp": start, "duration": 9000.2, "resource": {"attributes": {"service.name": service}}}


def on_the_console_of_go(own_id: str, parent: str, kind: str, service: str, second: str) -> Row:
    ids = {
        "SpanContext": {"TraceID": TRACE, "SpanID": own_id},
        "Parent": {"TraceID": "0" * 32, "SpanID": parent or "0" * 16},
    }
    times = {
        "StartTime": f"2026-03-01T13:00:{second}+01:00",
        "EndTime": f"2026-03-01T13:00:{ended(second)[17:-1]}+01:00",
    }
    others = {
        "Name": "get",
        "SpanKind": {"Server": 2, "Client": 3}[kind],
        "Status": {"Code": "Unset"},
        "Attributes": None,
    }
    return ids | times | others | {"Resource": [{"Key": "service.name", "Value": {"Type": "STRING", "Value": service}}]}


def row_with_underscores(own_id: str, parent: str, kind: str, service: str, second: str) -> Row:
    ids = {"trace_id": TRACE, "span_id": own_id, "parent_span_id": parent, "span_name": "get", "service_name": service}
    times = {"start_time": f"2026-03-01 12:00:{second} UTC", "end_time": ended(second)}
    return ids | times | {"span_kind": f"SPAN_KIND_{kind.upper()}", "span_attributes": {}, "resource_attributes": {}}


def row_of_quickwit(own_id: str, parent: str, kind: str, service: str, second: str) -> Row:
    start = 1_772_366_400_000_000_000 + int(second.replace(".", ""))
    ids = {"trace_id": TRACE, "span_id": own_id, "parent_span_id": parent, "span_name": "get", "service_name": service}
    times = {"span_start_timestamp_nanos": start, "span_end_timestamp_nanos": start + 9_000_000}
    return ids | times | {"span_kind": {"Server": 2, "Client": 3}[kind], "span_status": {"code": "unset"}}


def row_of_openobserve(own_id: str, parent: str, kind: str, service: str, second: str) -> Row:
    start = 1_772_366_400_000_000_000 + int(second.replace(".", ""))
    ids = {"trace_id": TRACE, "span_id": own_id, "reference_parent_span_id": parent, "service_name": service}
    times = {"start_time": start, "end_time": start + 9_000_000, "duration": 9_000}
    return (
        ids
        | times
        | {"operation_name": "get", "span_kind": {"Server": "2", "Client": "3"}[kind], "span_status": "UNSET"}
    )


ROWS = [on_the_console_of_go, row_with_underscores, row_of_quickwit, row_of_openobserve, from_javascript,
        row_of_collector, row_of_signoz, from_signoz, from_signoz_until_2025, row_of_data_prepper,
        on_the_console, on_the_console_of_php]  # fmt: skip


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
    ("begins", "advice"),
    [
        (b'{"traceEvents": [{"ph": "X", "ts": 1}]}', "Chrome trace"),
        (b'[{"name": "x", "ph": "B", "ts": 1}]', "Chrome trace"),
        (b"\0\0\0\x05\x28\xb5\x2f\xfd\0", "remove 'compression: zstd'"),
        (b"\n\x04\x08\x01\x10\x02\n\x04\x08\x03\x10\x04", "profile of pprof"),
        (
            b"\n\x2e\n\x10\x4d\x1f\x00\xc2\xa9\x7b\xe3\x51",
            "Zipkin protobuf: get the traces as JSON from /api/v2/traces",
        ),
        (
            b"\n\xc2\x01\n\x16\n\x14\n\x0cservice.name\x12\x06\n\x04shop",
            "OTLP protobuf: let the OpenTelemetry collector",
        ),
        (b"\x7fELF\x02\x01\x01\x00\x00", "the file is binary"),
        (b'{"resourceMetrics": []}', "only traces tell"),
        (b'{"Name":"x","SpanContext":{"TraceID":"1"}}', "console exporter"),
        (b"{\n  resource: { attributes: {} },\n  traceId: 'f1fe',\n  kind: 0\n}\n", "console exporter"),
        (b"{\n  name          : span\n  trace_id      : 70c2\n  span_id       : 647a\n}\n", "console exporter"),
        (
            b"Mar 01, 2026 12:00:00 PM io.opentelemetry.exporter.logging.LoggingSpanExporter export\nINFO: 'GET' : 70c2 647a",
            "console exporter",
        ),
        (b"Trace ID,Span ID,Parent span ID\n70c2,647a,\n", "FORMAT JSONEachRow"),
        (b'{"data": {"spans": [{"span-guid": "5", "start-time-micros": 1772366400100000}]}}', "another format"),
        (b"Activity.TraceId:    d4a7\nActivity.SpanId:     a091\n", "console exporter"),
        (b'info {"kind": "exporter", "spans": 2}\nSpan #0\n    Trace ID       : 0c2f\n', "console exporter"),
        (b'{"traces": [{"traceID": "2f", "rootTraceName": "get"}]}', "get each trace from /api/traces/ID"),
        (b'{"id": "defd", "trace_id": "1-5759e988-bd862e3fe1be46a994272793", "start_time": 1461096053.3}', "AWS X-Ray"),
        (b'"Timestamp","TraceId","SpanId"\n"2026-03-01 12:00:00","4d1f","b1"\n', "FORMAT JSONEachRow"),
        (b'{"meta": [{"name": "TraceId"}], "data": [["4d1f"]]}', "FORMAT JSONEachRow"),
        (
            b'{"span": {"id": "1", "trace_id": "2", "transaction_id": "3", "timestamp": 5, "duration": 3.7}}',
            "another format",
        ),
        (b'\n{"resourceLogs": [],\n "x": "service.name"}', "metrics or logs"),
        (b"PK\x03\x04\x14\0\0\0", "unpack it"),
        (b'{"log":"{\\"resourceSpans\\":[]}\\n","stream":"stdout"}\n', "docker logs"),
        (
            b'{"@timestamp": "2026-03-01", "trace": {"id": "1"}, "transaction": {"id": "2"}}',
            "traces of another format than",
        ),
        (b"00000_2026-03-01T12:00:00.100000Z_0001_000100000002 paid\n", "'flocktime merge FILE...'"),
        (
            b'{"trace_id": "0x4d1f", "span_id": -5, "span_hash": 7, "start_time": 1790000000000000}',
            "from Jaeger, at /api/traces",
        ),
        (b'{"Traces": [{"Id": "1-2", "Segments": []}]}', "AWS X-Ray"),
        (b'[[{"service": "x", "trace_id": 7, "span_id": 8}]]', "Datadog"),
        (b'{"trace": {"spans": {"5": {"span_id": "5570179227971181557", "start": 1.5}}}}', "another format"),
        (b'{"data": [{"id": "A", "type": "spans", "attributes": {"span_id": "5a", "start": 5}}]}', "another format"),
        (b'[{"TimeGenerated": "2026-09-21", "Id": "5b", "OperationId": "50", "ParentId": ""}]', "another format"),
        (b'[{"trace_id": "5b", "span_id": "2", "start_timestamp": 17.5, "timestamp": 18.5}]', "another format"),
        (b'[{"traceId": "1", "id": "2", "binaryAnnotations": []}]', "export it from /api/v2/traces"),
    ],
)
def test_other_formats_are_named(begins: bytes, advice: str, tmp_path: Any) -> None:
    """The error for a known format without a reader says how to convert the file."""
    path = tmp_path / "trace"
    path.write_bytes(begins)
    with pytest.raises(LogError) as refusal:
        read_log(path)
    assert advice in refusal.value.reason
