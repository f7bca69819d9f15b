"""``tail`` decides which calls a request waits for, and which requests come from outside."""

import json

import pytest

from flocktime.replay import slow_calls

from .otlp import START
from .scenes import CLIENT, CONSUMER, PRODUCER, SERVER, Process, Scene
from .tails import tail

SHOP = Process("shop")
STOCK = Process("stock", ahead_ms=-5000)


def call(scene, caller, parent, service, start_ms, end_ms):
    return scene.span(caller, parent, CLIENT, start_ms, end_ms, {"peer.service": service})


@pytest.mark.parametrize(
    ("start_ms", "answered_ms", "cost_ms", "note"),
    [
        pytest.param(10, 40.1, 10, None, id="rounded times"),
        pytest.param(10, 39, 10, None, id="ends at the margin"),
        pytest.param(10, 30, 10, "1 call(s) from shop to mail were still running", id="timeout"),
        pytest.param(10, 12.1, 10, "1 call(s) from shop to mail were still running", id="streamed"),
        pytest.param(10, 12, 0, "1 call(s) from shop to mail began as or after", id="begins at the margin"),
        pytest.param(50, 12, 0, "3 call(s) from shop to mail began as or after", id="background"),
    ],
)
def test_only_a_call_that_begins_after_the_response_is_free(start_ms, answered_ms, cost_ms, note, tmp_path):
    """A note names the calls that outlive their request by more than 2 ms. A free call is not reported as hidden."""
    scene = Scene()
    for lasts_ms in (1, 1, 31):
        request = scene.span(SHOP, None, SERVER, 0, answered_ms)
        call(scene, SHOP, request, "mail", start_ms, start_ms + lasts_ms)
    found = tail(scene, tmp_path)
    assert [(row.cost_us, row.remark) for row in found.calls] == [(1000 * cost_ms, "")]
    if note is None:
        assert found.notes == []
    else:
        [text] = found.notes
        assert text.startswith(note)


def test_a_note_names_the_most_frequent_calls(tmp_path):
    """The note stays short if many unfinished calls could hide the cost of others."""
    scene = Scene()
    request = scene.span(SHOP, None, SERVER, 0, 10)
    for service in "abcdee":
        call(scene, SHOP, request, service, 1, 100)
    [note] = tail(scene, tmp_path).notes
    assert note.startswith("6 call(s) from shop to e, shop to a, shop to b and 2 more were still running")


def test_a_job_is_a_request_from_outside(tmp_path):
    """A slow consumer does not lengthen the call that sent its message."""
    scene = Scene()
    worker = Process("worker", ahead_ms=700)
    for lasts_ms in (1, 1, 61):
        order = call(scene, SHOP, None, "stock", 0, 5)
        request = scene.span(STOCK, order, SERVER, 1, 4)
        message = scene.span(STOCK, request, PRODUCER, 2, 3)
        job = scene.span(worker, message, CONSUMER, 10, 100)
        call(scene, worker, job, "db", 10, 10 + lasts_ms)
    most = tail(scene, tmp_path).costs_most
    assert (most.service, most.cost_us) == ("db", 60_000 / 6)


def zipkin_span(trace, process, kind, own, parent, lasts_ms, called=None):
    return {
        "traceId": f"{trace:016x}",
        "id": own,
        "parentId": parent,
        "kind": kind,
        "timestamp": START + 1000 * process.ahead_ms,
        "duration": 1000 * lasts_ms,
        "localEndpoint": {"serviceName": process.service},
        "remoteEndpoint": {"serviceName": called},
    }


@pytest.mark.parametrize("step", [1, -1])
def test_a_shared_zipkin_span_keeps_the_parent_of_its_client(step, tmp_path):
    """The server shares the span of an attempt. Its slow query delays nobody, because the user waits longer for the bank."""
    spans = []
    for trace, query_ms, bank_ms in [(1, 1, 100), (2, 80, 100), (3, 1, 130)]:
        spans += [
            zipkin_span(trace, SHOP, "SERVER", "a", None, bank_ms),
            zipkin_span(trace, SHOP, "CLIENT", "b", "a", bank_ms, "bank"),
            zipkin_span(trace, SHOP, "CLIENT", "c", "a", query_ms),
            zipkin_span(trace, SHOP, "CLIENT", "d", "c", query_ms),
            zipkin_span(trace, STOCK, "SERVER", "d", None, query_ms) | {"shared": True},
            zipkin_span(trace, STOCK, "CLIENT", "e", "d", query_ms, "db"),
        ]
    path = tmp_path / "zipkin.json"
    path.write_text(json.dumps(spans[::step]))
    most = slow_calls([path]).costs_most
    assert (most.service, most.cost_us) == ("bank", 10_000)
