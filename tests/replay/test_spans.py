"""Zipkin traces: which events happened before which, and which are concurrent."""

from __future__ import annotations

import json
from typing import Any

from flocktime.replay import EdgeKind, Recording, replay
from flocktime.replay._spans import Span

from .logs import recorded

Row = dict[str, Any]


def row(
    name: str, identity: str, service: str, start: int | None = None, duration: int | None = None, **more: Any
) -> Row:
    made: Row = {"traceId": "f", "id": identity, "name": name, "localEndpoint": {"serviceName": service}}
    if start is not None:
        made["timestamp"] = start
    if duration is not None:
        made["duration"] = duration
    return made | more


def parse(*rows: Row) -> Recording:
    return recorded(json.dumps(rows))


def edges(recording: Recording) -> set[tuple[str, str, str]]:
    """Cause, effect and kind of every edge, except those from the start of a span to its end."""
    labels = [event.label for event in recording.events]
    return {
        (labels[edge.cause], labels[edge.effect], edge.kind.value)
        for edge in recording.edges
        if edge.kind is not EdgeKind.DURATION
    }


CLIENT = row("call", "1", "a", 100, 50, kind="CLIENT")
SERVER = row("call", "1", "b", 40, 30, kind="SERVER", shared=True)
REQUEST = ("call: sends request", "call: receives request", "request")
RESPONSE = ("call: sends response", "call: receives response", "response")


def test_the_halves_of_a_call() -> None:
    """A client and a server that share an id are connected by the request and by the response."""
    recording = parse(SERVER, CLIENT)
    assert edges(recording) == {REQUEST, RESPONSE}
    assert sum(edge.is_message for edge in recording.edges) == 2
    assert [(event.label, event.wall_us) for event in recording.events] == [
        ("call: receives request", 40),
        ("call: sends response", 70),
        ("call: sends request", 100),
        ("call: receives response", 150),
    ]


def test_the_start_and_the_end_of_a_span() -> None:
    """A span ends after it starts. Without a duration it has no end."""
    assert [(edge.cause, edge.effect, edge.is_message) for edge in parse(row("x", "1", "a", 5, 7)).edges] == [
        (0, 1, False)
    ]
    assert len(parse(row("x", "1", "a", 5)).events) == 1
    assert len(parse(row("x", "1", "a", 5, 0)).events) == 1


def test_a_tag_named_key_does_not_hide_other_tags() -> None:
    """A cache client may record its key. Its timeout still means that there was no response."""
    assert edges(parse(CLIENT | {"tags": {"key": "user:1", "error": "timeout"}}, SERVER)) == {REQUEST}


def test_a_client_without_an_answer_has_no_response() -> None:
    """A client that failed may have ended before its server. An error that is an HTTP status is an answer."""
    assert edges(parse(CLIENT | {"tags": {"error": "timeout"}}, SERVER)) == {REQUEST}
    assert edges(parse(CLIENT | {"tags": {"error": ""}}, SERVER)) == {REQUEST}
    assert edges(parse(CLIENT | {"tags": {"error": "404"}}, SERVER)) == {REQUEST, RESPONSE}
    assert edges(parse(CLIENT | {"tags": {"error": "bad", "http.status_code": "500"}}, SERVER)) == {REQUEST, RESPONSE}
    assert edges(parse(CLIENT, SERVER | {"tags": {"error": "oops"}})) == {REQUEST, RESPONSE}


def test_one_report_of_an_error_counts_for_all_that_repeat_it() -> None:
    """A client that is reported twice, once with a timeout, got no answer, whichever report comes first."""
    failed = CLIENT | {"tags": {"error": "timeout"}}
    late = SERVER | {"timestamp": 200}
    for reports in ([CLIENT, failed], [failed, CLIENT], [CLIENT, failed, CLIENT]):
        recording = parse(*reports, late)
        assert edges(recording) == {REQUEST}
        assert replay(recording).inversions() == []
        assert recording.notes == [f"{len(reports) - 1} report(s) ignored that repeat another report"]
    assert len(replay(parse(CLIENT, CLIENT, late)).inversions()) == 1


def test_a_half_without_an_end_has_no_response() -> None:
    """A response needs the end of both the client and the server."""
    assert edges(parse({key: CLIENT[key] for key in CLIENT if key != "duration"}, SERVER)) == {REQUEST}
    assert edges(parse(CLIENT, {key: SERVER[key] for key in SERVER if key != "duration"})) == {REQUEST}


def test_several_servers_under_one_id() -> None:
    """A client that tried twice sent both requests, but the trace does not say which server answered."""
    again = SERVER | {"timestamp": 90, "localEndpoint": {"serviceName": "c"}}
    recording = parse(CLIENT, SERVER, again)
    assert [edge.kind for edge in recording.edges].count(EdgeKind.REQUEST) == 2
    assert [edge.kind for edge in recording.edges].count(EdgeKind.RESPONSE) == 0


def test_a_server_with_its_own_id() -> None:
    """A server that is the client's child has the same edges as one that shares the id, if it is the only one."""
    child = row("call", "2", "b", 40, 30, kind="SERVER", parentId="1")
    assert edges(parse(CLIENT, child)) == {REQUEST, RESPONSE}
    assert edges(parse(CLIENT, child, child | {"id": "3"})) == {REQUEST}
    assert edges(parse(CLIENT, SERVER, child)) == {REQUEST}


def test_messages_have_no_response() -> None:
    """A consumer starts after its producer started. Their ends are concurrent."""
    sent = row("m", "1", "a", 100, 1000, kind="PRODUCER")
    received = row("m", "2", "b", 90, 5, kind="CONSUMER", parentId="1")
    assert edges(parse(sent, received)) == {("m: sends message", "m: receives message", "message")}


def test_spans_that_begin_before_their_cause() -> None:
    """A consumer that waits for a message, and a page that a server sends to a browser, know their parent when they end."""
    sent = row("m", "1", "a", 100, 1000, kind="PRODUCER")
    waits = row("m receive", "2", "b", 90, 50, kind="CONSUMER", parentId="1")
    assert edges(parse(sent, waits)) == {("m: sends message", "m receive: ends", "parent span")}
    load = row("load", "2", "browser", 90, 50, parentId="1")
    for kind, end in (("SERVER", "ends"), ("CLIENT", "starts")):
        ((_, effect, _),) = edges(parse(sent | {"kind": kind}, load))
        assert effect == f"load: {end}"


def test_a_client_with_two_servers_has_no_answer() -> None:
    """It has asked twice, and gone on with the first answer. The other one proves nothing about a clock."""
    servers = [row("call", identity, identity, 110, 30, kind="SERVER", parentId="1") for identity in ("2", "3")]
    for count, answers in ((1, 1), (2, 0)):
        found = parse(CLIENT, *servers[:count]).evidence.edges.values()
        assert sum(back is not None for edges in found for _, _, back in edges) == answers


def test_a_child_starts_after_its_parent_and_may_outlive_it() -> None:
    """A parent starts before its children. Their ends are concurrent, and so are siblings."""
    parent, first, second = row("p", "1", "a", 10, 5), row("c", "2", "a", 12, 90), row("d", "3", "a", 50, 1)
    recording = parse(parent, first | {"parentId": "1"}, second | {"parentId": "1"})
    assert edges(recording) == {("p: starts", "c: starts", "parent span"), ("p: starts", "d: starts", "parent span")}
    assert not any(edge.is_message for edge in recording.edges)


def test_spans_of_one_service_are_concurrent() -> None:
    """Two spans of one service have no order unless one is an ancestor of the other, whatever their times are."""
    assert edges(parse(row("x", "1", "a", 10, 1), row("y", "2", "a", 20, 1))) == set()


def test_a_child_follows_the_half_in_its_own_process() -> None:
    """If client and server share the parent's id, a child in the server's process follows the server, and vice versa."""
    at_server = row("c", "2", "b", 45, 1, parentId="1")
    at_client = row("d", "3", "a", 110, 1, kind="CLIENT", parentId="1")
    assert edges(parse(CLIENT, SERVER, at_server, at_client)) == {
        REQUEST,
        RESPONSE,
        ("call: receives request", "c: starts", "parent span"),
        ("call: sends request", "d: sends request", "parent span"),
    }


def test_a_child_in_another_process_follows_the_client() -> None:
    """If the process does not tell the parent, the child follows the client, which started before the server."""
    assert edges(parse(CLIENT, SERVER, row("c", "2", "x", 45, parentId="1"))) == {
        REQUEST,
        RESPONSE,
        ("call: sends request", "c: starts", "parent span"),
    }
    incoming = row("c", "2", "b", 45, kind="SERVER", parentId="1")  # the span of its caller is not in the log
    assert ("call: sends request", "c: receives request", "request") in edges(parse(CLIENT, SERVER, incoming))


def test_a_child_of_one_of_several_receivers() -> None:
    """If five receivers share the parent's id, the child follows the one in its own process."""
    receivers = [row("r", "1", f"s{at}", 100 + at, kind="SERVER", shared=True, parentId="9") for at in range(5)]
    child = row("work", "2", "s1", 90, parentId="1")
    recording = parse(*receivers, child)
    assert [(edge.cause, edge.effect) for edge in recording.edges] == [(1, 5)]


def test_an_ambiguous_parent() -> None:
    """If several servers and no client have the parent's id, the child has no edge, and a note says so."""
    servers = [row("r", "1", service, 100, kind="SERVER", shared=True) for service in ("s", "t")]
    recording = parse(*servers, row("work", "2", "u", 90, parentId="1"))
    assert edges(recording) == set()
    (note,) = recording.notes
    assert note == "1 span(s) whose parent id belongs to several spans, so the parent is unknown: no edge"


def test_a_parent_that_is_not_in_the_log() -> None:
    """A span without its parent has no edge, and a note gives the number of such spans."""
    recording = parse(row("x", "2", "a", 5, parentId="1"))
    assert recording.edges == []
    assert recording.notes == ["1 span(s) whose parent is not in the log"]


def test_a_span_without_a_start_links_its_children_to_its_parent() -> None:
    """A child of a span without a start follows the parent of that span."""
    spans = row("top", "1", "a", 5), row("gap", "2", "a", parentId="1"), row("low", "3", "b", 9, parentId="2")
    recording = parse(*spans)
    assert edges(recording) == {("top: starts", "low: starts", "parent span")}
    assert recording.notes == ["1 span(s) without a start: only their annotations are events"]


def test_annotations_are_events_without_edges() -> None:
    """An annotation may lie outside of its span."""
    recording = parse(row("x", "1", "a", 100, 5, annotations=[{"timestamp": 7, "value": "flushed"}]))
    assert [(event.label, event.wall_us) for event in recording.events][2] == ("x: flushed", 7)
    assert [(edge.cause, edge.effect) for edge in recording.edges] == [(0, 1)]


def test_repeated_reports_count_once() -> None:
    """A report that is equal to another one is ignored; one that differs in any value is another span."""
    recording = parse(CLIENT, SERVER, CLIENT)
    assert edges(recording) == {REQUEST, RESPONSE}
    assert recording.notes == ["1 report(s) ignored that repeat another report"]
    assert len(parse(CLIENT, CLIENT | {"duration": 51}).events) == 4


def test_ids_are_compared_within_a_trace() -> None:
    """The same id in another trace is another span. Capital letters and leading zeros make no difference."""
    assert edges(parse(CLIENT, SERVER | {"traceId": "e"})) == set()
    assert edges(parse(CLIENT, SERVER | {"traceId": "000000000000000F", "id": "0001"})) == {REQUEST, RESPONSE}


def test_a_process_is_a_service_at_an_address() -> None:
    """Each address of a service is a process, named with its address if there are several. Ports are ignored."""
    places = [
        {"serviceName": "a", "ipv4": "10.0.0.1", "port": 1},
        {"serviceName": "a", "ipv4": "10.0.0.1", "port": 2},
        {"serviceName": "a", "ipv6": "::2"},
        {"serviceName": "b", "ipv4": "10.0.0.1"},
        {"ipv4": "10.0.0.3"},
        {},
        None,
    ]
    rows = [row("x", f"{at}", "", at, localEndpoint=place) for at, place in enumerate(places, 1)]
    assert [event.process for event in parse(*rows).events] == [
        "a@10.0.0.1", "a@10.0.0.1", "a@::2", "b", "@10.0.0.3", "(unnamed)", "(unnamed)",
    ]  # fmt: skip


def test_services_on_one_host_share_its_clock() -> None:
    """The clock of a span is its host. A loopback address names no host, so only the service is known."""
    addresses = {"10.0.0.7": "10.0.0.7", "shop-1": "shop-1", "127.0.1.1": "", "::1": "", "localhost": "", "": ""}
    clocks = {address: Span(1, "f", "1", "", None, "a", 1, 2, (), True, "a", address).clock for address in addresses}
    assert clocks == addresses


def test_a_list_of_traces_and_the_line_of_each_span() -> None:
    """Spans are in a list or in a list of lists, and each has the line on which it starts."""
    text = '[\n  [{"traceId": "1",\n "id": "1", "timestamp": 5}],\n\n [{"traceId": "2", "id": "1", "timestamp": 6}]]'
    assert [event.line for event in recorded(text).events] == [2, 5]
    assert [event.line for event in recorded(text.replace("\n", "\r\n")).events] == [2, 5]
