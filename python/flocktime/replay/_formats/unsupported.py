"""Detects unsupported formats, and provides the error messages for them."""

from __future__ import annotations

import re
from typing import Any, Final

_READABLE: Final = (
    "only traces as JSON (OTLP, Jaeger, Zipkin v2) and logs with vector clocks such as 'host {\"host\": 1}' record "
    "which event caused which"
)
UNKNOWN: Final = (
    f"unknown format: {_READABLE}. For a vector-clock log with another layout, pass a pattern (replay --pattern)"
)
LOG_LINE: Final = f"an ordinary log, not a trace: {_READABLE}"
_MERGE: Final = (
    "the file is a log with timestamps of flocktime, so it needs no replay: 'flocktime merge FILE...' prints such logs in causal "
    "order. To see how far a service's clock is behind, read its clock.ahead_by"
)
_COLLECTOR: Final = "let the OpenTelemetry collector write it with its file exporter, as JSON and without compression"
OTHER_SPANS: Final = f"traces of another format than OTLP, Jaeger and Zipkin v2: {_COLLECTOR}"

#: The JSON keys that are typical of log records, and the keys that are typical of spans.
_OF_LOGS: Final = frozenset(("message", "msg"))
_OF_SPANS: Final = frozenset(("traceId", "trace_id", "id", "spanId", "span_id", "spanID", "SpanId", "parent_id", "SpanContext",
                                     "parent_span_id"))  # fmt: skip
#: Matches field names that suggest a span in any vendor's format, such as ``operation_ParentId``.
SPAN_ID: Final = re.compile(r"(?:span|parent|operation)[._]?id\b", re.IGNORECASE)

#: The known unsupported formats, as (pattern, error message). Each pattern is matched against the start of a file, where invalid
#: UTF-8 bytes appear as ``\xNN``.
_KNOWN: Final = (
    (r"(?!.{0,2000}\"(?:SpanContext|start_time|startTime\w*)\").{0,4000}?(?:\d{5}_\d{4}-\d\d-\d\dT[\d:.]{15}Z_\d{4}_[\da-f]{12}|"
     r"(?<![\da-f])000[\da-f][6-9][\da-f]{27}(?![\da-f]))", _MERGE),
    (r"\n[\x00-\x7f]\x08[\x00-\x7f]\x10", "the file is a profile of pprof, which has no single events"),
    (r"\n.{1,10}?\n[\x08\x10]", "the file is Zipkin protobuf: get the traces as JSON from /api/v2/traces"),
    (r"\n[^\s{\[].{0,9}?\n.{0,400}service\.name", f"the file is OTLP protobuf: {_COLLECTOR}"),
    (r"(?:\\x..|.){1,4}\(\\xb5/\\xfd",
     "the collector's file exporter compressed the parts of the file: remove 'compression: zstd' from it"),
    (r"PK\x03\x04|7z\\xbc", "the file is an archive: unpack it, and give the files in it"),
    (r"[^\n]{0,200}[\x00-\x08\x0e-\x1a]", f"the file is binary. If it holds traces, {_COLLECTOR}"),
    (r"\s*\{.{0,2000}\"(?:traceEvents|displayTimeUnit)\"|\s*\[\s*\{[^{}]*\"ph\"\s*:",
     "the file is a Chrome trace, which does not say what caused what in other processes: export the spans as OTLP JSON"),
    (r"\s*[\[{].{0,2000}\"(?:resourceMetrics|resourceLogs)\"",
     "the file has metrics or logs of OpenTelemetry: only traces tell what happened before what"),
    (r".{0,2000}(?:\"SpanContext\"|LoggingSpanExporter|Activity\.TraceId: |OpenTelemetry::SDK::Trace::SpanData|"
     r"\n\s*(?i:trace[ _]?id) *: )",
     f"the spans were written by a console exporter of OpenTelemetry: {_COLLECTOR}"),
    (r".{0,2000}(?:\"Segments\"|\"trace_id\"\s*:\s*\"1-[\da-f]{8}-)", f"the file is AWS X-Ray: {_COLLECTOR}"),
    (r".{0,2000}\"span_hash\"", "the file is a table of Jaeger in Cassandra: get the traces from Jaeger, at /api/traces/ID"),
    (r"\s*\{\"log\":\"", "the lines are in Docker's own format: write them with 'docker logs CONTAINER > traces.json'"),
    (r"\s*\{.{0,2000}\"rootTraceName\"",
     "the file is the result of a search in Tempo, which has no parents: get each trace from /api/traces/ID"),
    (r"(?i)[\w.$\" ,;\t]{0,2000}\btrace[ _]?id\"?[,;\t]|\s*\{\s*\"meta\".{0,9000}\"data\"\s*:\s*\[\s*\[",
     "the file is a table without names in its rows: export it as JSON objects, in ClickHouse with FORMAT JSONEachRow"),
    (r"\s*\[\s*(?:\[\s*)?\{[^{}]*\"trace_id\"\s*:\s*\d", f"the file has spans of Datadog: {_COLLECTOR}"),
    (r"\s*[\[{].{0,2000}\"(?:trace\.(?:trace_)?id|span-guid|@timestamp|transaction|segmentId|operation_Id|projectId|"
     r"preferredVisualisationType)\"", OTHER_SPANS),
)  # fmt: skip


def is_log_line(value: dict[str, Any]) -> bool:
    """Return whether a JSON object is treated as an ordinary log record instead of a span.

    An object with a ``message``, a ``msg`` or a string ``level`` is a log record, even if it has a trace id.
    An object with none of the keys in ``_OF_SPANS`` is also a log record.
    """
    has_level = isinstance(value.get("level"), str)  # SigNoz uses a numeric "level" for the depth of a span.
    return has_level or bool(value.keys() & _OF_LOGS) or not value.keys() & _OF_SPANS


def advice(head: str) -> str | None:
    """Return the error message for a file that starts with ``head``, or ``None`` if no known unsupported format matches."""
    return next((advice for pattern, advice in _KNOWN if re.match(pattern, head, re.DOTALL)), None)
