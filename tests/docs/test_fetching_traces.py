"""The commands that fetch traces from Jaeger, Zipkin and Tempo, against a server that imitates their query APIs."""

# pytest: slow

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Iterator
from datetime import datetime
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import pytest

from flocktime.replay import find_correction
from tests.docs.pages import source
from tests.replay.scenes import Process, Scene

pytestmark = pytest.mark.skipif(
    not (shutil.which("curl") and shutil.which("jq")), reason="the recipe needs curl and jq"
)

TRACES = 20


def recorded(first: int) -> dict[str, list[Any]]:
    """The resource spans of each trace. ``first`` keeps the ids of the three back ends apart."""
    scene, traces = Scene(), dict[str, list[Any]]()
    for number in range(first + TRACES):
        scene.call(Process("gateway"), Process("catalog", -40), None, number * 100)
    for line in scene.text(slice(2 * first, None)).splitlines():
        (group,) = json.loads(line)["resourceSpans"]
        traces.setdefault(group["scopeSpans"][0]["spans"][0]["traceId"], []).append(group)
    return traces


def as_zipkin(group: Any) -> dict[str, Any]:
    span = group["scopeSpans"][0]["spans"][0]
    start_us, end_us = (int(span[key]) // 1000 for key in ("startTimeUnixNano", "endTimeUnixNano"))
    service = group["resource"]["attributes"][0]["value"]["stringValue"]
    found = {"traceId": span["traceId"], "id": span["spanId"], "timestamp": start_us, "duration": end_us - start_us}
    found |= {"kind": "CLIENT", "localEndpoint": {"serviceName": service}}
    return found | {"kind": "SERVER", "parentId": span["parentSpanId"]} if span["parentSpanId"] else found


def answer(path: str, query: dict[str, str]) -> Any:
    """What the back end of this path returns. The assertions are the parameters that it requires."""
    if path == "/api/v3/traces":
        start, end = (
            datetime.strptime(query[f"query.start_time_{end}"], "%Y-%m-%dT%H:%M:%S%z") for end in ("min", "max")
        )
        assert (query["query.service_name"], start < end) == ("catalog", True)
        return {"result": {"resourceSpans": [group for groups in recorded(0).values() for group in groups]}}
    if path == "/api/v2/traces":
        assert query["serviceName"] == "catalog"
        return [[as_zipkin(group) for group in groups] for groups in recorded(TRACES).values()]
    if path == "/api/search":
        assert (query["q"], int(query["end"]) - int(query["start"])) == ('{resource.service.name="catalog"}', 3600)
        return {"traces": [{"traceID": trace.lstrip("0")} for trace in recorded(2 * TRACES)]}
    return {"batches": recorded(2 * TRACES)[path.removeprefix("/api/traces/").zfill(32)]}


class BackEnds(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        url = urlsplit(self.path)
        body = json.dumps(answer(url.path, dict(parse_qsl(url.query)))).encode()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(body)


@pytest.fixture
def port() -> Iterator[int]:
    with HTTPServer(("127.0.0.1", 0), BackEnds) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


def test_fetched_traces_are_one_recording(port: int, tmp_path: Path) -> None:
    """The folder has all traces of all three back ends, and their wrong clock is corrected."""
    addresses = [(f"localhost:{documented}", f"127.0.0.1:{port}") for documented in (16686, 9411, 3200)]
    subprocess.run(
        ["sh", "-ec", source("guide/traces.md", "mkdir -p traces", *addresses)], cwd=tmp_path, check=True, timeout=60
    )
    assert find_correction([tmp_path / "traces"]).out_of_order == (3 * TRACES, 0)
