"""Find the calls in traces: which service called which, when, and for which request.

A call is a ``CLIENT`` span. Its times come from the caller's clock alone, so they are right even if clocks differ.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Final, NamedTuple

from flocktime._backend import read_calls
from flocktime.replay.formats._otlp_lines import DIVIDED, Lines
from flocktime.replay.formats.span_fields import NUMBERED_KINDS, TRAITS_OF_CLIENTS
from flocktime.replay.formats.text import FilePath, OnRead
from flocktime.replay.spans import Span, SpanKey, distinct_reports

UNNAMED: Final = "(unnamed)"
_NO_NAMESPACE: Final = "(none)"


class Call(NamedTuple):
    """One call, as its caller has measured it."""

    caller: str
    service: str
    start_us: int
    end_us: int
    inner: list[Call]  #: the calls that the service has made to answer it: one of the lists of ``calls_by_request``


class ServiceNames:
    """Keeps services of the same name apart. The namespace is part of a name only if the service is in several."""

    def __init__(self) -> None:
        self._first: dict[str, str] = {}
        self._shown: dict[str, str] = {}

    def of(self, span: Span) -> str:
        """The name of a span's service while traces are read. In the first namespace, that is the plain name."""
        first = self._first.setdefault(span.service, span.namespace)
        if span.namespace == first:
            return span.service
        self._shown[span.service] = f"{first or _NO_NAMESPACE}/{span.service}"
        return f"{span.namespace or _NO_NAMESPACE}/{span.service}"

    def shown(self, name: str) -> str:
        """The name in reports, after all traces were read."""
        return self._shown.get(name, name)


def calls_by_request(spans: Sequence[Span]) -> list[list[Call]]:
    """The calls that each request has made, in the order of their starts.

    A request is the work of one service for one of its callers. Local spans within it may contain the calls. A call
    within another call, such as an attempt, is a part of that.
    """
    clients = [span for span in spans if span.kind == "CLIENT"]
    called = _called(spans, {span.key for span in clients})
    placed = _outermost(clients, _Requests(spans), called)
    found: dict[_Place, list[Call]] = defaultdict(list)
    for span, request in placed:
        if span.start_us is None or span.end_us is None or span.end_us < span.start_us:
            continue  # a report that adds to another one, a call that has not ended, or a clock that was set back
        answer = called.get(span.key)
        service = (answer and answer[2]) or span.called or UNNAMED
        inner = found[answer] if answer else []
        found[request].append(Call(span.service or UNNAMED, service, span.start_us, span.end_us, inner))
    for calls in found.values():
        calls.sort(key=lambda call: call.start_us)
    return [calls for calls in found.values() if calls]


def _outermost(
    clients: Sequence[Span], requests: _Requests, called: dict[SpanKey, _Place]
) -> list[tuple[Span, _Place]]:
    """The calls that are no part of another one, each with its request. What answers a part answers the whole call, too."""
    outer = {(*span.key, span.service) for span in clients}
    placed = []
    for span in clients:
        request = requests.of(span)
        if request[1] == span.id or request not in outer or request in requests.parents:
            placed.append((span, request))
        elif span.key in called:
            called.setdefault(request[:2], called[span.key])
    return placed


def _called(spans: Sequence[Span], clients: set[SpanKey]) -> dict[SpanKey, _Place]:
    """The requests that answer calls, by the call. A server has the id of the call, or that is its parent."""
    called: dict[SpanKey, _Place] = {}
    for span in spans:
        if span.kind == "SERVER":
            called.setdefault(span.key if span.key in clients else (span.trace, span.parent), (*span.key, span.service))
    return called


_Place = tuple[str, str, str]  # trace id, span id, service


class _Requests:
    """Finds the request to which a span belongs: its topmost ancestor in the same service."""

    def __init__(self, spans: Sequence[Span]) -> None:
        #: The parent of each span that is no call. That of a request is empty, because it is another service's.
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
            self.parents[trace, top, service] = ""  # a cycle ends here
            top = parent
        for each in passed:
            self.parents[trace, each, service] = top  # so that a long chain is followed once only
        return trace, top, service


def calls_in_lines(
    paths: Sequence[FilePath], on_read: OnRead | None = None, names: ServiceNames | None = None
) -> tuple[list[list[Call]], list[str]]:
    """The calls that each request has made, and remarks, from files of OTLP lines, however large they are.

    Raises:
        Unsuited: the files need the fallback.
        OSError: a file cannot be read.
    """
    lines = _CallLines(paths, on_read, names or ServiceNames())
    _, divided = read_calls(lines, len(paths))
    notes = [f"{divided} {DIVIDED}"] if divided else []
    return [calls for calls in (*lines.requests.values(), *lines.odd) if calls], lines.notes() + notes


class _CallLines(Lines):
    """Collects the calls that the compiled core finds."""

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
        """A server that has waited for its request still answers the call."""
        return NUMBERED_KINDS.index(span.kind)

    def _add_trace(self, spans: list[Span]) -> None:
        names = list(self.names)
        for span in spans:
            span.service, span.called = names[int(span.service)], names[int(span.called)]
        self.odd += calls_by_request(distinct_reports(spans))

    def calls(self, found: Iterable[tuple[int, int, int, int, int, int | None]]) -> None:
        """Add calls: start, end, the numbers of caller and service, of the request, and of the one that answered."""
        names = [name or UNNAMED for name in self.names]
        for start_us, end_us, caller, service, request, answer in found:
            inner = [] if answer is None else self.requests[answer]
            self.requests[request].append(Call(names[caller], names[service], start_us, end_us, inner))
