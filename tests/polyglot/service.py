"""A Python service with a wrong clock: ``python -m tests.polyglot.service INTEGRATION SKEW_S [UPSTREAM_URL]``.

``INTEGRATION`` is ``opentelemetry``, which follows ``OTEL_PROPAGATORS``, or ``headers``, which is flocktime's middleware and
hooks. The service prints its URL, and answers with the timestamps of its events and the answer of its upstream service.
"""

from __future__ import annotations

import json
import socket
import sys
from typing import Any

import httpx
import uvicorn
from opentelemetry import propagate, trace
from opentelemetry.instrumentation.asgi import OpenTelemetryMiddleware
from opentelemetry.sdk.trace import TracerProvider

from flocktime import Clock
from flocktime.integrations.asgi import FlocktimeMiddleware
from flocktime.integrations.httpx import event_hooks
from flocktime.integrations.opentelemetry import set_clock
from flocktime.testing import SkewedSource


def main(integration: str, skew_s: str, upstream: str | None = None) -> None:
    clock = Clock(source=SkewedSource(float(skew_s)))
    is_traced = integration == "opentelemetry"
    # Without keep-alive, no request meets a connection that the gateway is closing after a pause.
    client = httpx.AsyncClient(timeout=None, headers={"connection": "close"})

    async def app(_scope: Any, _receive: Any, send: Any) -> None:
        events = {"began": str(clock.now())}
        if upstream is not None:
            headers: dict[str, str] = {}
            if is_traced:
                propagate.inject(headers)
            response = await client.get(upstream, headers=headers)
            events["upstream"] = response.raise_for_status().json()
        events["ended"] = str(clock.now())
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body", "body": json.dumps(events).encode()})

    served: Any
    if is_traced:
        set_clock(clock)
        trace.set_tracer_provider(TracerProvider())
        served = OpenTelemetryMiddleware(app)
    else:
        client.event_hooks = event_hooks(clock)
        served = FlocktimeMiddleware(app, clock)

    # Connections wait in the backlog until the server accepts them.
    listener = socket.create_server(("127.0.0.1", 0))
    print(json.dumps({"url": f"http://127.0.0.1:{listener.getsockname()[1]}"}), flush=True)
    config = uvicorn.Config(served, log_level="warning", lifespan="off", interface="asgi3", timeout_keep_alive=600)
    uvicorn.Server(config).run([listener])


if __name__ == "__main__":
    main(*sys.argv[1:])
