"""Writes one span as a line of OTLP JSON."""

import json


def line(service, trace, kind, start_ms, end_ms, **ids):
    start, end = (str((1_700_000_000 + trace) * 10**9 + ms * 10**6) for ms in (start_ms, end_ms))
    span = {
        "traceId": f"{trace:032x}",
        **ids,
        "name": "get",
        "kind": kind,
        "startTimeUnixNano": start,
        "endTimeUnixNano": end,
    }
    resource = {"attributes": [{"key": "service.name", "value": {"stringValue": service}}]}
    return json.dumps({"resourceSpans": [{"resource": resource, "scopeSpans": [{"spans": [span]}]}]}) + "\n"
