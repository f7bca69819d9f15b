"""A small recording in each format that ``flocktime deskew`` writes. The clock of ``stock`` is 60 ms behind."""

from __future__ import annotations

import json
import tempfile
from pathlib import Path
from typing import NamedTuple

from flocktime.cli.main import main

CALLS = 12  # deskew moves no clock on the evidence of very few calls.
START_US = 1_772_366_400_100_123


class Span(NamedTuple):
    trace: str
    service: str
    id: str
    parent: str
    kind: str
    start_us: int
    duration_us: int


def _call(number: int) -> list[Span]:
    """A trace of one call, whose request and response take 2 ms each."""
    trace, client, server = f"{0xC0FFEE + number:032x}", f"{0xA00 + number:016x}", f"{0xB00 + number:016x}"
    start_us = START_US + number * 1_000_000
    return [
        Span(trace, "shop", client, "", "client", start_us, 14_000),
        Span(trace, "stock", server, client, "server", start_us + 2_000 - 60_000, 10_000),
    ]


TRACES = [_call(number) for number in range(CALLS)]
SPANS = [span for trace in TRACES for span in trace]


def _otlp(span: Span) -> object:
    fields = {
        "traceId": span.trace,
        "spanId": span.id,
        "parentSpanId": span.parent,
        "name": "GET /stock",
        "kind": {"server": 2, "client": 3}[span.kind],
        "startTimeUnixNano": str(span.start_us * 1000),
        "endTimeUnixNano": str((span.start_us + span.duration_us) * 1000),
    }
    resource = {"attributes": [{"key": "service.name", "value": {"stringValue": span.service}}]}
    return {"resource": resource, "scopeSpans": [{"spans": [fields]}]}


def _zipkin(span: Span) -> object:
    parent = {"parentId": span.parent} if span.parent else {}
    return {
        "traceId": span.trace,
        "id": span.id,
        **parent,
        "name": "GET /stock",
        "kind": span.kind.upper(),
        "timestamp": span.start_us,
        "duration": span.duration_us,
        "localEndpoint": {"serviceName": span.service},
    }


def _jaeger(span: Span) -> object:
    return {
        "traceID": span.trace,
        "spanID": span.id,
        "references": [{"refType": "CHILD_OF", "traceID": span.trace, "spanID": span.parent}] if span.parent else [],
        "operationName": "GET /stock",
        "tags": [{"key": "span.kind", "type": "string", "value": span.kind}],
        "startTime": span.start_us,
        "duration": span.duration_us,
        "processID": span.service,
    }


def _jaeger_trace(spans: list[Span]) -> object:
    processes = {span.service: {"serviceName": span.service} for span in spans}
    return {"traceID": spans[0].trace, "spans": [_jaeger(span) for span in spans], "processes": processes}


FORMATS = {
    "otlp": {"resourceSpans": [_otlp(span) for span in SPANS]},
    "zipkin": [_zipkin(span) for span in SPANS],
    "jaeger": {"data": [_jaeger_trace(trace) for trace in TRACES]},
}


def recorded(name: str) -> str:
    """The recording in the format of this name, with the times that the clocks showed."""
    return json.dumps(FORMATS[name])


def corrected(name: str) -> str:
    """What ``flocktime deskew`` writes for the recording."""
    with tempfile.TemporaryDirectory() as folder:
        source, output = Path(folder, "recorded.json"), Path(folder, "corrected.json")
        source.write_text(recorded(name))
        assert main(["deskew", str(source), "--output", str(output)]) == 0
        return output.read_text()
