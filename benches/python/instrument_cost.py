"""The CPU time that ``instrument`` adds to a loopback request, beside Sentry and OpenTelemetry.

Each set-up has a process with both the client and the server, and an empty handler. To measure the server alone, a second process
with the same set-up sends the requests. Blocks of requests alternate between the set-ups. Sentry has its default settings,
without tracing. OpenTelemetry records spans. Neither exports anything. uvicorn writes no access log, and uses httptools and
uvloop if they are installed.

Takes 2 min. Needs FastAPI, Flask, OpenTelemetry's instrumentations, Sentry, uvicorn.
"""

from __future__ import annotations

import logging
import socket
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from functools import cache
from importlib.util import find_spec
from math import inf
from multiprocessing import get_context
from statistics import median
from typing import Any

from benches.common import command
from tests.campaigns.common.figures import Table

import flocktime

REQUESTS = 20


def _sentry() -> None:
    import sentry_sdk

    class Discarded(sentry_sdk.transport.Transport):
        def capture_envelope(self, envelope: Any) -> None:
            pass

    sentry_sdk.init(transport=Discarded)


def _opentelemetry() -> None:
    from opentelemetry import trace
    from opentelemetry.instrumentation import fastapi, flask, httpx, requests
    from opentelemetry.sdk.trace import TracerProvider

    trace.set_tracer_provider(TracerProvider())
    fastapi.FastAPIInstrumentor().instrument()
    flask.FlaskInstrumentor().instrument()
    httpx.HTTPXClientInstrumentor().instrument()
    requests.RequestsInstrumentor().instrument()


@cache
def _requests_to_flask() -> Callable[[], Any]:
    import flask
    import requests
    from werkzeug.serving import make_server

    app = flask.Flask("shop")
    app.get("/")(lambda: "")
    logging.getLogger("werkzeug").setLevel(logging.WARNING)
    server = make_server("127.0.0.1", 0, app)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    session = requests.Session()
    session.trust_env = False
    url = f"http://127.0.0.1:{server.server_port}/"
    return lambda: session.get(url)


@cache
def _fastapi_url() -> str:
    """Start uvicorn in a thread, and return its address."""
    import fastapi
    import uvicorn

    app = fastapi.FastAPI()

    @app.get("/")
    async def empty() -> None:
        pass

    listener = socket.create_server(("127.0.0.1", 0))
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    server = uvicorn.Server(uvicorn.Config(app, log_level="warning", timeout_keep_alive=600))
    threading.Thread(target=server.run, args=([listener],), daemon=True).start()
    return f"http://127.0.0.1:{listener.getsockname()[1]}/"


@cache
def _httpx_to(url: str) -> Callable[[], Any]:
    import httpx

    client = httpx.Client(trust_env=False, timeout=60)
    return lambda: client.get(url)


SET_UPS = {"nothing": None, "flocktime": flocktime.instrument, "Sentry": _sentry, "OpenTelemetry": _opentelemetry}
PATHS = {"requests to Flask": _requests_to_flask, "httpx to FastAPI": lambda: _httpx_to(_fastapi_url())}


def _send(call: Callable[[], Any], set_up: str, requests: int) -> None:
    for _ in range(requests):
        response = call()
    assert response.status_code == 200
    assert ("flocktime" in response.headers) == (set_up == "flocktime")


def _block_us(path: str, set_up: str) -> float:
    """The CPU time of one request, on average over a block."""
    call = PATHS[path]()
    _send(call, set_up, 1)
    before_s = time.process_time()
    _send(call, set_up, REQUESTS)
    return (time.process_time() - before_s) / REQUESTS * 1e6


def _send_to(url: str, set_up: str, requests: int) -> None:
    _send(_httpx_to(url), set_up, requests)


def _server_cpu_s() -> float:
    """The CPU time of this process, except for the thread that answers the benchmark's own calls."""
    return time.process_time() - time.thread_time()


def _server_block_us(server: ProcessPoolExecutor, client: ProcessPoolExecutor, set_up: str) -> float:
    """The server's CPU time for one request, on average over a block."""
    url = server.submit(_fastapi_url).result()
    client.submit(_send_to, url, set_up, 1).result()
    before_s = server.submit(_server_cpu_s).result()
    client.submit(_send_to, url, set_up, REQUESTS).result()
    return (server.submit(_server_cpu_s).result() - before_s) / REQUESTS * 1e6


def _processes(stack: ExitStack) -> dict[str, ProcessPoolExecutor]:
    """A new process for each set-up."""
    return {
        name: stack.enter_context(ProcessPoolExecutor(1, get_context("spawn"), start))
        for name, start in SET_UPS.items()
    }


def _add(table: Table, title: str, turns: list[dict[str, float]], most_percent: float) -> None:
    added = {name: median(100 * (turn[name] / turn["nothing"] - 1) for turn in turns) for name in SET_UPS}
    limit = min(most_percent, added["Sentry"], added["OpenTelemetry"])
    table.add(f"{title}: a plain request", median(turn["nothing"] for turn in turns), "us")
    table.add("  added by flocktime", added["flocktime"], "%", most=limit)
    table.add("  added by Sentry", added["Sentry"], "%")
    table.add("  added by OpenTelemetry", added["OpenTelemetry"], "%")


def measure(blocks: int) -> Table:
    """Compare the set-ups on each path, and on the server alone."""
    table = Table("instrument_cost", "CPU time of a request", {"blocks": blocks})
    with ExitStack() as stack:
        servers = _processes(stack)
        for path in PATHS:
            turns = [
                {name: server.submit(_block_us, path, name).result() for name, server in servers.items()}
                for _ in range(blocks)
            ]
            _add(table, f"{path}, client and server", turns, most_percent=10)

        clients = _processes(stack)
        turns = [
            {name: _server_block_us(servers[name], clients[name], name) for name in SET_UPS} for _ in range(blocks)
        ]
        # The share depends on how fast uvicorn is, so the only limits are the other tools.
        _add(table, "FastAPI, the server alone", turns, most_percent=inf)
    parser = "httptools" if find_spec("httptools") else "h11"
    loop = "uvloop" if find_spec("uvloop") else "asyncio"
    table.remarks.append(f"uvicorn ran with {parser} and {loop}.")
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print."""
    return command.run("instrument_cost", __doc__, measure, arguments, blocks=200)
