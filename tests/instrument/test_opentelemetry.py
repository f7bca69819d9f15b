"""``instrument`` with flocktime's propagators and span processor."""

from __future__ import annotations

import flask
import pytest
from opentelemetry.sdk.trace import TracerProvider

from flocktime import Timestamp, instrument
from flocktime.integrations import opentelemetry
from flocktime.integrations._shared import messages
from flocktime.integrations.opentelemetry import (
    FlocktimePropagator,
    TimestampSpanProcessor,
    TracestatePropagator,
    set_clock,
)
from tests.instrument.clocks import SKEW_US, counted, standing
from tests.interpreters import environment, run_python


@pytest.fixture(autouse=True)
def _no_clock_set(monkeypatch):
    monkeypatch.setattr(opentelemetry, "_clock", None)


def injected(propagator, **carrier):
    propagator.inject(carrier)
    return Timestamp.from_hex(carrier["flocktime"])


def serve(headers, caller="127.0.0.1"):
    """Pass a request to an application in which the propagator extracts it, as OpenTelemetry's instrumentation does."""
    app = flask.Flask(__name__)
    app.add_url_rule("/", "home", lambda: str(FlocktimePropagator().extract(flask.request.headers)))
    assert (
        app.test_client().get(headers=headers, environ_base={"REMOTE_ADDR": caller}, buffered=True).status_code == 200
    )


def test_the_latest_clock_of_the_process_is_used():
    """That holds for both propagators and the span processor, although they exist already."""
    plain, tracestate, provider = FlocktimePropagator(), TracestatePropagator(), TracerProvider()
    provider.add_span_processor(TimestampSpanProcessor())
    for _ in range(2):
        clock, carrier = instrument(standing()), {}
        with provider.get_tracer("orders").start_as_current_span("reserve") as span:
            tracestate.inject(carrier)
        assert injected(plain).node == clock.node
        assert Timestamp.from_hex(carrier["tracestate"].removeprefix("flocktime=")).node == clock.node
        assert Timestamp.from_str(span.attributes["flocktime"]).node == clock.node


def test_the_program_s_own_clock_stays():
    """``instrument`` replaces neither an argument nor the clock of ``set_clock``."""
    argument, chosen = standing(), standing()
    set_clock(chosen)
    instrument(standing())
    assert injected(FlocktimePropagator()).node == chosen.node
    assert injected(FlocktimePropagator(argument)).node == argument.node


def test_an_existing_header():
    """The greater timestamp is sent. An invalid header is replaced."""
    clock, ahead = instrument(standing()), standing(SKEW_US).now()
    assert injected(FlocktimePropagator(), FlockTime=ahead.to_hex()) == ahead
    for value in (standing(-SKEW_US).now().to_hex(), "invalid", None):
        assert injected(FlocktimePropagator(), flocktime=value).node == clock.node


def test_each_message_is_counted_once():
    """It does not matter whether the propagator or ``instrument`` sees the message first."""
    clock, propagator = instrument(standing()), FlocktimePropagator()
    messages.outgoing([injected(propagator).to_hex()])
    injected(propagator, flocktime=messages.outgoing())
    assert counted(clock) == {"injected": 2}
    serve({"flocktime": standing().now().to_hex()})
    headers = {"flocktime": standing().now().to_hex()}
    propagator.extract(headers)
    serve(headers)
    assert counted(clock) == {"injected": 4, "adopted": 2}


def test_the_propagator_follows_the_rules_for_requests():
    """It takes no epoch, and does not merge the header of a caller that ``instrument`` has found to be public."""
    clock, ahead = instrument(standing()), standing(SKEW_US).now()
    FlocktimePropagator().extract({"flocktime": standing(epoch=1).now().to_hex()})
    serve({"flocktime": ahead.to_hex()}, caller="8.8.8.8")
    assert clock.now() < ahead


@pytest.mark.parametrize(("propagators", "count"), [("tracecontext", 0), ("tracecontext,flocktime", 1)])
def test_importing_after_the_call(propagators, count):
    """A propagator that the user has configured gets the clock, and no other is installed."""
    program = f"""
from flocktime import instrument
from flocktime.integrations.headers import counters
clock, carrier = instrument(), {{}}
from opentelemetry.propagate import inject
inject(carrier)
assert len(carrier) == counters(clock)["injected"] == {count}
"""
    run_python("-P", "-c", program, env=environment(OTEL_PROPAGATORS=propagators))
