"""Causal order through a Go or Node gateway between two Python services. Each of the three is a process."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import httpx
import pytest

from flocktime import Timestamp
from tests.polyglot.programs import PATIENCE_S, Service, started

pytestmark = pytest.mark.processes

CALLS = 20
PYTHON_SERVICE = (sys.executable, "-P", "-m", "tests.polyglot.service")
PROPAGATORS = "tracecontext,baggage,flocktime"

#: The skews of the first and the last service in seconds. The gateway's clock is right, and so lies between them.
SKEWS = {"first ahead": (0.2, -0.2), "last ahead": (-0.2, 0.2)}


@contextmanager
def calls_through(
    command: list[str], integration: str, skews_s: tuple[float, float], **variables: str
) -> Iterator[tuple[list[Any], Service]]:
    """Start the three services and call the first. Yields its answers, and the gateway."""
    with (
        started(*PYTHON_SERVICE, integration, str(skews_s[1]), **variables) as last,
        started(*command, last.url) as gateway,
        started(*PYTHON_SERVICE, integration, str(skews_s[0]), gateway.url, **variables) as first,
        httpx.Client(timeout=PATIENCE_S) as client,
    ):
        yield [client.get(first.url).raise_for_status().json() for _ in range(CALLS)], gateway


def is_ascending(*texts: str) -> bool:
    timestamps = [Timestamp.from_str(text) for text in texts]
    return timestamps == sorted(set(timestamps))


def count_in_order(calls: list[Any]) -> tuple[int, int]:
    """The numbers of requests and of responses whose effect has a greater timestamp than their cause."""
    requests = sum(is_ascending(call["began"], call["upstream"]["began"]) for call in calls)
    responses = sum(is_ascending(call["upstream"]["ended"], call["ended"]) for call in calls)
    print(f"in order: {requests} of {CALLS} requests, {responses} of {CALLS} responses")
    return requests, responses


def test_tracestate_keeps_the_order_of_requests(traced_gateway: list[str]) -> None:
    """All requests are in order through a gateway that has only OpenTelemetry."""
    propagators = f"{PROPAGATORS},flocktime_tracestate"
    with calls_through(traced_gateway, "opentelemetry", (0.3, 0), OTEL_PROPAGATORS=propagators) as (calls, _):
        requests, _ = count_in_order(calls)
    assert requests == CALLS


def test_requests_lose_their_order_without_tracestate(traced_gateway: list[str]) -> None:
    """The same gateway drops the plain header. Only a request that takes longer than the skew is then in order."""
    with calls_through(traced_gateway, "opentelemetry", (0.3, 0), OTEL_PROPAGATORS=PROPAGATORS) as (calls, _):
        requests, _ = count_in_order(calls)
    assert requests < CALLS


def test_responses_lose_their_order_without_a_port(traced_gateway: list[str]) -> None:
    """A gateway without a clock drops the timestamps of responses."""
    with calls_through(traced_gateway, "headers", SKEWS["last ahead"]) as (calls, _):
        _, responses = count_in_order(calls)
    assert responses < CALLS


@pytest.mark.parametrize("skews_s", SKEWS.values(), ids=SKEWS)
def test_a_port_keeps_the_order_of_all_events(ported_gateway: list[str], skews_s: tuple[float, float]) -> None:
    """Requests, responses and the gateway's log lines are in order, whichever service is ahead."""
    with calls_through(ported_gateway, "headers", skews_s) as (calls, gateway):
        assert count_in_order(calls) == (CALLS, CALLS)
        for call in calls:
            calling, answered = gateway.next_line(), gateway.next_line()
            assert (calling["msg"], answered["msg"]) == ("calling upstream", "upstream answered")
            last = call["upstream"]
            assert is_ascending(
                call["began"], calling["flocktime"], last["began"], last["ended"], answered["flocktime"], call["ended"]
            )
