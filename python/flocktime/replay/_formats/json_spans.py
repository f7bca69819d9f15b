"""Find spans in JSON documents by their structure, and read JSON trace files.

An object with an id and a start time is a candidate for a span. ``WITHOUT_SPANS`` and ``_MAX_DEPTH`` limit the search. The
enclosing objects may identify the span's process, with ``resource`` in OTLP and ``processes`` in Jaeger.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from math import inf
from typing import Any, Final, NamedTuple

from flocktime.replay._formats.json_documents import LINE, InvalidJson, described, documents
from flocktime.replay._formats.span_fields import Fields, SpanReader, has_start, restore_ends, without_unused_tags
from flocktime.replay._formats.text import Text
from flocktime.replay._formats.unsupported import OTHER_SPANS, SPAN_ID, why_no_span
from flocktime.replay._recording import Contents, Ignored, Limits, LogError
from flocktime.replay._spans import Span

#: The start of a JSON trace file. A ``[`` alone is not enough, because a log line can also start with it.
_JSON: Final = re.compile(r"\s*(?:\[\s*)*(?:\{|\]|\Z)")
#: A key that is typical of traces. It identifies a trace document even if a logger has put text before the JSON.
_DOCUMENT: Final = re.compile(r"[{,]\s*\"(?:resourceSpans|scopeSpans|trace_?id)\"\s*:", re.IGNORECASE)

#: The keys of OpenTelemetry's logs, metrics and profiles. Their records can contain span ids, but are not spans.
_SIGNALS: Final = frozenset(
    ("resourceLogs", "resourceMetrics", "resourceProfiles", "resource_logs", "resource_metrics")
)
#: The keys whose values contain only metadata or other signals, and are not searched for spans.
WITHOUT_SPANS: Final = _SIGNALS | {"resource", "processes", "scope", "instrumentationLibrary", "attributes"}
_OF_OTLP: Final = frozenset(("resourceSpans", "resource_spans", "scopeSpans", "scope_spans", "batches"))
# In the bulk format, an "index" or "create" object precedes each row.
_OF_ELASTICSEARCH: Final = frozenset(("hits", "index", "create"))
#: The keys that are typical of wrapper objects, such as ``{"spans": [...]}``. A wrapper that contains no spans is not reported
#: as an invalid span.
_HOLDERS: Final = _SIGNALS | _OF_OTLP | _OF_ELASTICSEARCH | {"spans", "data"}
_FORMATS: Final = {"id": "Zipkin v2", "spanID": "Jaeger"}

#: Objects that are nested more deeply than this are not searched for spans.
_MAX_DEPTH: Final = 20
#: Reading fails once the number of ignored values exceeds ``_MAX_IGNORED * (spans so far + 1)``. The limit is high, because a
#: program's log can contain many other lines between its spans.
_MAX_IGNORED: Final = 100_000


#: A function that creates a span from its JSON object, its line number, and the object that describes its process.
type Convert = Callable[[Fields, int, Fields], Span]


class Place(NamedTuple):
    """Where a span is in a document.

    Attributes:
        value: the span's JSON object, or an invalid value that was found where a span was expected.
        process: the description of the span's process, from an enclosing object; empty if none was found.
        line: the line on which the span begins. If that is unknown, the first line of an enclosing object or of the document.
    """

    value: Any
    process: Fields
    line: int


def recognises(text: Text) -> bool:
    """Return whether the start of the text looks like a JSON object or list, or contains a typical key of traces."""
    return _JSON.match(text.head) is not None or _DOCUMENT.search(text.head) is not None


def places(document: Any, line: int = 1) -> list[Place]:
    """Find the spans in a JSON document. To change their times, see ``_moving.move``.

    >>> trace = {"processes": {"p1": {"serviceName": "shop"}}, "spans": [{"spanID": "1", "startTime": 5, "processID": "p1"}]}
    >>> [(place.value["startTime"], place.process) for place in places({"data": [trace]})]
    [(5, {'serviceName': 'shop'})]
    """
    found: list[Place] = []

    def search(value: Any, line: int, around: Fields, depth: int, is_expected: bool) -> None:
        """Collect the spans in ``value``.

        If a span is expected, collect invalid values too, so that the reader can report them.
        """
        if isinstance(value, list) and depth < _MAX_DEPTH:
            for each in value:
                search(each, line, around, depth + 1, is_expected)
            return
        process: Any = None
        if isinstance(value, dict):
            line = value.get(LINE, line)
            processes, key = around.get("processes"), value.get("processID")
            if not isinstance(processes, dict):
                process = around.get("resource")
            elif isinstance(key, str):
                process = processes.get(key)
            if not has_start(value):
                known = len(found)
                around = value if "resource" in value or "processes" in value else around
                for name, each in value.items():
                    if depth < _MAX_DEPTH and isinstance(each, list | dict) and name not in WITHOUT_SPANS:
                        search(each, line, around, depth + 1, name == "spans")
                is_expected = is_expected and len(found) == known and not value.keys() & _HOLDERS
            else:
                is_expected = True
        if is_expected:
            found.append(Place(value, process if isinstance(process, dict) else {}, line))

    search(document, line, {}, 0, is_expected=True)
    return found


def read(text: Text, limits: Limits) -> Contents[Span]:
    """Read the spans of a file. Invalid values are skipped and counted.

    Raises:
        LogError: the text is not JSON, has no spans, has too many invalid values, or has more events than the limits allow.
    """
    found = Documents(text.file, limits.max_events)
    spans: list[Span] = []
    try:
        for line, document, *_ in documents(text.pieces(), without_unused_tags):
            spans += found.read(document, line)
            if found.ignored.first and found.ignored.count > _MAX_IGNORED * (len(spans) + 1):
                raise LogError(f"most values are not spans: {found.ignored.first.reason}", line)
    except InvalidJson as error:
        raise LogError(error.reason, error.line) from None
    if not spans:
        first = found.ignored.first or LogError(OTHER_SPANS if SPAN_ID.search(text.head) else "the log has no spans", 1)
        raise LogError(first.reason, first.line)
    restore_ends(spans)
    return Contents(text.file, " and ".join(found.formats), spans, found.events, found.notes())


class Documents:
    """Reads the spans from the successive JSON documents of one file, and keeps totals.

    Attributes:
        formats: the names of the formats that were found.
        events: the number of events in all spans.
        ignored: what could not be read.
    """

    def __init__(self, file: str, max_events: float = inf) -> None:
        self.formats: dict[str, None] = {}
        self.events = 0
        self.ignored = Ignored("span(s) or line(s) ignored")
        self._file = file
        self._max_events = max_events
        self._reader = SpanReader(file)

    def read(self, document: Any, line: int) -> Iterator[Span]:
        """Yield the spans of a document that begins on ``line``. Raise ``LogError`` if there are too many events."""
        for place in places(document, line):
            yield from self.at(place, self._reader.span)

    def at(self, place: Place, convert: Convert) -> Iterator[Span]:
        """Yield the span at ``place``. If the span is invalid, count it in ``ignored`` instead."""
        try:
            span = _span(place, convert)
        except LogError as error:
            self.ignored.add(error.reason, error.line or place.line, self._file)
            return
        self.formats[next((name for key, name in _FORMATS.items() if key in place.value), "OTLP")] = None
        self.events += (span.start_us is not None) + (span.end_us is not None) + len(span.annotations)
        if self.events > self._max_events:
            raise LogError(f"more than {self._max_events} events: raise max_events (--max-events)", span.line)
        yield span

    def notes(self) -> list[str]:
        """Return the report's notes about ignored spans, lines and fields."""
        return self.ignored.notes() + self._reader.odd.notes()


def _span(place: Place, convert: Convert) -> Span:
    """Convert the value at ``place`` to a span. Raise ``LogError`` if the value is not a valid span."""
    if isinstance(place.value, InvalidJson):
        raise place.value
    if not isinstance(place.value, dict):
        raise LogError(f"a span must be a JSON object, not {described(place.value)}", place.line)
    if reason := why_no_span(place.value):
        raise LogError(reason, place.line)
    try:
        return convert(place.value, place.line, place.process)
    except RecursionError:  # The decoder has accepted the value, but ``str`` needs a little more of the stack.
        raise LogError("a value of the span is nested too deeply", place.line) from None
