"""Convert one trace to the JSON structure that a trace viewer imports.

Zipkin and Jaeger each import their own format, and Grafana imports both. OTLP has several variants, and Grafana and Jaeger need
different variants.
"""

from __future__ import annotations

from typing import Any, Final

from flocktime.replay._formats.span_fields import Fields, read_id
from flocktime.replay._recording import LogError

#: What each viewer calls the list of resources, the list of scopes, and a scope.
_NAMES: Final = {
    "grafana": ("batches", "instrumentationLibrarySpans", "instrumentationLibrary"),
    "jaeger": ("resourceSpans", "scopeSpans", "scope"),
}
VIEWERS: Final = ("grafana", "jaeger", "zipkin")
_DIGITS_OF_IDS: Final = {"traceId": 32, "spanId": 16, "parentSpanId": 16}
_KINDS: Final = ("UNSPECIFIED", "INTERNAL", "SERVER", "CLIENT", "PRODUCER", "CONSUMER")
_STATUS_CODES: Final = {"STATUS_CODE_UNSET": 0, "STATUS_CODE_OK": 1, "STATUS_CODE_ERROR": 2}


def for_viewer(document: Any, viewer: str) -> Any:
    """Convert a document from ``OneTrace`` to the structure that ``viewer`` imports.

    Raises:
        LogError: the viewer does not import this format.
    """
    is_zipkin = isinstance(document, list) and all("id" in span and "traceId" in span for span in document)
    members = set(document) if isinstance(document, dict) else set()
    if (is_zipkin and viewer != "jaeger") or (members == {"data"} and viewer != "zipkin"):
        return document
    if members == {"resourceSpans"} and viewer in _NAMES:
        return _converted(document, dict(zip(_NAMES["jaeger"] + _NAMES["grafana"], 2 * _NAMES[viewer], strict=True)))
    formats = {"grafana": "OTLP, Jaeger or Zipkin", "jaeger": "OTLP or Jaeger", "zipkin": "Zipkin v2"}[viewer]
    remedy = "leave --viewer out" if viewer == "grafana" else "use --viewer grafana, or leave the option out"
    raise LogError(f"{viewer} imports only traces in the format {formats}: {remedy}")


def _converted(value: Any, names: dict[str, str]) -> Any:
    """Rename the keys of an OTLP value according to ``names``, and encode its fields so that Grafana and Jaeger accept them."""
    if isinstance(value, list):
        return [_converted(each, names) for each in value]
    if not isinstance(value, dict):
        return value
    found: Fields = {str(names.get(name, name)): _converted(each, names) for name, each in value.items()}
    if "spanId" in found:
        _respell_span(found)
    for name, needed in (("resource", "attributes"), ("arrayValue", "values"), ("kvlistValue", "values")):
        if isinstance(found.get(name), dict):
            found[name].setdefault(needed, [])  # protobuf leaves empty lists out, and Grafana fails without them
    return found


def _respell_span(span: Fields) -> None:
    """Rewrite a span or link in place, so that its ids are hexadecimal, its kind is text and its status code is a number.

    An unknown kind or status code is left unchanged.
    """
    for name, digits in _DIGITS_OF_IDS.items():
        if span.get(name):
            span[name] = read_id(span, (name,), digits).rjust(digits, "0")
    if span.get("kind") in range(len(_KINDS)):
        span["kind"] = f"SPAN_KIND_{_KINDS[int(span['kind'])]}"
    if isinstance(status := span.get("status"), dict) and isinstance(status.get("code"), str):
        status["code"] = _STATUS_CODES.get(status["code"], status["code"])
