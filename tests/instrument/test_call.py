"""The arguments of the call, what it reports, and what it leaves alone."""

from __future__ import annotations

import asyncio
import doctest
import logging

import httpx
import pytest
from fastapi import FastAPI
from flask import Flask

from flocktime import Clock, instrument, instrumented
from flocktime.integrations import _instrument, wsgi
from flocktime.integrations._instrument import patching
from flocktime.integrations._shared.own_hosts import is_own_server
from flocktime.integrations.headers import counters
from tests.instrument.clients import CLIENTS
from tests.instrument.programs import run, wait_for_notices


def test_the_examples_run() -> None:
    """They are left out of the other docstring tests, whose process must stay unpatched."""
    result = doctest.testmod(_instrument)
    assert result.attempted and not result.failed


def test_nothing_happens_without_the_call() -> None:
    """No library is patched, and no variable is read. The call itself imports no library, and leaves no loader behind."""
    program = """
        import sys, http.client
        from flocktime import Clock, instrument, instrumented
        assert instrumented()["clock"] is None and not hasattr(http.client.HTTPConnection.putrequest, "__wrapped__")
        instrument(Clock())
        assert not {"aiohttp", "celery", "django", "flask", "grpc", "httpx", "starlette"} & set(sys.modules)
        import httpx
        assert instrumented()["connected"] == ["http.client", "httpx", "logging"]
        assert type(httpx.__loader__) is type(httpx.__spec__.loader) is type(http.client.__loader__)
    """
    assert run(program, FLOCKTIME_PEERS="not:valid") == ""


def test_each_library_has_its_function() -> None:
    """A typo in the table would tell users that their version of the library cannot be patched."""
    assert all(callable(patching._function_for(name)) for name in patching._LIBRARIES)


def test_a_library_that_cannot_be_patched_is_left_alone(tmp_path) -> None:
    """Its import succeeds, with one warning, and no half of the patch is applied."""
    (tmp_path / "httpx.py").write_text("class HTTPTransport:\n    def handle_request(self): return 7")
    program = """
        from flocktime import instrument, instrumented
        instrument()
        import httpx
        instrument()
        assert httpx.HTTPTransport().handle_request() == 7 and "AsyncHTTPTransport" in instrumented()["failed"]["httpx"]
    """
    assert run(program, tmp_path).count("httpx carries no timestamps") == 1


@pytest.mark.parametrize("steps", ["instrument(); import urllib3", "import urllib3; instrument()"])
def test_a_replaced_urllib3_is_reported(tmp_path, steps) -> None:
    """Installing niquests would replace urllib3 for all tests, so a package with the same layout stands in for it."""
    program = f"from flocktime import instrument; {steps}"
    assert run(program) == ""
    (tmp_path / "urllib3").mkdir()
    (tmp_path / "urllib3/__init__.py").write_text("from . import backend")
    (tmp_path / "urllib3/backend.py").touch()
    (warning,) = run(program, tmp_path).splitlines()
    assert "carries no timestamps" in warning and "niquests" in warning


@pytest.mark.parametrize("first", ["", "logging.basicConfig(level='INFO')"])
def test_one_line_names_the_clock(first) -> None:
    """It appears whether logging is configured before or after the call, and ``dictConfig`` silences no later warning."""
    log = run(f"""
        import logging.config, flask, flocktime
        {first}
        assert flocktime.instrument(prefix=True) is flocktime.instrument()
        handlers = dict(all={{"class": "logging.StreamHandler"}})
        logging.config.dictConfig(dict(version=1, handlers=handlers, root=dict(handlers=["all"], level="INFO")))
        for _ in range(2):
            flask.Flask("shop").test_client().get("/", headers=dict(flocktime="nonsense"))
    """)
    announcement, warning = log.splitlines()
    assert "get their timestamps from" in announcement
    assert warning.startswith("00000_") and "refused the timestamp" in warning


@pytest.mark.parametrize(
    ("arguments", "error", "text"),
    [
        ({"hosts": "*.example.org"}, TypeError, "must be a list"),
        ({"hosts": [7]}, TypeError, "must contain strings"),
        ({"hosts": ["example.org", "https://example.org"]}, ValueError, "without scheme and port"),
        ({"clock": "orders"}, TypeError, "must be a Clock, not str"),
    ],
)
def test_wrong_arguments_change_nothing(arguments, error, text) -> None:
    """The error names the remedy."""
    clock = instrument(Clock())
    with pytest.raises(error, match=text):
        instrument(**arguments)
    assert instrument() is clock and not is_own_server("example.org")


def test_own_hosts(caplog) -> None:
    """Each other host is listed until the user claims it. Nothing is logged, because a log handler may be the client."""
    caplog.set_level(logging.INFO)
    own = [
        "stock",
        "LOCALHOST",
        "10.1.2.3",
        "100.64.0.1",
        "::1",
        "[fd00::1]",
        "stock.shop.svc.cluster.local.",
        "db.internal",
    ]
    others = ["api.example.org", "2600::1", "::ffff:8.8.8.8", "134744072", "169.254.0.7", "internal.example.com"]
    assert [host for host in own + others + others if is_own_server(host)] == own
    assert instrumented()["skipped_hosts"] == sorted(others) and not caplog.records
    instrument(Clock(), hosts=["*.Example.org"])
    instrument(hosts=["2600::/16"])
    assert instrumented()["skipped_hosts"] == sorted(others[2:])


def test_callers_in_a_claimed_network(caplog) -> None:
    """A public address is ignored with a warning, unless its network is in ``hosts``. A pattern claims no caller."""
    client, address = Flask("shop").test_client(), {"REMOTE_ADDR": "2600::1"}
    for hosts, adopted in ((["*"], 0), (["2600::/16"], 1)):
        clock = instrument(Clock(), hosts=hosts)
        client.get("/", headers={"flocktime": Clock().now().to_hex()}, environ_base=address)
        assert counters(clock)["adopted"] == adopted
    assert caplog.text.count("public address 2600::1") == 1


def test_the_advice_for_a_forwarded_address_ends_its_warning(caplog) -> None:
    """The explicit middleware merges the timestamp, although the patch outside it has ignored the caller."""
    app, clock = Flask("shop"), instrument(Clock())
    app.wsgi_app = wsgi.FlocktimeMiddleware(app.wsgi_app, clock)
    app.test_client().get("/", headers={"flocktime": Clock().now().to_hex(), "x-forwarded-for": "2600::1"})
    assert counters(clock)["adopted"] == 1 and "public address" not in caplog.text


def test_middleware_around_the_application_counts_nothing_twice() -> None:
    """The explicit layer sees the request first."""
    from werkzeug.test import Client

    clock = instrument(Clock())
    Client(wsgi.FlocktimeMiddleware(Flask("shop"), clock)).get("/", headers={"flocktime": Clock().now().to_hex()})
    assert [counters(clock)[name] for name in ("adopted", "injected")] == [1, 1]


def test_a_failing_clock_fails_no_request(web_server, caplog) -> None:
    """Clients and servers go on without timestamps, and the error is logged once."""
    readings = [1_800_000_000 * 10**9]
    instrument(Clock(source=lambda: readings[0]))
    readings[0] = "noon"
    header = {"flocktime": Clock().now().to_hex()}
    assert {client(web_server("flask", "call") + "/ok") for client in CLIENTS} == {200}
    assert Flask("shop").test_client().get("/", headers=header).status_code == 404
    client = httpx.AsyncClient(transport=httpx.ASGITransport(FastAPI()))
    assert asyncio.run(client.get("http://shop/", headers=header)).status_code == 404
    wait_for_notices()
    assert caplog.text.count("messages carry no timestamps") == 1
    instrument(Clock())


def test_a_later_call_restores_what_the_end_of_a_mock_removed() -> None:
    """No method is wrapped twice."""
    run("""
        import httpx
        from unittest import mock
        from flocktime import instrument
        methods = lambda: [httpx.HTTPTransport.handle_request, httpx.AsyncHTTPTransport.handle_async_request]
        originals = methods()
        with mock.patch.object(httpx.HTTPTransport, "handle_request"):
            instrument()
        instrument(), instrument()
        assert [method.__wrapped__ for method in methods()] == originals
    """)


def test_a_key_without_peers_is_reported() -> None:
    """The operator expects a flock."""
    assert "Set FLOCKTIME_PEERS" in run("import flocktime; flocktime.instrument()", FLOCKTIME_KEY="1:secret")


def test_a_leading_dot_covers_subdomains() -> None:
    """It does not cover other domains with the same ending."""
    instrument(hosts=[".dotted.example"])
    assert is_own_server("api.dotted.example") and not is_own_server("undotted.example")
