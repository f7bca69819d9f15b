"""The error messages for input that is not a supported trace, and the test for an ordinary log record."""

from __future__ import annotations

import re
from typing import Any, Final

_READABLE: Final = (
    "only traces as JSON (OTLP, Jaeger, Zipkin v2) and logs with vector clocks such as 'host {\"host\": 1}' record "
    "which event caused which"
)
_MERGE: Final = "To put ordinary logs in order, use flocktime merge"
UNKNOWN: Final = (
    f"unknown format: {_READABLE}. For a vector-clock log with another layout, pass a pattern (replay --pattern). "
    f"{_MERGE}"
)
LOG_LINE: Final = f"an ordinary log, not a trace: {_READABLE}. {_MERGE}"
_COLLECTOR: Final = "let the OpenTelemetry collector write it with its file exporter, as JSON and without compression"
OTHER_SPANS: Final = f"traces of another format than OTLP, Jaeger and Zipkin v2: {_COLLECTOR}"

#: The JSON keys that are typical of log records, and the keys that are typical of spans.
_OF_LOGS: Final = frozenset(("message", "msg"))
_OF_SPANS: Final = frozenset(("traceId", "trace_id", "id", "spanId", "span_id", "spanID", "SpanId", "parent_id", "SpanContext",
                                     "parent_span_id"))  # fmt: skip
#: Matches field names that suggest a span in any vendor's format, such as ``operation_ParentId``.
SPAN_ID: Final = re.compile(r"(?:span|parent|operation)[._]?id\b", re.IGNORECASE)


def is_log_line(value: dict[str, Any]) -> bool:
    """Return whether a JSON object is treated as an ordinary log record instead of a span.

    An object with a ``message``, a ``msg`` or a string ``level`` is a log record, even if it has a trace id.
    An object with none of the keys in ``_OF_SPANS`` is also a log record.
    """
    has_level = isinstance(value.get("level"), str)  # SigNoz uses a numeric "level" for the depth of a span.
    return has_level or bool(value.keys() & _OF_LOGS) or not value.keys() & _OF_SPANS
