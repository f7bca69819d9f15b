"""The CPU time that ``instrument`` adds to a loopback request, beside Sentry and OpenTelemetry.

Each set-up has a process with both the client and the server, and an empty handler. Blocks of requests alternate between the
processes. Sentry has its default settings, without tracing. OpenTelemetry records spans. Neither exports anything.

Takes 1 min. Needs FastAPI, Flask, OpenTelemetry's instrumentations, Sentry, uvicorn.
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
def _httpx_to_fastapi() -> Callable[[], Any]:
    import fastapi
    import httpx
    import uvicorn

    app = fastapi.FastAPI()

    @app.get("/")
    async def empty() -> None:
        pass

    listener = socket.create_server(("127.0.0.1", 0))
    listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    server = uvicorn.Server(uvicorn.Config(app, log_level="warning", timeout_keep_alive=600))
    threading.Thread(target=server.run, args=([listener],), daemon=True).start()
    client, url = httpx.Client(trust_env=False, timeout=60), f"http://127.0.0.1:{listener.getsockname()[1]}/"
    return lambda: client.get(url)


SET_UPS = {"nothing": None, "flocktime": flocktime.instrument, "Sentry": _sentry, "OpenTelemetry": _opentelemetry}
PATHS = {"requests to Flask": _requests_to_flask, "httpx to FastAPI": _httpx_to_fastapi}


def _block_us(path: str, set_up: str) -> float:
    """The CPU time of one request, on average over a block."""
    call = PATHS[path]()
    response = call()
    assert response.status_code == 200
    assert ("flocktime" in response.headers) == (set_up == "flocktime")
    before_s = time.process_time()
    for _ in range(REQUESTS):
        call()
    return (time.process_time() - before_s) / REQUESTS * 1e6


def measure(blocks: int) -> Table:
    """Compare the set-ups on each path."""
    table = Table("instrument_cost", "CPU time of client and server together", {"blocks": blocks})
    with ExitStack() as stack:
        pools = {
            name: stack.enter_context(ProcessPoolExecutor(1, get_context("spawn"), start))
            for name, start in SET_UPS.items()
        }
        for path in PATHS:
            turns = [
                {name: pool.submit(_block_us, path, name).result() for name, pool in pools.items()}
                for _ in range(blocks)
            ]
            added = {name: median(100 * (turn[name] / turn["nothing"] - 1) for turn in turns) for name in SET_UPS}
            table.add(f"{path}: a plain request", median(turn["nothing"] for turn in turns), "us")
            table.add(
                "  added by flocktime", added["flocktime"], "%", most=min(10, added["Sentry"], added["OpenTelemetry"])
            )
            table.add("  added by Sentry", added["Sentry"], "%")
            table.add("  added by OpenTelemetry", added["OpenTelemetry"], "%")
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print."""
    return command.run("instrument_cost", __doc__, measure, arguments, blocks=200)
