"""The same calls in every format of traces, and single spans as databases and SDKs write them."""

from __future__ import annotations

import json
from base64 import b64encode, urlsafe_b64encode
from collections.abc import Callable
from datetime import UTC, datetime
from typing import Any

from tests.replay.otlp import START, TRACE, Call, Row, otlp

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
