"""Quart, Litestar, Falcon, Connexion and Tornado follow the rules of ``test_http.py``."""

from __future__ import annotations

import falcon.asgi
import falcon.testing
import flask
import pytest

from flocktime import Clock, instrument
from tests.instrument import clients
from tests.instrument.clients import with_tornado
from tests.instrument.programs import run
from tests.instrument.web_servers import FURTHER_FRAMEWORKS


@pytest.mark.parametrize("framework", FURTHER_FRAMEWORKS)
def test_order_and_strangers(web_server, framework) -> None:
    """Requests and responses carry timestamps, but only for private callers."""
    for client in (clients.with_requests, with_tornado):
        clients.check_order(web_server, framework, client, "call")
    clients.check_strangers(web_server, framework, "call")


@pytest.mark.parametrize("application", [falcon.App, falcon.asgi.App])
def test_the_test_client_of_falcon(application) -> None:
    """It tells the interfaces apart by their signatures, and passes iterators as headers and addresses."""
    instrument(Clock())
    sent = Clock().now().to_hex()
    result = falcon.testing.simulate_get(application(), "/", headers={"flocktime": sent}, remote_addr="10.0.0.7")
    assert result.status_code == 404 and result.headers["flocktime"] > sent


@pytest.mark.parametrize(("create", "keyword"), [(falcon.App, "env"), (lambda: flask.Flask("shop"), "environ")])
def test_keyword_arguments(create, keyword) -> None:
    """A patched application keeps the names of its arguments."""
    instrument(Clock())
    sent, response = Clock().now().to_hex(), falcon.testing.StartResponseMock()
    environ = falcon.testing.create_environ(headers={"flocktime": sent}, remote_addr="10.0.0.7")
    create()(**{keyword: environ}, start_response=response)
    assert response.headers_dict["flocktime"] > sent


def test_flask_as_an_alias_of_quart() -> None:
    """Quart stays an ASGI application under the name that Quart-Flask-Patch gives it."""
    assert not run("""
        import asyncio, flask.app, flocktime, httpx, quart
        flask.app.Flask = quart.Quart
        flocktime.instrument()
        client = httpx.AsyncClient(transport=httpx.ASGITransport(quart.Quart("stock")))
        sent = flocktime.Clock().now().to_hex()
        assert asyncio.run(client.get("http://stock/", headers={"flocktime": sent})).headers["flocktime"] > sent
    """)
