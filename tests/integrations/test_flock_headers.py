"""``inject`` and ``extract`` with a flock: messages also measure offsets."""

# pytest: slow

from __future__ import annotations

import os
import pickle
import time
from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

import pytest

from flocktime import Clock, DriftError, FlockError, HeaderError, InvalidTimestamp, NotReady
from flocktime.flock import Flock, new_key
from flocktime.integrations.headers import FLOCK_HEADER, HEADER, Received, counters, extract, inject
from flocktime.testing import SkewedSource
from tests.children import forked
from tests.flock.virtual_time import skewed, virtual_time_fixture  # noqa: F401

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

pytestmark = pytest.mark.processes

Make = Callable[..., Flock] if TYPE_CHECKING else Any
KEY = new_key(1)


@pytest.fixture
def make() -> Iterator[Make]:
    """Creates flocks without a socket and closes them after the test."""
    with ExitStack() as stack:

        def one(name: str, **options: Any) -> Flock:
            return stack.enter_context(Flock(name=name, **{"key": KEY, **options}))

        yield one


def call(client: Flock | Clock, server: Flock | Clock) -> tuple[Received, Received]:
    """A request and its response. Returns what both sides received."""
    request: dict[str, str] = {}
    sent = inject(client, request, to="server")
    at_server = extract(server, request)
    answer: dict[str, str] = {}
    answered = inject(server, answer, reply_to=at_server)
    at_client = extract(client, answer)
    assert sent < at_server.timestamp < answered < at_client.timestamp
    assert (at_server.remote, at_client.remote) == (sent, answered)
    return at_server, at_client


def samples(flock: Flock) -> int:
    return flock.status().counters["samples"]


def test_messages_measure_offsets(make: Make) -> None:
    """Each response is a measurement for the client, each request after the first ones for the server."""
    client, server = make("client"), make("server")
    for _ in range(5):
        at_server, at_client = call(client, server)
        assert (at_server.outcome, at_client.outcome) == ("adopted", "adopted")
        assert (at_server.error, at_client.error) == (None, None)
    assert samples(client) == 5
    assert samples(server) >= 3  # requests count once the client has proved that it gets the responses
    for flock in (client, server):
        counted = counters(flock)
        assert (counted["injected"], counted["adopted"], counted["refused"]) == (5, 5, 0)
        assert (counted["flock_injected"], counted["flock_accepted"], counted["flock_refused"]) == (5, 5, 0)
        (peer,) = flock.status().peers
        assert peer.offset_us is None or abs(peer.offset_us) < 60e6
    assert client.status().peers[0].name == "server"


def test_one_way_delays(virtual_time, make: Make) -> None:
    """Once the sender was measured, the true delay of each message is within the stated error, whatever the clocks show."""
    client, server = make("client", source=skewed(0.097)), make("server", source=skewed(-0.097))
    received, _ = call(client, server)
    assert (received.transit_us, received.transit_error_us) == (None, None)
    for sender, receiver in ((client, server), (server, client)) * 3:
        call(client, server)
        headers: dict[str, str] = {}
        inject(sender, headers, to="the other")
        sent_ns = time.time_ns()
        virtual_time.sleep(0.01)
        delay_us = (time.time_ns() - sent_ns) / 1e3
        received = extract(receiver, headers)
        assert received.transit_us is not None
        assert received.transit_error_us is not None
        assert abs(received.transit_us - delay_us) <= received.transit_error_us
    copy = pickle.loads(pickle.dumps(received))
    assert (copy, copy.transit_us) == (received, None)
    server.close()
    client.close()
    assert received.transit_us is None


@pytest.mark.parametrize("client_is_a_flock", [True, False])
def test_a_flock_and_a_clock(make: Make, client_is_a_flock: bool) -> None:
    """A service with only a clock can be client or server of one with a flock."""
    flock, clock = make("flock"), Clock(name="clock")
    pair = (flock, clock) if client_is_a_flock else (clock, flock)
    for received in call(*pair):
        assert (received.outcome, received.error, received.flock_header) == ("adopted", None, None)
    assert samples(flock) == 0


def test_messages_without_a_receiver(make: Make) -> None:
    """They have the plain header only, and copied flock headers are removed."""
    headers = {"Flocktime-Flock": "copied", "flocktime-flock": "copied"}
    inject(make("a"), headers)
    assert set(headers) == {HEADER}
    for clock in (Clock(), make("b")):
        copied = {"Flocktime": "x", "Flocktime-Flock": "x"}
        inject(clock, copied)
        assert set(copied) == {HEADER}


def test_arguments_of_wrong_types(make: Make) -> None:
    """They raise ``TypeError``, with a flock or a clock, and the headers are not changed."""
    for clock in (make("one"), Clock()):
        headers = {HEADER: "as it was"}
        for given, message in (
            ({"reply_to": 5}, "reply_to must be a Received, as extract returns it, not int"),
            ({"to": 5}, "to must be a str"),
        ):
            with pytest.raises(TypeError, match=message):
                inject(clock, headers, **given)  # type: ignore[arg-type]
        assert headers == {HEADER: "as it was"}
        assert counters(clock)["injected"] == 0


def test_the_length_of_the_headers(make: Make) -> None:
    """They have 32 and 224 ASCII characters, and no two flock headers are equal."""
    flock, seen = make("a"), set()
    for _ in range(10):
        headers: dict[str, str] = {}
        inject(flock, headers, to="b:80")
        assert {name: len(value) for name, value in headers.items()} == {HEADER: 32, FLOCK_HEADER: 224}
        assert headers[FLOCK_HEADER].isascii()
        seen.add(headers[FLOCK_HEADER])
    assert len(seen) == 10


WRONG: dict[str, tuple[Any, str]] = {
    "empty": ("", "malformed"),
    "garbage": ("hello", "malformed"),
    "not ASCII": ("\xe9" * 224, "malformed"),
    "surrogates": ("\ud800" * 224, "malformed"),
    "bytes that are no text": (b"\xff" * 224, "malformed"),
    "no text": (None, "malformed"),
    "a megabyte": ("A" * 1_000_000, "malformed"),
    "newline": ("A" * 223 + "\n", "malformed"),
}


@pytest.mark.parametrize(("value", "reason"), WRONG.values(), ids=WRONG)
def test_malformed_flock_headers(make: Make, value: Any, reason: str) -> None:
    """The plain header is still merged, and the error says why the other one was refused."""
    flock = make("a")
    sent = Clock().now()
    received = extract(flock, [(HEADER, sent.to_hex()), (FLOCK_HEADER, value)])
    assert (received.outcome, received.remote, received.flock_header) == ("adopted", sent, None)
    assert received.timestamp > sent
    assert isinstance(received.error, HeaderError)
    assert received.error.reason == reason
    assert received.error.__traceback__ is None
    alone = extract(flock, [(FLOCK_HEADER, value)])
    assert (alone.outcome, alone.remote, type(alone.error)) == ("malformed", None, HeaderError)
    assert received.timestamp < alone.timestamp == flock.clock.last
    assert counters(flock) | {"flock_accepted": 0, "flock_refused": 2, "adopted": 1, "malformed": 1} == counters(flock)


def _changed(text: str) -> str:
    place = len(text) // 2
    return text[:place] + ("A" if text[place] != "A" else "B") + text[place + 1 :]


def test_refused_flock_headers(make: Make) -> None:
    """The reason is given, and the plain header is merged."""
    flock, seen = make("a"), make("seen")
    cases = {
        "unknown_key": [_header(make("b", key=new_key(2)))],
        "unauthenticated": [_header(make("c", key=None))],
        "forged": [_changed(_header(make("d")))],
        "malformed": [_header(make("e")), _header(make("f"))],
    }
    for reason, values in cases.items():
        sent = Clock().now()
        received = extract(flock, [(HEADER, sent.to_hex()), *((FLOCK_HEADER, value) for value in values)])
        assert isinstance(received.error, HeaderError), reason
        assert (received.outcome, received.remote, received.error.reason) == ("adopted", sent, reason)
        alone = extract(flock, [(FLOCK_HEADER, value) for value in values])
        assert (alone.outcome, alone.remote) == ("malformed" if reason == "malformed" else "refused", None)
    assert samples(flock) == 0
    for _ in range(3):
        call(seen, flock)
    request: dict[str, str] = {}
    inject(seen, request, to="server")
    first, second = extract(flock, request), extract(flock, request)
    assert (first.outcome, first.error) == ("adopted", None)
    assert (second.outcome, second.remote) == ("adopted", first.remote)
    assert isinstance(second.error, HeaderError)
    assert second.error.reason == "replayed"


def _header(flock: Flock) -> str:
    headers: dict[str, str] = {}
    inject(flock, headers, to="server")
    return headers[FLOCK_HEADER]


def test_the_drift_limit_applies(make: Make) -> None:
    """A timestamp too far ahead is refused, but its header still measures the offset."""
    flock = make("a", source=SkewedSource(0.0))
    ahead = make("b", source=SkewedSource(3600.0))
    request: dict[str, str] = {}
    sent = inject(ahead, request, to="a")
    received = extract(flock, request)
    assert (received.outcome, received.remote, type(received.error)) == ("refused", sent, DriftError)
    assert received.flock_header is not None
    assert received.timestamp < sent
    answer: dict[str, str] = {}
    inject(flock, answer, reply_to=received)
    assert FLOCK_HEADER in answer
    assert extract(ahead, answer).outcome == "adopted"
    assert samples(ahead) == 1


def test_a_malformed_plain_header(make: Make) -> None:
    """A valid flock header is accepted all the same."""
    flock = make("a")
    received = extract(flock, [(HEADER, "yesterday"), (FLOCK_HEADER, _header(make("b")))])
    assert (received.outcome, received.error) == ("adopted", None)
    assert received.remote is not None
    assert received.remote < received.timestamp
    malformed = extract(flock, {HEADER: "yesterday"})
    assert (malformed.outcome, type(malformed.error)) == ("malformed", InvalidTimestamp)


def test_a_closed_flock(make: Make) -> None:
    """Messages still have timestamps, but no flock header and no error."""
    client, server = make("client"), make("server")
    call(client, server)
    server.close()
    with pytest.raises(FlockError):
        server.header("client")
    at_server, at_client = call(client, server)
    assert (at_server.outcome, at_server.error) == ("adopted", None)
    assert (at_client.outcome, at_client.error) == ("adopted", None)
    assert counters(server)["flock_refused"] == 0


@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs fork")
def test_a_forked_child(make, tmp_path):
    """Its messages have the plain header only, and nothing raises."""
    parent, other = make("parent"), make("other")
    call(parent, other)

    def child():
        headers: dict[str, str] = {}
        inject(parent, headers, to="other")
        received = extract(parent, {HEADER: Clock().now().to_hex(), FLOCK_HEADER: "x"})
        return set(headers), received.outcome, received.error

    assert forked([child], tmp_path) == [({HEADER}, "adopted", None)]


def test_a_second_reply(make: Make) -> None:
    """Only the first reply to a message has the flock's header."""
    client, server = make("client"), make("server")
    request: dict[str, str] = {}
    inject(client, request, to="server")
    received = extract(server, request)
    first: dict[str, str] = {}
    second: dict[str, str] = {}
    inject(server, first, reply_to=received)
    inject(server, second, reply_to=received)
    assert (FLOCK_HEADER in first, FLOCK_HEADER in second) == (True, False)


@pytest.mark.parametrize("name", ["", "x" * 256])
def test_invalid_names_of_receivers(make: Make, name: str) -> None:
    """They raise ``HeaderError``, and the headers are not changed."""
    flock, headers = make("a"), {"accept": "*/*"}
    with pytest.raises(HeaderError, match=f"1 to 255 bytes.* {len(name)}") as refusal:
        inject(flock, headers, to=name)
    assert refusal.value.reason == "receiver_name"
    assert headers == {"accept": "*/*"}
    assert counters(flock)["injected"] == 0
    inject(flock, headers, to="b")
    assert set(headers) == {"accept", HEADER, FLOCK_HEADER}


def test_long_host_names(make: Make) -> None:
    """A request to a host whose name is too long for a receiver has the plain header only."""
    httpx = pytest.importorskip("httpx")
    from flocktime.integrations.httpx import event_hooks

    (send,) = event_hooks(make("a"))["request"]
    for host, both in (("x" * 252, True), ("x" * 253, False)):
        request = httpx.Request("GET", f"http://{host}/")
        send(request)
        assert (FLOCK_HEADER in request.headers, HEADER in request.headers) == (both, True)


def test_until_ready(make: Make) -> None:
    """With ``until_ready="raise"`` both functions raise ``NotReady`` before the first synchronisation."""
    flock = make("a", until_ready="raise")
    with pytest.raises(NotReady):
        inject(flock, {}, to="b")
    with pytest.raises(NotReady):
        extract(flock, {})
