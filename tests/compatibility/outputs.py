"""Reads what flocktime prints and serves: JSON keys, metrics, routes and headers."""

from __future__ import annotations

import json
import re
import subprocess
import tempfile
import urllib.error
import urllib.request
from collections.abc import Iterator
from importlib import resources
from pathlib import Path
from typing import Any

import flocktime
from tests.compatibility import kafka_job
from tests.compatibility.commands import run
from tests.compatibility.comparison import Names, Surface
from tests.compatibility.modules import imported
from tests.interpreters import Python


def _keys(data: object) -> Names:
    """The keys of JSON data, with the types of their values."""
    found: Names = {}
    for key, value in _walk(data, ""):
        found[key] = found.get(key) or _TYPES.get(type(value))
    return found


_TYPES = {
    str: "text",
    bool: "true or false",
    int: "number",
    float: "number",
    dict: "object",
    list: "list",
    tuple: "list",
}


def _walk(data: object, path: str) -> Iterator[tuple[str, object]]:
    if isinstance(data, dict):
        for key, value in data.items():
            yield f"{path}{key}", value
            yield from _walk(value, f"{path}{key}.")
    elif isinstance(data, list | tuple):
        for value in data:
            yield from _walk(value, path)


def _json(*arguments: str) -> object:
    """The JSON that a command prints. A command that refuses its arguments prints nothing, so all its keys are missing."""
    return json.loads(run(*arguments)[1] or "{}")


def outputs() -> Surface:
    """The JSON of commands that run on both backends."""
    sample = str(resources.files("flocktime.cli.replay").joinpath("sample.json"))
    with tempfile.TemporaryDirectory() as folder:
        merged, bad = Path(folder, "merged.jsonl"), Path(folder, "bad.log")
        bad.write_text("not a log")
        merged.touch()
        return {
            "headers": _headers(flocktime.Clock()),
            "FlocktimeCollector": _metrics(),
            "FlocktimeCollector with Kafka": _metrics_of_kafka(),
            "bench --json": _keys(_json("bench", "--json", "--blocks=5", "--seconds=0.5")),
            "inspect --json": _keys(_json("inspect", "--json", "5")),
            "sim --list --json": _keys(_json("sim", "--list", "--json")),
            "tail --json": _keys(_json("tail", "--json", sample)),
            "replay --json": _keys(_json("replay", "--json", "--output", str(merged), sample, str(bad))),
            "replay --output": _keys([json.loads(line) for line in merged.read_text().splitlines()]),
        }


def outputs_of_core() -> Surface:
    """The JSON of the simulator and of a host page; what a node prints and serves."""
    from tests.cli.statuses import FULL

    with tempfile.TemporaryDirectory() as folder:
        page = f"{folder}/host.page"
        command = [
            "-P",
            "-m",
            "flocktime",
            "node",
            "--json",
            "--listen=127.0.0.1:0",
            "--status=127.0.0.1:0",
        ]
        with Python(*command, f"--page={page}", stdout=subprocess.PIPE, text=True) as node:
            assert node.stdout is not None
            try:
                events = [json.loads(node.stdout.readline())]
                address = events[0]["status_address"]
                routes = re.findall(r"/\w*", _get(address, "/missing"))
                answers = {route: _get(address, route) for route in routes}
                status = run("status", "--json", address)[1]
                inspected = run("inspect", "--json", page)[1]
            finally:
                node.terminate()
            events += [json.loads(line) for line in node.stdout]
    with flocktime.Flock(name="orders") as flock:
        headers = _headers(flock, to="stock")
    # After 30 simulated seconds, every key has a value. The whole scenarios take most of a minute in a debug build.
    simulations = [_json("sim", "--json", f"--scenario={each}", "--seconds=30") for each in ("lan-8", "runaway-4")]
    return {
        "headers of a flock": headers,
        "GET": dict.fromkeys(routes),
        "GET /status": _keys([FULL.as_dict(), json.loads(answers["/status"])]),
        "GET /metrics": _series(answers["/metrics"]),
        "status --json": _keys([FULL.as_dict(), json.loads(status)]),
        "node --json": _keys(events),
        "inspect --json PAGE": _keys(json.loads(inspected)),
        "sim --json": _keys(simulations),
    }


def _series(metrics: str) -> Names:
    """The metrics in a text for Prometheus with their types, and the series of those that have labels."""
    series = re.findall(r"^(\w+(?:\{.*\})?) \S+$", metrics, re.MULTILINE)
    return dict.fromkeys(series) | dict(re.findall(r"^# TYPE (\w+) (\w+)$", metrics, re.MULTILINE))


def _metrics() -> Names:
    """The metrics of the collector for Prometheus."""
    from prometheus_client import CollectorRegistry, generate_latest

    from flocktime.integrations.prometheus import FlocktimeCollector

    registry = CollectorRegistry()
    registry.register(FlocktimeCollector(flocktime.Clock()))
    return _series(generate_latest(registry).decode())


def _metrics_of_kafka() -> Names:
    """The metrics that the collector adds while a Kafka job runs, with their labels."""
    if imported("flocktime.stream.kafka") is None:
        return {}
    with kafka_job.running(kafka_job.Broker()) as results:
        next(results)
        return {name: kind for name, kind in _metrics().items() if "kafka" in name}


def _headers(clock: Any, **options: str) -> Names:
    """The headers that a message gets."""
    from flocktime.integrations.headers import inject

    headers: dict[str, str] = {}
    inject(clock, headers, **options)
    return dict.fromkeys(headers)


def _get(address: str, route: str) -> str:
    try:
        with urllib.request.urlopen(f"http://{address}{route}") as answer:
            return str(answer.read().decode())
    except urllib.error.HTTPError as refused:  # says which routes there are
        return refused.read().decode()


def environment() -> set[str]:
    """The environment variables that the package reads."""
    files = Path(flocktime.__file__).parent.rglob("*.py")
    return {
        name for file in files for name in re.findall(r'os\.environ\S*"([A-Z_]+)"', file.read_text(encoding="utf-8"))
    }


def exports() -> list[str]:
    """What ``flocktime.js`` exports."""
    text = resources.files("flocktime.web").joinpath("flocktime.js").read_text(encoding="utf-8")
    return re.findall(r"^export (?:async )?(?:function|class|const) (\w+)", text, re.MULTILINE)
