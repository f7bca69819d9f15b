"""Services synchronise by the headers of their HTTP requests alone."""

# pytest: slow

from __future__ import annotations

import os
import socket
import time
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING, Any

import httpx
import pytest

from flocktime.flock import Flock, new_key
from flocktime.integrations.headers import extract, inject
from flocktime.testing import SkewedSource
from tests.backends import needs_compiled_backend
from tests.interpreters import Python

from .flock_service import FlockService

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from random import Random

pytestmark = [pytest.mark.processes, needs_compiled_backend]

#: Short rounds, so that the tests take seconds.
SHORTEST_ROUND_S = 0.05
#: A test fails after so many rounds. It takes about fifty.
PATIENCE_ROUNDS = 2_400
#: The timeout of a request, and of the end of a process.
PATIENCE_S = 120.0
OFFSETS_S = (-0.19, 0.16, 0.03, -0.08, 0.2)
PPM = (90.0, -70.0, 20.0, -100.0, 45.0)


@pytest.fixture
def round_s(serve: Callable[[Any], tuple[str, int]]) -> float:
    """The length of a round: three calls fit into one, however busy the machine is.

    A member forgets peers that it has not heard for several rounds. With longer rounds, agreement takes longer.
    """
    service = FlockService("alone", 0.0, 0.0, SHORTEST_ROUND_S)
    with service.flock, httpx.Client(trust_env=False, timeout=PATIENCE_S) as client:
        itself = "{}:{}".format(*serve(service))
        start = time.monotonic()
        for _ in range(12):
            client.get(f"http://{itself}/call?{itself}").raise_for_status()
        return max(SHORTEST_ROUND_S, (time.monotonic() - start) / 4)


def states_of(client: httpx.Client, services: list[str]) -> list[Any]:
    """The state of each service. These requests measure no offsets."""
    return [client.get(f"http://{service}/state").json() for service in services]


def talk(client: httpx.Client, services: list[str], rng: Random, round_s: float) -> list[Any]:
    """Let services call random others until they agree. Returns their states."""
    deadline = time.monotonic() + PATIENCE_ROUNDS * round_s
    while True:
        for _ in range(4):
            for service in services:
                other = rng.choice([name for name in services if name != service])
                client.get(f"http://{service}/call?{other}").raise_for_status()
        states = states_of(client, services)
        if agree(states):
            return states
        assert time.monotonic() < deadline, [(state["state"], state["voters"], state["counters"]) for state in states]


def agree(states: list[Any]) -> bool:
    """Whether all are synchronised, to a few milliseconds. On a busy machine, that takes more messages."""
    return all(state["state"] == "synchronised" for state in states) and skew_us(states) < 5_000


def skew_us(states: list[Any]) -> float:
    """The largest difference between two flocks' times, relative to the monotonic clock."""
    ahead = [state["time_ns"] - state["monotonic_ns"] for state in states]
    return (max(ahead) - min(ahead)) / 1e3


@contextmanager
def in_a_process(name: str, offset_s: float, ppm: float, round_s: float) -> Iterator[str]:
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen()
        arguments = [str(listener.fileno()), name, str(offset_s), str(ppm), str(round_s)]
        process = Python("-m", "tests.integrations.flock_service", *arguments, pass_fds=[listener.fileno()])
        try:
            yield "{}:{}".format(*listener.getsockname())
        finally:
            process.terminate()
            process.wait(PATIENCE_S)


def test_services_in_one_process(serve: Callable[[Any], tuple[str, int]], rng: Random, round_s: float) -> None:
    """Five flocks without sockets, up to 390 ms apart, synchronise to a few milliseconds and refuse no header of a flock."""
    with ExitStack() as stack, httpx.Client(trust_env=False, timeout=PATIENCE_S) as client:
        made = [FlockService(f"s{i}", *wrong, round_s) for i, wrong in enumerate(zip(OFFSETS_S, PPM, strict=True))]
        for service in made:
            stack.enter_context(service.flock)
        services = ["{}:{}".format(*serve(service)) for service in made]
        states = talk(client, services, rng, round_s)
        for state in states:
            # On a busy machine, one may have the drift limit of a synchronised member while another still joins.
            assert state["counters"]["flock_refused"] == 0
            assert state["voters"] <= 4  # a peer that is client and server has one vote
        assert all(service.flock.address is None for service in made)


@pytest.mark.skipif(not hasattr(os, "fork"), reason="needs inherited sockets")
def test_services_in_different_processes(rng: Random, round_s: float) -> None:
    """They synchronise too, measured by the monotonic clock that they share."""
    with ExitStack() as stack, httpx.Client(trust_env=False, timeout=PATIENCE_S) as client:
        services = [
            stack.enter_context(in_a_process(f"p{i}", *wrong, round_s))
            for i, wrong in enumerate(zip(OFFSETS_S, PPM, strict=True))
        ]
        assert skew_us(states_of(client, services)) > 300_000
        talk(client, services, rng, round_s)


def test_datagrams_and_headers_together(rng: Random, round_s: float) -> None:
    """A peer that is heard in both ways has one vote."""
    key = new_key(1)
    with ExitStack() as stack:
        flocks = [
            stack.enter_context(
                Flock("127.0.0.1:0", key=key, name=f"b{i}", source=SkewedSource(offset_s, ppm), round=round_s)
            )
            for i, (offset_s, ppm) in enumerate(zip(OFFSETS_S, PPM, strict=True))
        ]
        for flock in flocks:
            flock.set_peers([str(other.address) for other in flocks if other is not flock])
        deadline = time.monotonic() + PATIENCE_ROUNDS * round_s
        while not all(flock.state == "synchronised" for flock in flocks) or any(ways(flock) < 5 for flock in flocks):
            client, server = rng.sample(flocks, 2)
            exchange(client, server)
            assert time.monotonic() < deadline, [(flock.state, ways(flock)) for flock in flocks]
        for flock in flocks:
            status = flock.status()
            heard = [peer for peer in status.peers if peer.origin is not None]
            assert len({peer.origin for peer in heard}) == 4 < len(heard)
            assert status.voters <= 4
            voted = [peer.origin for peer in heard if peer.voted]
            assert len(voted) == len(set(voted))


def ways(flock: Flock) -> int:
    """The number of peers heard, those heard in both ways counted twice."""
    return sum(peer.origin is not None for peer in flock.status().peers)


def exchange(client: Flock, server: Flock) -> None:
    request: dict[str, str] = {}
    inject(client, request, to=server.name)
    received = extract(server, request)
    answer: dict[str, str] = {}
    inject(server, answer, reply_to=received)
    extract(client, answer)
