"""``OneTrace``: extracts one trace from corrected files, for a trace viewer."""

from __future__ import annotations

import json
import re
from base64 import b64encode
from contextlib import suppress
from typing import Any, Final

from flocktime.replay._formats.json_documents import _refusing_deep_nesting, documents, valid_escapes
from flocktime.replay._formats.json_spans import WITHOUT_SPANS
from flocktime.replay._formats.span_fields import SpanReader, is_span
from flocktime.replay._formats.text import encoding
from flocktime.replay._recording import LogError
from flocktime.replay._viewers import VIEWERS, for_viewer

#: Detects JSON Lines: the first line ends with a closing bracket, and the next non-blank line starts with an opening bracket.
_LINES: Final = re.compile(r"[^\n]*[}\]]\s*\n\s*[{\[]")


class OneTrace:
    """Extracts a single trace from corrected files. Pass its ``write`` method to ``Correction.write``, then call ``document``."""

    __module__ = "flocktime.replay.deskew"

    def __init__(self, trace: str) -> None:
        """Select the trace whose id is ``trace``, in hexadecimal digits."""
        self._id = f"{int(trace, 16):016x}"
        in_base64 = b64encode(bytes.fromhex(self._id.rjust(32, "0"))).decode()[:21].lower()
        self._written = self._id[-16:].lstrip("0"), in_base64, in_base64.replace("+", "-").replace("/", "_")
        self._found: dict[str, list[Any]] = {}

    @_refusing_deep_nesting()
    def write(self, data: bytes) -> None:
        """Collect the spans of the trace from ``data``, which must consist of complete JSON documents."""
        text = valid_escapes(data.decode(*encoding(data)))
        # Avoid ``splitlines``, because it also splits at other line separators, which a JSON string may contain.
        parts = text.split("\n") if _LINES.match(text) else [text]
        for part in parts:
            if any(written in part.lower() for written in self._written):
                for document in documents(iter((part,)), lambda _: None):
                    if not isinstance(document.value, LogError):
                        self._add(json.loads(part[document.start : document.end], strict=False))

    @_refusing_deep_nesting()
    def document(self, viewer: str | None = None) -> bytes:
        """Return the collected spans as one JSON document.

        Args:
            viewer: ``"grafana"``, ``"jaeger"`` or ``"zipkin"``, to produce the JSON structure that this viewer imports.

        Raises:
            LogError: The trace was not found, or the viewer cannot import its format.
            ValueError: The viewer is unknown.
        """
        if viewer not in (None, *VIEWERS):
            raise ValueError(f"viewer must be one of {', '.join(VIEWERS)}, got {viewer!r}")
        if not self._found:
            raise LogError(f"no span has the trace id {self._id}")
        found = self._found.copy()
        spans = found.pop("", [])
        if viewer is not None and "batches" in found:
            found["resourceSpans"] = found.get("resourceSpans", []) + found.pop("batches")
        document = [*spans, found] if spans and found else spans or found
        return json.dumps(document if viewer is None else for_viewer(document, viewer)).encode() + b"\n"

    def _add(self, value: Any, name: str = "") -> None:
        """Add the trace's spans from the JSON ``value`` to ``_found``. ``name`` is the key of ``value`` in its parent object.

        Lists with the same key are concatenated. Spans stay inside the object that describes their process. Viewers expect that
        object in a list. So a standalone OTLP object (with the key ``resource``) is added to ``resourceSpans``, and a standalone
        Jaeger object (with the key ``processes``) is added to ``data``.
        """
        if isinstance(value, dict) and not (is_span(value) or "resource" in value or "processes" in value):
            for inner, each in value.items():
                if inner not in WITHOUT_SPANS:
                    self._add(each, inner)
        elif part := self._only(value):
            if isinstance(part, dict):
                name = "" if is_span(part) else "data" if "processes" in part else "resourceSpans"
                part = [part]
            for each in part:  # the API of Zipkin returns a list for each trace
                self._found.setdefault(name, []).extend(each if isinstance(each, list) else [each])

    def _only(self, value: Any) -> Any:
        """Return ``value`` without the spans of other traces, or ``None`` if it contains no span of the selected trace.

        Nested lists and objects without a span of the trace may be removed too. Trace ids are compared by their lower 64 bits.
        """
        if isinstance(value, list):
            return [part for each in value if (part := self._only(each)) is not None] or None
        if not isinstance(value, dict):
            return None
        if is_span(value):
            with suppress(LogError):  # Skip a span that has invalid ids or an unsupported format.
                return value if SpanReader().span(value, 1, {}).trace[-16:] == self._id[-16:] else None
            return None
        parts = {
            name: self._only(each)
            for name, each in value.items()
            if name not in WITHOUT_SPANS and isinstance(each, list | dict)
        }
        found = {name: each for name, each in parts.items() if each is not None}
        return {name: each for name, each in value.items() if name not in parts} | found if found else None
