"""Five servers and five clients under a real tracing agent: ``python -m tests.instrument.traced_services AGENT STEP...``.

The steps are ``agent``, ``instrument`` and ``import``, in any order. The last line of output describes each path as JSON.
No data leaves the process: New Relic runs in developer mode, and ddtrace reports to a stub on loopback.
"""

from __future__ import annotations

import asyncio
import json
import os
import sys
from functools import partial
from importlib import import_module
from socket import create_server
from socketserver import StreamRequestHandler, ThreadingTCPServer
from threading import Thread

import flocktime
from flocktime.integrations.headers import counters

LIBRARIES = [
    "aiohttp.web",
    "django.core.asgi",
    "django.core.wsgi",
    "fastapi",
    "flask",
    "httpx",
    "requests",
    "urllib.request",
    "uvicorn",
]
clock = flocktime.Clock()
urlpatterns = []


def in_background(function, *arguments):
    Thread(target=function, args=arguments, daemon=True).start()


class NewRelic:
    def start(self):
        os.environ.update(NEW_RELIC_DEVELOPER_MODE="true", NEW_RELIC_PACKAGE_REPORTING_ENABLED="false")
        self.api = import_module("newrelic.agent")
        utilization = self.api.global_settings().utilization
        for name in dir(utilization):
            if name.startswith("detect_"):  # these would call the metadata servers of cloud providers
                setattr(utilization, name, False)
        self.api.initialize()
        self.application = self.api.register_application(timeout=60)

    def trace(self):
        return self.api.BackgroundTask(self.application, "order")

    def trace_id(self):
        return self.api.current_trace_id()

    def add_to_aiohttp(self, app):
        """New Relic finds the application without help."""


class Collector(StreamRequestHandler):
    """Accepts every request. It avoids ``http.server``, which would import ``http.client`` before the first step."""

    def handle(self):
        length = 0
        while line := self.rfile.readline().strip().lower():
            if line.startswith(b"content-length:"):
                length = int(line.partition(b":")[2])
        self.rfile.read(length)
        self.wfile.write(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}")


class Datadog:
    def start(self):
        collector = ThreadingTCPServer(("127.0.0.1", 0), Collector)
        in_background(collector.serve_forever)
        os.environ["DD_TRACE_AGENT_URL"] = f"http://127.0.0.1:{collector.server_address[1]}"
        for feature in ["INSTRUMENTATION_TELEMETRY", "REMOTE_CONFIGURATION", "CRASHTRACKING", "RUNTIME_METRICS"]:
            os.environ[f"DD_{feature}_ENABLED"] = "false"
        os.environ["DD_TRACE_HTTPLIB_ENABLED"] = "true"
        # If gevent is installed, ddtrace unloads standard modules. That breaks asyncio, also without flocktime.
        os.environ["DD_UNLOAD_MODULES_FROM_SITECUSTOMIZE"] = "false"
        import_module("ddtrace.auto")
        self.tracer = import_module("ddtrace.trace").tracer

    def trace(self):
        return self.tracer.trace("order")

    def trace_id(self):
        span = self.tracer.current_span()
        return span and span.trace_id

    def add_to_aiohttp(self, app):
        import_module("ddtrace.contrib.aiohttp").trace_app(app)


AGENTS = {"newrelic": NewRelic, "ddtrace": Datadog}


def answer(agent):
    """What a handler can see: its trace, and how many timestamps the process has merged so far."""
    return json.dumps({"trace": agent.trace_id(), "adopted": counters(clock)["adopted"]})


def serve_asgi(app, listener):
    import uvicorn

    in_background(uvicorn.Server(uvicorn.Config(app, log_config=None, lifespan="off", ws="none")).run, [listener])


def serve_wsgi(app, listener):
    from werkzeug.serving import make_server

    in_background(make_server("127.0.0.1", 0, app, fd=listener.fileno()).serve_forever)


def fastapi(agent, listener):
    from fastapi import FastAPI, Response

    app = FastAPI()
    app.get("/")(lambda: Response(answer(agent)))
    serve_asgi(app, listener)


def flask(agent, listener):
    from flask import Flask

    app = Flask("shop")
    app.get("/")(lambda: answer(agent))
    serve_wsgi(app, listener)


def configure_django(agent):
    from django.conf import settings
    from django.http import HttpResponse
    from django.urls import path

    if not settings.configured:
        settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], LOGGING_CONFIG=None)
        urlpatterns.append(path("", lambda _: HttpResponse(answer(agent))))


def django_wsgi(agent, listener):
    from django.core.wsgi import get_wsgi_application

    configure_django(agent)
    serve_wsgi(get_wsgi_application(), listener)


def django_asgi(agent, listener):
    from django.core.asgi import get_asgi_application

    configure_django(agent)
    serve_asgi(get_asgi_application(), listener)


def aiohttp(agent, listener):
    from aiohttp import web

    async def view(_):
        return web.Response(text=answer(agent))

    app = web.Application()
    app.router.add_get("/", view)
    agent.add_to_aiohttp(app)
    in_background(partial(web.run_app, app, sock=listener, print=None, handle_signals=False))


async def with_urllib(url):
    from urllib.request import urlopen

    with urlopen(url) as response:
        return response.read()


async def with_requests(url):
    import requests

    response = requests.get(url)
    response.raise_for_status()
    return response.text


async def with_httpx(url):
    import httpx

    return httpx.get(url, timeout=None).raise_for_status().text


async def with_async_httpx(url):
    import httpx

    async with httpx.AsyncClient(timeout=None) as client:
        return (await client.get(url)).raise_for_status().text


async def with_aiohttp(url):
    from aiohttp import ClientSession

    async with ClientSession(raise_for_status=True) as session, session.get(url) as response:
        return await response.text()


SERVERS = [fastapi, flask, django_wsgi, django_asgi, aiohttp]
CLIENTS = [with_urllib, with_requests, with_httpx, with_async_httpx, with_aiohttp]


async def call(agent, client, url):
    """Count the timestamps that were merged before and after the handler, and compare the traces of both sides."""
    before = counters(clock)["adopted"]
    with agent.trace():
        try:
            seen = json.loads(await client(url))
        except Exception as error:  # each client has its own exception for status 500
            return repr(error)
        return {
            "merged_by_server": seen["adopted"] - before,
            "merged_by_client": counters(clock)["adopted"] - seen["adopted"],
            "is_one_trace": seen["trace"] is not None and seen["trace"] == agent.trace_id(),
        }


def main(agent_name, *order):
    agent = AGENTS[agent_name]()
    steps = {
        "agent": agent.start,
        "instrument": partial(flocktime.instrument, clock),
        "import": lambda: [import_module(name) for name in LIBRARIES],
    }
    for step in order:
        steps[step]()
    listeners = {server: create_server(("127.0.0.1", 0)) for server in SERVERS}
    paths = {}
    for server, listener in listeners.items():
        url = f"http://127.0.0.1:{listener.getsockname()[1]}/"
        server(agent, listener)
        for client in CLIENTS:
            paths[f"{server.__name__} {client.__name__}"] = asyncio.run(call(agent, client, url))
    print(json.dumps(paths), flush=True)
    os._exit(0)  # the agents would wait for their last reports


if __name__ == "__main__":
    main(*sys.argv[1:])
