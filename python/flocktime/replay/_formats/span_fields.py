"""Read a span from its JSON object. One reader handles all formats, using a list of alternative names for each field.

The names come from OTLP, Jaeger and Zipkin v2, from the JSON that protobuf libraries produce (ids in base64, names with
underscores), and from the tables of trace databases. An invalid field is normally treated as missing, so that the rest of the
span can still be used.
"""

from __future__ import annotations

import re
from base64 import b64decode
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from math import isfinite
from typing import Any, Final, NamedTuple

from flocktime._parsing.wall_times import LAST_US, NANOSECONDS_BY_DIGITS, exact_time
from flocktime.replay._formats.json_documents import LINE, described
from flocktime.replay._formats.unsupported import OTHER_SPANS
from flocktime.replay._origins import Origin, clock_at
from flocktime.replay._recording import Ignored, LogError
from flocktime.replay._spans import KINDS, Span, SpanKey, is_receiving

type Fields = dict[str, Any]

_TRACE: Final = ("traceId", "traceID", "trace_id", "TraceId", "TraceID")
_ID: Final = ("spanId", "spanID", "span_id", "SpanId", "id", "SpanID")
_PARENT: Final = ("parentSpanId", "parentSpanID", "parent_span_id", "ParentSpanId", "parentId", "parent_id",
                  "reference_parent_span_id")  # fmt: skip
_CONTEXT: Final = ("context", "SpanContext")
_PARENT_CONTEXT: Final = ("parentSpanContext", "Parent")
_NAME: Final = ("name", "operationName", "SpanName", "span_name", "operation_name", "Name")
_KIND: Final = ("kind_string", "kind", "SpanKind", "span_kind")
#: The next four tables map each wall time or duration field to its default unit: 1 for nanoseconds, 1000 for microseconds.
_START: Final = {
    "startTimeUnixNano": 1,
    "start_time_unix_nano": 1,
    "timestamp": 1000,
    "startTime": 1000,
    "Timestamp": 1,
    "start_time": 1000,
    "time_unix": 1,
    "start": 1,
    "StartTime": 1,
    "span_start_timestamp_nanos": 1,
}
_END: Final = {
    "endTimeUnixNano": 1,
    "end_time_unix_nano": 1,
    "end_time": 1000,
    "endTime": 1000,
    "end": 1,
    "EndTime": 1,
    "timestamp_end": 1000,
    "span_end_timestamp_nanos": 1,
}
_DURATION: Final = {"duration": 1000, "duration_nano": 1, "durationNano": 1, "Duration": 1, "durationInNanos": 1}
_EVENT_TIME: Final = {"timeUnixNano": 1, "time_unix_nano": 1, "timestamp": 1000, "time": 1000, "Time": 1,
                      "event_timestamp_nanos": 1}  # fmt: skip
_IDS: Final = frozenset((*_ID, *_CONTEXT))
_STARTS: Final = frozenset(_START)
# These fields identify spans from Elastic and Sentry, which are rejected because their time units differ from those above.
_WITH_OTHER_UNITS: Final = frozenset(("transaction_id", "span_count", "start_timestamp"))
_EVENT_NAME: Final = ("name", "value", "Name", "event_name")
_LINKS: Final = ("links", "Links", "references")
_EVENTS: Final = ("events", "annotations", "logs", "Events")

_TAGS: Final = ("attributes", "tags", "tag", "fields", "SpanAttributes", "ResourceAttributes", "resources_string",
                "span_attributes", "resource_attributes", "Attributes", "Resource")  # fmt: skip
_LISTS_OF_TAGS: Final = frozenset(_TAGS)
_KEY: Final = ("key", "Key")
_NOT_VALUES: Final = frozenset((*_KEY, "type", "Type", "vType", "v_type", LINE))
_PROCESS: Final = ("process", "localEndpoint", "resource")
_SERVICE: Final = ("serviceName", "ServiceName", "resource_string_service$$name", "service_name")
_OF_ROWS: Final = frozenset(("Resource", *_SERVICE))
#: A reader remembers at most this many processes, whose descriptions have at most this many characters.
_MAX_KNOWN: Final = 1000
_MAX_KNOWN_LENGTH: Final = 5000
_HOSTS: Final = ("hostname", "host.name", "ip", "k8s.pod.name", "service.instance.id", "k8s.pod.uid", "container.id",
                 "faas.instance")  # fmt: skip
_MACHINES: Final = ("k8s.node.name", "host.id")
_SESSION: Final = "session.id"
_LANGUAGE: Final = "telemetry.sdk.language"
#: The SDKs for these languages are assumed to run on servers. There, ``session.id`` identifies a login or a conversation, and
#: not a device with its own clock.
_SERVER_LANGUAGES: Final = ("erlang", "go", "nodejs", "php", "python", "ruby")
_NAMESPACES: Final = ("service.namespace", "k8s.namespace.name")
#: The attributes that contain a span's messaging operation, in current and earlier OpenTelemetry conventions.
_OPERATION: Final = ("messaging.operation.type", "messaging.operation", "messaging.operation.name")
_BROKER: Final = "messaging.system"
#: The name prefixes of client spans that are assumed to submit a job to Temporal or Google Cloud Tasks. These two systems act as
#: brokers, but do not set ``messaging.system``.
_SUBMITS_JOB: Final = (
    "StartWorkflow:",
    "StartChildWorkflow:",
    "StartActivity:",
    "SignalWorkflow:",
    "SignalWithStartWorkflow:",
    "SignalChildWorkflow:",
    "SignalExternalWorkflow:",
    "google.cloud.tasks.",
)
#: The name prefix of a Temporal query handler's span. The span starts at the workflow's latest event, so it includes the time
#: spent waiting for the query.
_AWAITS_QUERY: Final = "HandleQuery:"

#: The attributes in which a client reports the called service, in current and earlier OpenTelemetry conventions.
CALLED: Final = ("service.peer.name", "peer.service", "db.system.name", "db.system", "server.address", "net.peer.name")
_URLS: Final = ("url.full", "http.url", "http.host")
_PEERS: Final = ("network.peer.address", "net.sock.peer.addr", "net.peer.ip", "peer.address", "peer.ipv4",
                 "gen_ai.provider.name", "gen_ai.system", "rpc.service")  # fmt: skip
_HOST_OF_URL: Final = re.compile(r"(?:[\w+.-]+://)?(?:[^/?#@]*@)?(\[[^\]/]*\]|[^/?#:]+)")

#: The span kinds, indexed by their OTLP enum values.
NUMBERED_KINDS: Final = (None, None, "SERVER", "CLIENT", "PRODUCER", "CONSUMER")
_STATUS: Final = ("status", "span_status", "Status")
_STATUS_CODE: Final = ("code", "status_code", "StatusCode", "status_code_string", "span_status_code", "span_status",
                       "Code")  # fmt: skip
_ANSWERS: Final = ("http.response.status_code", "http.status_code", "error")
#: The depth limit for flattening nested attributes. No attribute that is used has more than this many dots in its name.
_MAX_NESTING: Final = 3
_WORDS: Final = ("event", "message")
_HTTP_STATUS: Final = re.compile(r"[1-5]\d\d", re.ASCII)
_HEX: Final = re.compile(r"[0-9a-fA-F]+", re.ASCII)
#: An id of 16 or 32 digits that ``read_id`` would not change. Almost all ids have this form.
_NORMAL_ID: Final = re.compile(r"(?!0{16})(?:[0-9a-f]{16}){1,2}")

#: The attributes in which flocktime records how far it has moved a span. The values are the nanoseconds per unit.
_MARKS: Final = {"flocktime.moved_by_ns": 1, "flocktime.moved_by_us": 1000}
#: The attributes that the compiled OTLP reader passes to ``Lines.traits`` in Python. They help to determine a span's kind,
#: whether the span received a response, and whether a correction has moved the span.
TRAITS: Final = (*_ANSWERS, *_OPERATION, _BROKER, "span.kind", "@jaeger@warnings", "flocktime.moved_by_us")
#: The attributes of a client span that can identify the called service.
TRAITS_OF_CLIENTS: Final = (*CALLED, *_URLS, *_PEERS)
#: The span name prefixes of Temporal and Google Cloud Tasks that affect ``Span.waits`` or ``Span.answered``.
NAME_PREFIXES: Final = (*_SUBMITS_JOB, _AWAITS_QUERY)
_USED: Final = frozenset(
    (
        "service.name",
        _SESSION,
        _LANGUAGE,
        *_HOSTS,
        *_MACHINES,
        *_NAMESPACES,
        *_MARKS,
        *_WORDS,
        *TRAITS,
        *TRAITS_OF_CLIENTS,
    )
)
_MOVED: Final = re.compile(r"timestamps were adjusted by (-?[\d.hmsuµn]+)")
_LENGTH: Final = re.compile(r"(-?)((?:\d{1,20}(?:\.\d{1,20})?(?:h|m|s|ms|µs|us|ns))+)", re.ASCII)
_UNITS: Final = {"h": 3_600 * 10**9, "m": 60 * 10**9, "s": 10**9, "ms": 10**6, "µs": 1000, "us": 1000, "ns": 1}


def without_unused_tags(value: Fields) -> Fields | None:
    """A JSON object hook that saves memory by replacing unused attributes of the form ``{"key": ...}`` with ``None``."""
    if "key" not in value or str(value["key"]) in _USED:
        return value
    # Zipkin stores all tags of a span in one object, and one of those tags may be named "key".
    return None if _USED.isdisjoint(value) else value


def has_start(value: Fields) -> bool:
    """Whether an object has an id and a start, as spans do."""
    return not (_IDS.isdisjoint(value) or _STARTS.isdisjoint(value))


def is_span(value: Fields) -> bool:
    """Return whether an object looks like a span.

    The object needs a span id or a context field. In addition, it needs a start time or a trace id.
    """
    return has_start(value) or not (_IDS.isdisjoint(value) or value.keys().isdisjoint(_TRACE))


def _unit_ns(number: int, unit_ns: int) -> int:
    """Return the factor that converts the wall time ``number`` to nanoseconds.

    ``unit_ns`` is the field's default unit. If it is 1 (nanoseconds), the result is always 1. Otherwise, the length of
    ``number`` can override the default: 13 digits mean milliseconds, 16 mean microseconds, and 19 mean nanoseconds.
    """
    return NANOSECONDS_BY_DIGITS.get(len(str(number)), unit_ns) if unit_ns > 1 and number >= 10**12 else unit_ns


def _events(span: Fields) -> list[Fields]:
    """The objects that describe events within a span."""
    # Some table exports store the events in parallel arrays.
    times, names = span.get("Events.Timestamp"), span.get("Events.Name")
    if isinstance(times, list) and isinstance(names, list):
        return [{"time": time, "name": name} for time, name in zip(times, names, strict=False)]
    return _objects(_first(span, _EVENTS)[1])


def _objects(found: Any) -> list[Fields]:
    """Return the JSON objects in the list ``found``, or an empty list if ``found`` is not a list."""
    return [each for each in found if isinstance(each, dict)] if isinstance(found, list) else []


class _Resource(NamedTuple):
    """The data that all spans of a process share. ``may_be_device`` means that the process may be a browser or a phone."""

    origin: Origin
    namespace: str = ""
    may_be_device: bool = False
    session: str = ""

    def session_of(self, tags: Fields) -> str:
        """Return the session id of a span whose attributes are ``tags``. Return "" if the id cannot identify a device's clock."""
        if not self.may_be_device:
            return ""
        return first_text(tags, (_SESSION,)) or self.session


class SpanReader:
    """Turns JSON objects into spans.

    Attributes:
        odd: the fields that were ignored, since they are invalid.
    """

    def __init__(self, file: str = "") -> None:
        self.odd = Ignored("value(s) of spans ignored")
        self._file = file
        self._line = 0
        self._last: tuple[Fields, _Resource] = ({}, _Resource(Origin("")))
        #: The valid processes that were parsed, by the ``repr`` of their objects.
        self._known: dict[str, _Resource] = {}

    def span(self, value: Fields, line: int, process: Fields) -> Span:
        """Convert a JSON object to a span. ``process`` is used only if ``value`` does not describe its own process.

        Raises:
            LogError: the span lacks a valid trace id or span id, or is in an unsupported format.
        """
        self._line = line
        ids = self._object(value, _CONTEXT) or value  # Some console exporters nest the ids in a context object.
        trace, own_id = read_id(ids, _TRACE, 32), read_id(ids, _ID, 16)
        if not trace or not own_id:
            raise LogError(f"the span has no {'id' if trace else 'traceId'}", line)
        events = _events(value)
        if "binaryAnnotations" in value or any("endpoint" in event for event in events):
            raise LogError("the span is in the format Zipkin v1: export it from /api/v2/traces", line)
        if not _WITH_OTHER_UNITS.isdisjoint(value):
            raise LogError(OTHER_SPANS, line)
        tags = self.tags(value)
        moved_ns = _moved_ns(value, tags)
        start_us = self._moment(value, _START, moved_ns)
        end_us = (
            None if start_us is None else self._moment(value, _END, moved_ns) or self._end(value, start_us, moved_ns)
        )
        resource = self._process_of(value, process, trace)
        origin = resource.origin
        kind, name = self._kind(value, tags), self._text(value, _NAME) or "(unnamed)"
        polls = _polls(kind, name, tags)
        waits = polls or (kind == "SERVER" and name.startswith(_AWAITS_QUERY))
        return Span(
            line=line,
            trace=trace,
            id=own_id,
            parent=self._parent(value),
            kind=None if polls else kind,
            name=name,
            start_us=start_us,
            end_us=end_us,
            annotations=tuple(self._annotations(events, moved_ns)) if events else (),
            answered=_was_answered(value, name, tags),
            service=origin.service,
            address=origin.address,
            called=self._called(value, tags) if kind == "CLIENT" and not waits else "",
            file=self._file,
            moved_us=moved_ns // 1000,
            by_jaeger=moved_ns != 0 and _MARKS.keys().isdisjoint(tags),
            node=origin.node,
            host_id=origin.host_id,
            namespace=resource.namespace,
            waits=waits,
            links=self._links(value) if waits or kind == "CONSUMER" else (),
            _session=resource.session_of(tags),
        )

    def _process_of(self, value: Fields, process: Fields, trace: str) -> _Resource:
        """Return the process that recorded the span. The span's own fields take precedence over ``process``."""
        # A table row contains the process's fields alongside the span's fields.
        if not _OF_ROWS.isdisjoint(value):
            return self._process(value)
        if own := self._object(value, _PROCESS) or process:
            if own is not self._last[0]:  # Consecutive spans often share the same object.
                self._last = own, self._known_process(own)
            return self._last[1]
        # Fall back to Jaeger's ``processID``, if any. It is unique only within a trace, so add part of the trace id.
        service = self._text(value, ("processID",))
        return _Resource(Origin(service, f"{service}.{trace[-8:]}" if service else ""))

    def _known_process(self, value: Fields) -> _Resource:
        """Parse equal descriptions only once. Zipkin repeats the description in each span, and Jaeger in each trace."""
        text = repr(value)
        if known := self._known.get(text):
            return known
        odd_before = self.odd.count
        resource = self._process(value)
        if self.odd.count == odd_before and len(self._known) < _MAX_KNOWN and len(text) <= _MAX_KNOWN_LENGTH:
            self._known[text] = resource
        return resource

    def _process(self, value: Fields) -> _Resource:
        """Parse the object that describes a process."""
        tags = self.tags(value) or value  # SigNoz stores the attributes directly in the object.
        service = self._text(value, _SERVICE) or first_text(tags, ("service.name",))
        address = self._text(value, ("ipv4", "ipv6")) or first_text(tags, _HOSTS)
        machines = [first_text(tags, (name,)) for name in _MACHINES]
        has_host = any((clock_at(address), *machines))
        return _Resource(
            Origin(service, address, *machines),
            namespace=first_text(tags, _NAMESPACES),
            may_be_device=not has_host and tags.get(_LANGUAGE) not in _SERVER_LANGUAGES,
            session=first_text(tags, (_SESSION,)),
        )

    def _moment(self, value: Fields, names: Mapping[str, int], moved_ns: int) -> int | None:
        """Read the wall time from the first non-empty field in ``names``, and undo the earlier correction ``moved_ns``.

        Return microseconds, or ``None`` if the time is missing, invalid or 0.
        """
        name, found = _first(value, names)
        number = _number(found)
        time_ns = number * _unit_ns(number, names[name]) if type(number) is int else _nanoseconds(number, 1)
        if time_ns is None and found is not None:
            self._ignore(f"{name} must be a time, not {described(found)}")
            return None
        return self._in_range((time_ns - moved_ns) // 1000, name, found) if time_ns else None

    def _end(self, value: Fields, start_us: int, moved_ns: int) -> int | None:
        """Compute a span's end from its duration. Return ``None`` if the duration is unknown, or gives no valid end.

        A span that Jaeger moved can have a negative duration, stored as an unsigned number. In that case, the end is returned
        without a range check, so that ``restore_ends`` can correct it.
        """
        name, found = _first(value, _DURATION)
        if found is None:
            return None
        lasted_ns = _nanoseconds(found, _DURATION[name])
        if lasted_ns is None:
            self._ignore(f"{name} must be a duration, not {described(found)}")
            return None
        lasted_us = lasted_ns // 1000
        if moved_ns and lasted_us >> 63 == 1:
            # The duration is negative, but was stored as an unsigned number. See ``restore_ends``.
            return start_us + lasted_us - (1 << 64)
        if not lasted_us and "timestamp" in value:
            # The field "timestamp" suggests Zipkin, where a duration of 0 means "unknown". In Jaeger, 0 means "less than 1 us".
            return None
        if self._in_range(lasted_us, name, found) is None:
            return None
        return self._in_range(start_us + lasted_us, f"the start + {name}", start_us + lasted_us)

    def _in_range(self, us: int, name: str, found: Any) -> int | None:
        if 0 <= us <= LAST_US:
            return us
        self._ignore(f"{name} must be from 0 to {LAST_US} microseconds, not {described(found)}")
        return None

    def _annotations(self, events: list[Fields], moved_ns: int) -> Iterator[tuple[int, str]]:
        """Yield the time and text of each event within a span. Events without a time are skipped."""
        for event in events:
            at_us = self._moment(event, _EVENT_TIME, moved_ns)
            if at_us is None:
                self._ignore("an event within a span has no time")
            else:
                text = self._text(event, _EVENT_NAME) or first_text(self.tags(event), _WORDS)
                yield at_us, text or "(unnamed)"

    def _parent(self, value: Fields) -> str:
        """Return the id of the span's parent in the same trace, or "" if there is none.

        ``CHILD_OF`` references take precedence. ``FOLLOWS_FROM`` is accepted too, because the referenced span starts first.
        """
        references = _objects(value.get("references"))
        trace = _first(value, _TRACE)[1]
        try:
            for kind in ("CHILD_OF", "FOLLOWS_FROM"):
                for each in references:
                    if each.get("refType", "CHILD_OF") == kind and _first(each, _TRACE)[1] in (None, trace):
                        return read_id(each, _ID, 16)
            context = self._object(value, _PARENT_CONTEXT)
            return read_id(context, _ID, 16) if context else read_id(value, _PARENT, 16)
        except LogError as error:
            self._ignore(error.reason)
            return ""

    def _links(self, value: Fields) -> tuple[SpanKey, ...]:
        """Return the keys of the linked spans. A consumer links to the spans that sent its messages."""
        links = _objects(_first(value, _LINKS)[1])
        # Some table exports store the links in parallel arrays.
        traces, ids = value.get("Links.TraceId"), value.get("Links.SpanId")
        if isinstance(traces, list) and isinstance(ids, list):
            links = [{"traceId": trace, "spanId": own} for trace, own in zip(traces, ids, strict=False)]
        found = []
        for link in links:
            with suppress(LogError):  # Skip a link without valid ids.
                context = self._object(link, _CONTEXT) or link
                found.append((read_id(context, _TRACE, 32), read_id(context, _ID, 16)))
        return tuple(link for link in found if all(link))

    def _kind(self, value: Fields, tags: Fields) -> str | None:
        found = _first(value, _KIND)[1] or tags.get("span.kind") or "UNSPECIFIED"
        if isinstance(found, str) and found.upper() in KINDS:
            return found.upper()
        name = str(_number(found)).upper().removeprefix("SPAN_").removeprefix("KIND_").removeprefix("SPANKIND.")
        if name in KINDS or name in ("INTERNAL", "UNSPECIFIED"):
            return name if name in KINDS else None
        # A span with a numeric kind and the key "id" is assumed to come from the JavaScript SDK. That SDK's kind numbers are 1
        # less than OTLP's, so add 1.
        number = int(name) + ("id" in value) if len(name) == 1 and name.isdecimal() else len(NUMBERED_KINDS)
        if number < len(NUMBERED_KINDS):
            return NUMBERED_KINDS[number]
        self._ignore(f"kind must be one of {', '.join(KINDS)}, not {described(found)}")
        return None

    def _called(self, value: Fields, tags: Fields) -> str:
        """Return the name of the called service as reported by a client span, or "" if it reports no name."""
        remote = self._object(value, ("remoteEndpoint",)) or {}
        if name := self._text(remote, _SERVICE) or first_text(tags, CALLED):
            return name
        url = _HOST_OF_URL.match(first_text(tags, _URLS))
        return url[1] if url else self._text(remote, ("ipv4", "ipv6")) or first_text(tags, _PEERS)

    def tags(self, value: Fields) -> Fields:
        """Return the attributes of a span, event or process. The input may store them as a list of pairs or as an object."""
        found: Fields = {}
        if _LISTS_OF_TAGS.isdisjoint(value):
            return found
        for name in _TAGS:
            tags = value.get(name)
            if isinstance(tags, list):
                pairs = [(_first(tag, _KEY)[1], tag) for tag in tags if isinstance(tag, dict)]
                found |= {key: _plain(tag) for key, tag in pairs if isinstance(key, str)}
            elif isinstance(tags, dict) and name == "tag":  # Jaeger stores span.kind as span@kind in Elasticsearch.
                found |= {re.sub(r"\W", ".", key): each for key, each in tags.items()}
            elif isinstance(tags, dict):
                found |= _flattened(tags)
            elif tags is not None:
                self._ignore(f"{name} must be an object or a list, not {described(tags)}")
        return found

    def _text(self, value: Fields, names: Iterable[str]) -> str:
        name, found = _first(value, names)
        if found is not None and not isinstance(found, str):
            self._ignore(f"{name} must be a string, not {described(found)}")
            return ""
        return found or ""

    def _object(self, value: Fields, names: Iterable[str]) -> Fields | None:
        name, found = _first(value, names)
        if found is not None and not isinstance(found, dict):
            self._ignore(f"{name} must be an object, not {described(found)}")
            return None
        return found

    def _ignore(self, reason: str) -> None:
        self.odd.add(reason, self._line, self._file)


def _polls(kind: str | None, name: str, tags: Fields) -> bool:
    """Whether a span polls a broker for messages."""
    if first_text(tags, _OPERATION) in ("receive", "poll"):
        return True
    return kind == "CONSUMER" and is_receiving(name)


def _was_answered(value: Fields, span_name: str, tags: Fields) -> bool:
    """Return whether a client is assumed to have received a response from the server that did the work.

    A failed call counts as answered only if it has an HTTP status. Otherwise the error may be a timeout or a lost connection.
    """
    # A call to a broker is answered by the broker itself, and not by the worker that processes the message.
    if _BROKER in tags or span_name.startswith(_SUBMITS_JOB):
        return False
    status = _first(value, _STATUS)[1]
    code = _first(status if isinstance(status, dict) else value, _STATUS_CODE)[1]
    failed = str(code).upper().removeprefix("STATUS_CODE_") in ("2", "ERROR")
    failed = failed or tags.get("error") not in (None, False, "false")
    return not failed or any(_HTTP_STATUS.fullmatch(str(tags.get(name))) for name in _ANSWERS)


def span(value: Fields, line: int) -> Span:
    """Convert a JSON object to a span, without a separate process object. Raises the same exceptions as ``SpanReader.span``."""
    return SpanReader().span(value, line, {})


def restore_ends(spans: Sequence[Span]) -> None:
    """Restore the ends of spans if Jaeger moved only their starts, as Jaeger 2 did until March 2026.

    ``SpanReader`` subtracts Jaeger's correction from both the start and the end. If Jaeger never moved the ends, this function
    adds the correction back to them. It decides once for all spans that Jaeger moved, by a vote.

    Jaeger centres a moved span within its parent. So a span that is already centred in the file votes against restoring the ends.
    A span votes in favour if moving its end too would centre it. Centring is checked only if the parent itself was not moved.
    If any span that Jaeger moved has a negative duration, the ends are restored regardless of the other votes.
    """
    moved = [
        (span, span.start_us, span.end_us)
        for span in spans
        if span.by_jaeger and span.start_us is not None and span.end_us is not None
    ]
    parents = {span.key: span for span in spans if not span.moved_us} if moved else {}
    votes = 0
    for span, start_us, end_us in moved:
        parent = parents.get((span.trace, span.parent))
        if end_us < start_us:
            votes += len(moved)
        elif parent and parent.start_us is not None and parent.end_us is not None:
            middle_us = parent.start_us + parent.end_us - start_us - end_us - 2 * span.moved_us
            votes += (abs(middle_us - span.moved_us) <= 2) - (abs(middle_us) <= 2)
    if votes > 0:
        for span, _, end_us in moved:
            span.end_us = end_us + span.moved_us


def _first(value: Fields, names: Iterable[str]) -> tuple[str, Any]:
    """Return the name and value of the first field in ``names`` that is neither null nor "", or else ``("", None)``."""
    for name in names:
        found = value.get(name)
        if found is not None and found != "":
            return name, found
    return "", None


def first_text(tags: Fields, names: Iterable[str]) -> str:
    return str(_first(tags, names)[1] or "")


def _flattened(tags: Fields) -> Fields:
    """Return the attributes, adding dotted names for nested values. ``_MAX_NESTING`` limits the depth.

    ClickHouse's JSON columns store ``server.address`` as ``{"server": {"address": ...}}``.
    """
    found = dict(tags)
    nested = [(name, value) for name, value in tags.items() if isinstance(value, dict)]
    for prefix, members in nested:  # The loop appends deeper objects to ``nested``, and visits them too.
        for name, value in members.items():
            found.setdefault(f"{prefix}.{name}", value)
            if isinstance(value, dict) and prefix.count(".") < _MAX_NESTING:
                nested.append((f"{prefix}.{name}", value))
    return found


def _plain(value: Any) -> Any:
    """Return the value of a tag, removing type wrappers such as ``{"stringValue": ...}``."""
    while isinstance(value, dict):
        value = _content(value)
        if isinstance(value, dict) and "values" in value:
            break
    return value


def _content(wrapper: Fields) -> Any:
    """Return the first member that is neither a key nor a type, or ``None``."""
    for name, value in wrapper.items():
        if name not in _NOT_VALUES:
            return value
    return None


def _number(found: Any) -> Any:
    """Convert a finite number or numeric string to an ``int``, by rounding. For invalid input, the result is not an ``int``."""
    if type(found) is int:
        return found
    if isinstance(found, dict) and len(found) == 1:  # such as {"$numberLong": "5"}
        found = _plain(found)
    if isinstance(found, str):
        for convert in (int, float):
            with suppress(ValueError):
                found = convert(found)
                break
    # Round floats, because some tools write integers as 1.79e+18 or 16056.000000000002.
    return round(found) if isinstance(found, float) and isfinite(found) else found


def _nanoseconds(found: Any, unit_ns: int) -> int | None:
    """Convert a number, a duration such as ``43.02ms``, or a date and time to nanoseconds. Return ``None`` if it is invalid."""
    found = _number(found)
    if isinstance(found, str):
        written = exact_time(found)
        return _length_ns(found) if written.problem or written.missing else written.us * 1000
    return found * unit_ns if type(found) is int else None


def _length_ns(text: str) -> int | None:
    """Parse a duration in Go's format, such as ``-1m0.5s``, to nanoseconds."""
    match = _LENGTH.fullmatch(text)
    if match is None:
        return None
    parts = re.findall(r"([\d.]+)([a-zµ]+)", match[2])
    return round(sum(float(number) * _UNITS[unit] for number, unit in parts)) * (-1 if match[1] else 1)


def _moved_ns(value: Fields, tags: Fields) -> int:
    """Return how far an earlier correction moved a span, according to flocktime's attribute or Jaeger's warning text."""
    for name, unit_ns in _MARKS.items():
        if name in tags:
            return _nanoseconds(tags[name], unit_ns) or 0
    warnings = value.get("warnings") or tags.get("@jaeger@warnings")
    found = _MOVED.findall(str(warnings)) if warnings else ()
    return (_length_ns(found[-1]) or 0) if found else 0


def read_id(value: Fields, names: Iterable[str], max_digits: int) -> str:
    """An id as 16 or 32 lower-case hexadecimal digits; empty if it is missing or zero."""
    name, found = _first(value, names)
    if found is None:
        return ""
    if isinstance(found, str) and len(found) <= max_digits and _NORMAL_ID.fullmatch(found):
        return found
    # Remove "0x" only if the rest is hexadecimal, because a base64 id can also start with "0x".
    if isinstance(found, str) and _HEX.fullmatch(digits := found.removeprefix("0x")):
        found = digits
    elif isinstance(found, str):
        base64 = found.rstrip("=").replace("-", "+").replace("_", "/")
        # In unpadded base64, an id of 16 hexadecimal digits takes 11 characters, and an id of 32 digits takes 22.
        if len(base64) == -(-max_digits * 2 // 3):
            with suppress(ValueError):
                found = b64decode(base64 + "==").hex()
    if not isinstance(found, str):
        raise LogError(f"{name} must be a string, not {described(found)}")
    if len(found) > max_digits or not _HEX.fullmatch(found):
        is_number = found.isdecimal() and 17 < len(found) < 21  # Datadog writes ids as decimal 64-bit numbers.
        reason = f"{name} must be 1 to {max_digits} hexadecimal digits, not {described(found)}"
        raise LogError(OTHER_SPANS if is_number else reason)
    digits = found.lower().lstrip("0")
    return digits.rjust(16 if len(digits) <= 16 else 32, "0") if digits else ""
