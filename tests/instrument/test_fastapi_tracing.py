"""FastAPI's own tracing runs outside Starlette. ``instrument`` accepts each request before that tracing, and only once."""

from __future__ import annotations

import pytest
from fastapi import FastAPI
from opentelemetry import propagate
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from starlette.applications import Starlette

from flocktime import instrument
from flocktime.integrations.opentelemetry import FlocktimePropagator, TimestampSpanProcessor
from tests.instrument.clients import exchange
from tests.instrument.clocks import SKEW_US, counted, standing
from tests.servers import served

pytest.importorskip("fastapi.telemetry")


@pytest.fixture
def clock():
    return instrument(standing())


@pytest.fixture
def exporter():
    return InMemorySpanExporter()


@pytest.fixture
def app(clock, exporter):
    provider = TracerProvider()
    provider.add_span_processor(TimestampSpanProcessor(clock))
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    app = FastAPI(telemetry={"tracer_provider": provider})
    app.get("/")(lambda: "paper")
    return app


@pytest.fixture
def _propagator():
    previous = propagate.get_global_textmap()
    propagate.set_global_textmap(FlocktimePropagator())
    yield
    propagate.set_global_textmap(previous)


def test_spans_start_after_their_request(app, exporter):
    """Even without our propagator, each span sorts after the request of a caller that is ahead."""
    sent = standing(SKEW_US).now()
    with served(app) as server:
        exchange(server.url, sent)
    assert min(span.attributes["flocktime"] for span in exporter.get_finished_spans()) > str(sent)


@pytest.mark.usefixtures("_propagator")
def test_a_public_caller_cannot_move_the_clock(app, clock, exporter):
    """The propagator ignores the timestamp too, and the response has no timestamp."""
    sent = standing(SKEW_US).now()
    with served(app) as server:
        assert exchange(server.url, sent, "x-forwarded-for: 8.8.8.8") is None
    assert exporter.get_finished_spans()
    assert clock.now() < sent


@pytest.mark.usefixtures("_propagator")
def test_each_message_is_counted_once(app, clock):
    """FastAPI, the propagator and Starlette all see the request, but only one of them counts it."""
    caller = standing(SKEW_US)
    with served(app) as server:
        for _ in range(3):
            sent = caller.now()
            assert exchange(server.url, sent) > sent
    assert counted(clock) == {"adopted": 3, "injected": 3}


def test_a_timestamp_is_refused_once(app, clock):
    """A caller that is 15 minutes ahead adds one refusal to the clock's statistics."""
    with served(app) as server:
        exchange(server.url, standing(900_000_000).now())
    assert clock.stats().refused_drift == 1


def test_a_request_that_bypasses_fastapi_is_merged(app):
    """Starlette's patch skips only the requests that FastAPI's patch has really seen."""

    async def bypass(scope, receive, send):
        await Starlette.__call__(app, scope, receive, send)

    sent = standing(SKEW_US).now()
    with served(bypass) as server:
        assert exchange(server.url, sent) > sent
