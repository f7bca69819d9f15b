"""Find the calls in traces: which service called which, when, and for which request.

A call is a ``CLIENT`` span. Its times come from the caller's clock alone, so they are right even if clocks differ.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from flocktime._backend import read_calls
from flocktime.replay._formats._otlp_lines import DIVIDED, Lines
from flocktime.replay._formats.span_fields import NUMBERED_KINDS, TRAITS_OF_CLIENTS
from flocktime.replay._formats.text import FilePath, OnRead
from flocktime.replay._spans import Span, SpanKey, distinct_reports

UNNAMED: Final = "(unnamed)"
_NO_NAMESPACE: Final = "(none)"
#: A call *outlives* its request if it ends more than this after the request's ``SERVER`` span. The margin allows for tracers that
#: round to milliseconds. The compiled backend has the same constant.
OUTLIVES_US: Final = 2_000


class Call(NamedTuple):
    """One call, as its caller has measured it."""

    caller: str
    service: str
    start_us: int
    end_us: int
    #: The requests that this call caused, and that made calls themselves. A retry causes several. The same list objects also
    #: appear in the result of ``calls_by_request``.
    inner: Sequence[list[Call]]
    #: If the call outlives its request, the time at which the span of that request ended.
    answered_us: int | None

    def is_after_answer(self) -> bool:
        """Whether the call began when its request was over. A call that began earlier may feed a streamed response."""
        return self.answered_us is not None and self.start_us >= self.answered_us - OUTLIVES_US


class ServiceNames:
    """Distinguishes services with the same name. A name includes the namespace only if the service runs in several namespaces."""

    def __init__(self) -> None:
        self._first: dict[str, str] = {}
        self._shown: dict[str, str] = {}

    def of(self, span: Span) -> str:
        """Return the provisional name of a span's service.

        The name is ``service`` in the first namespace in which the service was seen, and ``namespace/service`` in any other.
        """
        first = self._first.setdefault(span.service, span.namespace)
        if span.namespace == first:
            return span.service
        self._shown[span.service] = f"{first or _NO_NAMESPACE}/{span.service}"
        return f"{span.namespace or _NO_NAMESPACE}/{span.service}"

    def shown(self, name: str) -> str:
        """Convert a provisional name to the name shown in reports. Call this after all traces have been read."""
        return self._shown.get(name, name)


def calls_by_request(spans: Sequence[Span]) -> list[list[Call]]:
    """Group the calls by the request that made them. The calls in each list are sorted by start time.

    A request is the work that one service does for one of its callers. Its calls may be nested in local spans. A call that is
    nested in another call of the same request, such as a retry attempt, counts as part of the outer call.
    """
    clients = [span for span in spans if span.kind == "CLIENT"]
    called = _called(spans, {span.key for span in clients})
    placed = _outermost(clients, _Requests(spans), called)
    ends_us = {(*span.key, span.service): span.end_us for span in spans if span.kind == "SERVER" and span.end_us}
    causes = _Causes(spans, [span for span, _ in placed])
    found: dict[_Place, list[Call]] = {}
    inner: dict[SpanKey, list[list[Call]]] = defaultdict(list)
    for span, request in placed:
        if span.start_us is None or span.end_us is None or span.end_us < span.start_us:
            # Skip a partial report of a span, a call that has not ended, or a call during which the clock was set back.
            continue
        if request not in found:
            found[request] = []
            if cause := causes.of(span):
                inner[cause].append(found[request])
        answered_us = None
        if request in ends_us and span.end_us > ends_us[request] + OUTLIVES_US:
            answered_us = ends_us[request]
        service = called.get(span.key) or span.called or UNNAMED
        call = Call(span.service or UNNAMED, service, span.start_us, span.end_us, inner[span.key], answered_us)
        found[request].append(call)
    for calls in found.values():
        calls.sort(key=lambda call: call.start_us)
    return list(found.values())


def _outermost(clients: Sequence[Span], requests: _Requests, called: dict[SpanKey, str]) -> list[tuple[Span, _Place]]:
    """Return the calls that are not nested in another call of the same request, each with its request.

    Also update ``called``, which maps calls to the services that handled them. If an outer call has no server span, it
    inherits the service of a nested call, such as a retry attempt.
    """
    outer = {(*span.key, span.service) for span in clients}
    placed = []
    for span in clients:
        request = requests.of(span)
        if request[1] == span.id or request not in outer or request in requests.parents:
            placed.append((span, request))
        elif span.key in called:
            called.setdefault(request[:2], called[span.key])
    return placed


def _called(spans: Sequence[Span], clients: set[SpanKey]) -> dict[SpanKey, str]:
    """Map calls to the services that handled them. A server span either shares the client span's id, or is its child."""
    called: dict[SpanKey, str] = {}
    for span in spans:
        if span.kind == "SERVER":
            called.setdefault(span.key if span.key in clients else (span.trace, span.parent), span.service)
    return called


_Place = tuple[str, str, str]  # trace id, span id, service


class _Requests:
    """Finds the request to which a span belongs, by following its parents through the local spans of its service."""

    def __init__(self, spans: Sequence[Span]) -> None:
        #: The parent id of each span, except ``CLIENT`` spans. It is empty for ``SERVER``, ``CONSUMER`` and ``PRODUCER`` spans,
        #: because each of them counts as the start of a request. ``of`` may replace a parent with a more distant ancestor.
        self.parents: dict[_Place, str] = {}
        for span in spans:
            if span.kind is None:
                self.parents.setdefault((*span.key, span.service), span.parent)
            elif span.kind != "CLIENT":
                self.parents[*span.key, span.service] = ""

    def of(self, span: Span) -> _Place:
        trace, service = span.trace, span.service
        top = span.parent or span.id
        passed = []
        while parent := self.parents.get((trace, top, service)):
            passed.append(top)
            self.parents[trace, top, service] = ""  # This ends the loop if the parents form a cycle.
            top = parent
        for each in passed:
            self.parents[trace, each, service] = top  # Compress the path, so that a long chain is followed only once.
        return trace, top, service


class _Causes:
    """Finds the call that caused a span. The search passes through attempts and proxies, but ends at a message."""

    def __init__(self, spans: Sequence[Span], calls: Sequence[Span]) -> None:
        # In Zipkin, a server can share its client's span without knowing the parent of that span.
        self._parents = {
            span.key: span.parent for span in spans if span.parent and span.kind not in ("PRODUCER", "CONSUMER")
        }
        #: Maps each call to itself, and each span that a search has passed to the result of that search.
        self._known: dict[SpanKey, SpanKey | None] = {span.key: span.key for span in calls}

    def of(self, span: Span) -> SpanKey | None:
        key = span.trace, span.parent
        passed = []
        while key not in self._known and key in self._parents:
            passed.append(key)
            self._known[key] = None  # This ends the loop if the parents form a cycle.
            key = span.trace, self._parents[key]
        cause = self._known.get(key)
        self._known.update(dict.fromkeys(passed, cause))
        if cause == span.key:
            return None  # The parents form a cycle.
        return cause


def calls_in_lines(
    paths: Sequence[FilePath], on_read: OnRead | None = None, names: ServiceNames | None = None
) -> tuple[list[list[Call]], list[str]]:
    """Read OTLP JSON Lines files of any size. Return the calls of each request, and notes for the report.

    Raises:
        Unsuited: the fast path cannot read the files, so the caller must use the fallback reader.
    """
    lines = _CallLines(paths, on_read, names or ServiceNames())
    _, divided = read_calls(lines, len(paths))
    notes = [f"{divided} {DIVIDED}"] if divided else []
    return [*lines.requests.values(), *lines.odd], lines.notes() + notes


class _CallLines(Lines):
    """Collects the calls that the compiled backend finds."""

    attributes_of_clients = TRAITS_OF_CLIENTS

    def __init__(self, paths: Sequence[FilePath], on_read: OnRead | None, names: ServiceNames) -> None:
        super().__init__(paths, on_read)
        self._services = names
        self.requests: defaultdict[int, list[Call]] = defaultdict(list)
        self.odd: list[list[Call]] = []
        self.on_trace = self._add_trace

    def name(self, span: Span) -> str:
        return self._services.of(span)

    def kind(self, span: Span) -> int:
        """Return the number of the span's kind.

        The base class returns a special number for a span that waits for messages (``Span.waits``). Here, a waiting ``SERVER``
        span must keep its kind, because it still handles a call.
        """
        return NUMBERED_KINDS.index(span.kind)

    def _add_trace(self, spans: list[Span]) -> None:
        names = list(self.names)
        for span in spans:
            span.service, span.called = names[int(span.service)], names[int(span.called)]
        self.odd += calls_by_request(distinct_reports(spans))

    def calls(self, found: Iterable[tuple[int, int, int, int, int, list[int], int | None]]) -> None:
        """Add the calls that the compiled backend has found.

        Each tuple contains the start, the end, and the numbers that identify the caller, the called service, the calling request
        and the caused requests. Its last element is ``Call.answered_us``.
        """
        names = [name or UNNAMED for name in self.names]
        for start_us, end_us, caller, service, request, caused, answered_us in found:
            # Most calls cause no further calls. They share the empty tuple, which saves memory.
            inner = [self.requests[each] for each in caused] if caused else ()
            self.requests[request].append(Call(names[caller], names[service], start_us, end_us, inner, answered_us))
