"""Spans in OTLP's JSON format."""

from __future__ import annotations

from typing import Any

TRACE = "4d1f00c2a97be3510000000000ff00a1"
START = 1_790_000_000_000_000

#: service, id, parent, kind, name, start and duration in microseconds, and the time of an event
Call = tuple[str, str, str, str | None, str, int, int, int | None]
Row = dict[str, Any]


def otlp_span(call: Call) -> Row:
    _, identity, parent, kind, name, start, duration, event = call
    number = [None, "internal", "SERVER", "CLIENT", "PRODUCER", "CONSUMER"].index(kind)
    row = {"traceId": TRACE, "spanId": identity, "parentSpanId": parent, "name": name, "kind": number}
    row |= {"startTimeUnixNano": f"{start}999", "endTimeUnixNano": f"{start + duration}999", "status": {}}
    return row | ({"events": [{"timeUnixNano": f"{event}000", "name": "found"}]} if event else {})


def resource(service: str) -> Row:
    attributes = [
        {"key": "service.name", "value": {"stringValue": service}},
        {"key": "host.name", "value": {"stringValue": f"{service}-1"}},
    ]
    return {"attributes": attributes}


def otlp(calls: list[Call], *, outer: str = "resourceSpans", inner: str = "scopeSpans") -> Row:
    """One request with an element for each span."""
    return {
        outer: [{"resource": resource(call[0]), inner: [{"scope": {}, "spans": [otlp_span(call)]}]} for call in calls]
    }
