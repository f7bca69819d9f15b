"""A middleware, mostly with ``private_only``, in a service that also calls ``instrument``. No request uses a socket."""

from textwrap import dedent

import pytest

from tests.instrument.programs import run

SERVICE = '''
import flocktime
from flocktime.integrations.wsgi import FlocktimeMiddleware
from flocktime.testing import SkewedSource

caller = flocktime.Clock(source=SkewedSource(0.45))

def app(environ, start_response):
    start_response("200 OK", [])
    return []

def request(server, address, timestamp=None, **environ):
    """Return the headers of the response."""
    headers = {}
    environ |= {"REMOTE_ADDR": address, "HTTP_FLOCKTIME": (timestamp or caller.now()).to_hex()}
    environ |= {"REQUEST_METHOD": "GET", "PATH_INFO": "/", "wsgi.url_scheme": "http", "HTTP_HOST": "shop"}
    list(server(environ, lambda status, given, *_: headers.update(given)))
    return headers
'''


def run_service(program):
    return run(SERVICE + dedent(program))


def test_the_networks_in_hosts_are_private():
    """That holds only for the clock of ``instrument``, and not for a stranger behind such a host."""
    run_service("""
        clock = flocktime.instrument(hosts=["2600:9::/32"])
        server = FlocktimeMiddleware(app, clock, private_only=True)
        sent = caller.now()
        assert "flocktime" in request(server, "2600:9::2", sent)
        assert clock.now() > sent
        assert "flocktime" not in request(server, "44.9.0.1")
        assert "flocktime" not in request(server, "2600:9::2", HTTP_X_FORWARDED_FOR="44.9.0.1")
        assert "flocktime" not in request(FlocktimeMiddleware(app, flocktime.Clock(), private_only=True), "2600:9::2")
    """)


def test_hosts_do_not_admit_the_header_of_a_flock():
    """That header can influence the flock's time."""
    run_service("""
        with flocktime.Flock(listen=None) as flock, flocktime.Flock(listen=None) as peer:
            flocktime.instrument(flock.clock, hosts=["44.9.0.0/24"])
            server = FlocktimeMiddleware(app, flock, private_only=True)
            for address, is_answered in ("10.0.0.2", True), ("44.9.0.1", False):
                headers = request(server, address, peer.clock.now(), HTTP_FLOCKTIME_FLOCK=peer.header("stock:80"))
                assert ("flocktime-flock" in headers) == is_answered
    """)


def test_the_propagator_ignores_a_stranger():
    """It runs inside the middleware, and cannot see the caller's address."""
    pytest.importorskip("opentelemetry")
    program = """
        from opentelemetry.propagate import extract
        from flocktime.integrations.headers import counters

        def traced(environ, start_response):
            extract({"flocktime": environ["HTTP_FLOCKTIME"]})
            return app(environ, start_response)

        clock = flocktime.instrument()
        request(FlocktimeMiddleware(traced, clock, private_only=True), "44.9.0.1")
        assert counters(clock)["adopted"] == 0
        extract({"flocktime": caller.now().to_hex()})
        assert counters(clock)["adopted"] == 1
    """
    log = run(SERVICE + dedent(program), OTEL_PROPAGATORS="flocktime")
    assert "public address 44.9.0.1" in log


def test_two_layers_remember_a_stranger_once():
    """Otherwise the list of timestamps that must not be forwarded would cover only half as many requests."""
    run_service("""
        import flask
        from flocktime.integrations._shared.context import untrusted

        clock = flocktime.instrument()
        gateway = flask.Flask("gateway")
        gateway.wsgi_app = FlocktimeMiddleware(gateway.wsgi_app, clock, private_only=True)
        sent = caller.now_many(3)
        for timestamp in sent:
            request(gateway, "44.9.0.1", timestamp)
        assert list(untrusted) == list(sent)
    """)


def test_hosts_are_not_public_for_an_ordinary_middleware():
    """They may bring an epoch, but only to the clock of ``instrument``, and not for a stranger behind them."""
    run_service("""
        clock, other = flocktime.instrument(hosts=["2600:9::/32"]), flocktime.Clock()
        sent = flocktime.Clock(epoch=1).now()
        request(FlocktimeMiddleware(app, other), "2600:9::2", sent)
        request(FlocktimeMiddleware(app, clock), "2600:9::2", sent, HTTP_X_FORWARDED_FOR="44.9.0.1")
        assert (clock.epoch, other.epoch) == (0, 0)
        request(FlocktimeMiddleware(app, clock), "2600:9::2", sent)
        assert clock.epoch == 1
    """)


def test_a_refused_timestamp_takes_no_detour():
    """The propagator of ``instrument`` does not merge it, and a gateway that copies its headers does not forward it."""
    pytest.importorskip("opentelemetry")
    program = """
        from opentelemetry.propagate import extract
        from flocktime.integrations._shared import messages

        def gateway(environ, start_response):
            header = environ["HTTP_FLOCKTIME"]
            extract({"flocktime": header})
            assert messages.outgoing([header]) < header
            return app(environ, start_response)

        clock = flocktime.instrument(flocktime.Clock(source=flocktime.testing.ManualSource(1_000_000)))
        request(FlocktimeMiddleware(gateway, clock), "44.9.0.1", flocktime.Timestamp(1_490_000))
    """
    run(SERVICE + dedent(program), OTEL_PROPAGATORS="flocktime")
