"""The error messages for input that is not a supported trace, and the test for JSON that is not a span."""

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
    f"The OpenTelemetry collector's file exporter must write JSON without compression. {_MERGE}"
)
_OTHER_JSON: Final = f"unknown format: {_READABLE}. {_MERGE}"
_LOG_LINE: Final = f"an ordinary log, not a trace: {_READABLE}. {_MERGE}"
_COLLECTOR: Final = "let the OpenTelemetry collector write it with its file exporter, as JSON and without compression"
OTHER_SPANS: Final = f"traces of another format than OTLP, Jaeger and Zipkin v2: {_COLLECTOR}"

#: The JSON keys that are typical of log records, and the keys that are typical of spans.
_OF_LOGS: Final = frozenset(("message", "msg"))
_OF_SPANS: Final = frozenset(("traceId", "trace_id", "id", "spanId", "span_id", "spanID", "SpanId", "parent_id", "SpanContext",
                                     "parent_span_id"))  # fmt: skip
#: Matches field names that suggest a span in any vendor's format, such as ``operation_ParentId``.
SPAN_ID: Final = re.compile(r"(?:span|parent|operation)[._]?id\b", re.IGNORECASE)


def why_no_span(value: dict[str, Any]) -> str | None:
    """Return the reason why a JSON object is not a span of a supported format, or ``None`` if it may be such a span.

    An object with a ``message``, a ``msg`` or a string ``level`` is a log record, even if it has a trace id.
    """
    has_level = isinstance(value.get("level"), str)  # SigNoz uses a numeric "level" for the depth of a span.
    if has_level or value.keys() & _OF_LOGS:
        return _LOG_LINE
    if value.keys() & _OF_SPANS:
        return None
    return OTHER_SPANS if SPAN_ID.search(" ".join(value)) else _OTHER_JSON
