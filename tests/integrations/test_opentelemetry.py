"""The propagator and the span processor with OpenTelemetry itself and its instrumentation of ASGI servers."""

# pytest: slow

from __future__ import annotations

import tomllib
from collections.abc import Callable, Iterator
from importlib import metadata
from pathlib import Path
from typing import Any

import httpx
import pytest
from multidict import CIMultiDict
from opentelemetry import propagate, trace
from opentelemetry.instrumentation.asgi import OpenTelemetryMiddleware
from opentelemetry.propagators.composite import CompositePropagator
from opentelemetry.propagators.textmap import DefaultSetter
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
from werkzeug.datastructures import Headers

import flocktime
from flocktime import Clock, Flock, Timestamp
from flocktime.integrations.headers import HEADER, counters
from flocktime.integrations.httpx import event_hooks
from flocktime.integrations.opentelemetry import FlocktimePropagator, TimestampSpanProcessor
from flocktime.testing import ManualSource
from tests.docs.pages import recipe
from tests.integrations.conformance import check_hostile_headers, check_order, clocks
from tests.interpreters import environment, run_python
from tests.repository import ROOT

Serve = Callable[[Any], tuple[str, int]]


@pytest.fixture
def propagator() -> Iterator[Callable[[Clock], None]]:
    """A function that makes a clock's propagator the global one, beside that of traces, until the test ends."""
    before = propagate.get_global_textmap()
    yield lambda clock: propagate.set_global_textmap(
        CompositePropagator([TraceContextTextMapPropagator(), FlocktimePropagator(clock)])
    )
    propagate.set_global_textmap(before)


def traced(clock: Clock) -> tuple[trace.Tracer, InMemorySpanExporter, TracerProvider]:
    provider, exporter = TracerProvider(), InMemorySpanExporter()
    provider.add_span_processor(TimestampSpanProcessor(clock))
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    return provider.get_tracer("tests"), exporter, provider


@pytest.mark.processes
def test_an_instrumented_server(
    serve: Serve, propagator: Callable[[Clock], None], caplog: pytest.LogCaptureFixture
) -> None:
    """The server's spans are later than the requests that caused them, and hostile headers change nothing."""
    clock, server_clock = clocks()
    propagator(server_clock)
    _, _, provider = traced(server_clock)

    async def app(_scope: Any, _receive: Any, send: Any) -> None:
        span: Any = trace.get_current_span()
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": span.attributes[HEADER].encode()})

    host, port = serve(OpenTelemetryMiddleware(app, tracer_provider=provider))

    def on_request(request: httpx.Request) -> None:
        FlocktimePropagator(clock).inject(request.headers)

    def send(client: httpx.Client, headers: Any = None) -> Timestamp:
        return Timestamp.from_str(client.get(f"http://{host}:{port}/", headers=headers).raise_for_status().text)

    with httpx.Client(event_hooks={"request": [on_request]}, trust_env=False) as client:
        check_order(clock, lambda: send(client), answers=False)
    with httpx.Client(trust_env=False) as client:
        check_hostile_headers(server_clock, lambda headers: send(client, headers), caplog)


@pytest.mark.processes
def test_one_way_delays_on_spans(serve: Serve) -> None:
    """The recipe puts the delay of each request on the span of the server, once the client was measured."""
    _, exporter, provider = traced(Clock())
    to_provider = ("on_receive=tag_transit))", "on_receive=tag_transit), tracer_provider=provider)")
    names = recipe("../examples/integrations/README.md", "def tag_transit", to_provider, provider=provider)
    host, port = serve(names["app"])
    with (
        names["flock"],
        Flock(name="client") as flock,
        httpx.Client(event_hooks=event_hooks(flock), trust_env=False) as client,
    ):
        for _ in range(4):  # the span of the last one may end after its response
            client.get(f"http://{host}:{port}/").raise_for_status()
    servers = [span for span in exporter.get_finished_spans() if span.kind is trace.SpanKind.SERVER]
    first, *others = [{name for name in span.attributes or {} if name.startswith("flocktime.")} for span in servers[:3]]
    assert (first, others) == (set(), [{"flocktime.transit_us", "flocktime.transit_error_us"}] * 2)


def test_traces_and_timestamps_travel_together(propagator: Callable[[Clock], None]) -> None:
    """Both headers are sent. If two instrumentations extract them, the trace is the same and the clock moves once."""
    sender, receiver = Clock(source=ManualSource(start_us=2_000)), Clock(source=ManualSource(start_us=1_000))
    tracer, exporter, _ = traced(sender)
    carrier: dict[str, str] = {}
    propagator(sender)
    with tracer.start_as_current_span("request") as span:
        propagate.inject(carrier)
    assert set(carrier) == {"traceparent", HEADER}
    sent = Timestamp.from_hex(carrier[HEADER])
    assert Timestamp.from_str(str(exporter.get_finished_spans()[0].attributes[HEADER])) < sent  # type: ignore[index]
    propagator(receiver)
    for _ in range(2):
        context = propagate.extract(carrier)
        assert trace.get_current_span(context).get_span_context().trace_id == span.get_span_context().trace_id
        assert receiver.last is not None
        assert receiver.last > sent
        assert receiver.last.physical_us == sent.physical_us
    assert counters(receiver)["adopted"] == 2


@pytest.mark.parametrize("context", [None, {"a": 1}])
def test_the_context_is_returned(context: Any) -> None:
    """``extract`` adds nothing to the context, with and without a timestamp in the carrier."""
    for carrier in ({}, {HEADER: "garbage"}, {HEADER: ["0", "1"]}):
        assert FlocktimePropagator(Clock()).extract(carrier, context) == (context or {})


class Appending(DefaultSetter):
    """Does what the instrumentations of Kafka clients do."""

    def set(self, carrier: Any, key: str, value: str) -> None:
        carrier.append((key, value.encode()))


def test_a_message_that_is_sent_on() -> None:
    """Its timestamp is replaced, also in a list of headers."""
    clock = Clock()
    headers = [("a", b"1"), (HEADER, clock.now().to_hex().encode())]
    FlocktimePropagator(clock).inject(headers, setter=Appending())
    assert clock.last is not None
    assert headers == [("a", b"1"), (HEADER, clock.last.to_hex().encode())]


@pytest.mark.parametrize("kind", [dict, Headers, httpx.Headers, CIMultiDict])
def test_a_gateway_sends_one_timestamp(kind: Any) -> None:
    """That of a copied request is replaced, whatever the case of its name. A second one would make both malformed."""
    clock, headers = Clock(), kind({"Accept": "text/plain", "Flocktime": Clock().now().to_hex()})
    FlocktimePropagator(clock).inject(headers)
    assert clock.last is not None
    sent = {name.lower(): value for name, value in headers.items()}
    assert (len(headers), sent) == (2, {"accept": "text/plain", HEADER: clock.last.to_hex()})


def test_a_clock_that_fails(
    propagator: Callable[[Clock], None], caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Traces continue without timestamps, and one line in the log says why."""
    monkeypatch.setattr("flocktime._process.log._reported_s", {})
    clock = Clock(source=lambda: None)  # type: ignore[arg-type,return-value]
    propagator(clock)
    tracer, exporter, _ = traced(clock)
    carrier: dict[str, str] = {}
    with tracer.start_as_current_span("request"):
        propagate.inject(carrier)
    assert set(carrier) == {"traceparent"}
    assert trace.get_current_span(propagate.extract(carrier)).get_span_context().is_valid
    assert [span.name for span in exporter.get_finished_spans()] == ["request"]
    (message,) = caplog.messages
    assert "without timestamps: SourceError: " in message


PROGRAM = """
from flocktime import Clock
clock = Clock()
set_clock(clock)
carrier = {}
propagate.inject(carrier)
assert set(carrier) == {"flocktime"}, carrier
assert clock.last.to_hex() == carrier["flocktime"]
"""
IMPORTS = {
    "OpenTelemetry first": "from opentelemetry import propagate\nfrom flocktime.integrations.opentelemetry import set_clock",
    "flocktime first": "from flocktime.integrations.opentelemetry import set_clock\nfrom opentelemetry import propagate",
    "without SDK": "import sys\nsys.modules['opentelemetry.sdk'] = None\n"
    "from opentelemetry import propagate\nfrom flocktime.integrations.opentelemetry import set_clock",
}


@pytest.mark.parametrize("imports", IMPORTS.values(), ids=IMPORTS)
def test_the_environment_variable(imports: str, tmp_path: Path) -> None:
    """``OTEL_PROPAGATORS`` finds the propagator, which uses the clock of ``set_clock``."""
    variables = environment(OTEL_PROPAGATORS="tracecontext,baggage,flocktime")
    if not _is_installed():
        _write_metadata(tmp_path)
        variables["PYTHONPATH"] = f"{tmp_path}:{variables['PYTHONPATH']}"
    run_python("-P", "-c", imports + PROGRAM, env=variables, cwd=tmp_path)


def _is_installed() -> bool:
    """Whether the tests run on an installed wheel, and not on the source tree."""
    try:
        file = metadata.distribution("flocktime").locate_file("flocktime/__init__.py")
    except metadata.PackageNotFoundError:
        return False
    return Path(str(file)) == Path(flocktime.__file__)


def _write_metadata(folder: Path) -> None:
    """What an installation of the source tree would say about its entry points."""
    groups = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]["entry-points"]
    info = folder / "flocktime-0.dist-info"
    info.mkdir()
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: flocktime\nVersion: 0\n")
    lines = [line for group, names in groups.items() for line in (f"[{group}]", *map(" = ".join, names.items()))]
    (info / "entry_points.txt").write_text("\n".join(lines))


def test_a_span_leaves_a_new_clock_free_to_join() -> None:
    """A span at the start of a service does not keep its clock from the epoch of the other services."""
    clock, provider = Clock(), TracerProvider()
    provider.add_span_processor(TimestampSpanProcessor(clock))
    provider.get_tracer("orders").start_span("start").end()
    assert clock.last is not None
    assert clock.update(Clock(epoch=2).now()).epoch == 2
