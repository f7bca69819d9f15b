"""Traces of 1.2 GB: time and memory of ``flocktime replay``, ``tail`` and ``deskew``, and DuckDB reading the same file.

The traces are OTLP lines of 20 services, of which some clocks are 40 ms ahead. DuckDB joins parents with children
and counts the inversions between services, which ``replay`` does among other things. The times are those of whole commands.
Smaller files of Zipkin and Jaeger, which have no compiled reader, are compared with ``json.loads`` alone.

Takes 3 min. Needs rich, 3 GB of disk space, and DuckDB for the comparison.
"""

from __future__ import annotations

import json
import os
import random
import subprocess
import sys
import time
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, NamedTuple

from benches.common.command import run
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["main", "write_traces"]

START_NS, MS = 1_780_000_000_000_000_000, 1_000_000
LOAD = "import json, pathlib, sys; json.loads(pathlib.Path(sys.argv[1]).read_text())"
DUCKDB = """
import duckdb, sys
duckdb.execute(f\"\"\"
with r as (select unnest(resourceSpans) r from read_json('{sys.argv[1]}', format='newline_delimited',
  maximum_object_size=67108864, columns={{'resourceSpans': 'STRUCT(
    resource STRUCT(attributes STRUCT("key" VARCHAR, "value" STRUCT(stringValue VARCHAR))[]),
    scopeSpans STRUCT(spans STRUCT(traceId VARCHAR, spanId VARCHAR, parentSpanId VARCHAR, kind INT,
      startTimeUnixNano BIGINT, endTimeUnixNano BIGINT, status STRUCT(code INT))[])[])[]'}})),
s as (select list_filter(r.resource.attributes, lambda a: a.key = 'service.name')[1].value.stringValue host,
  unnest(flatten(list_transform(r.scopeSpans, lambda x: x.spans))) s from r),
f as (select host, s.traceId t, s.spanId id, s.parentSpanId p, s.kind kind, s.startTimeUnixNano // 1000 a,
  s.endTimeUnixNano // 1000 b, coalesce(s.status.code, 0) = 2 failed from s),
j as (select p.host ph, c.host ch, p.a pa, c.a ca, p.b pb, c.b cb, p.kind = 3 and c.kind = 2 and not p.failed answered
  from f p join f c on c.t = p.t and c.p = p.id),
e as (select ph x, ch y, ca - pa d from j union all select ch, ph, pb - cb from j where answered)
select count(*), sum((d < 0)::int) from e where x <> y\"\"\").fetchall()
"""


class Cost(NamedTuple):
    """What a process has taken."""

    wall_s: float
    cpu_s: float
    mib: float


def write_traces(path: Path, traces: int) -> None:
    """Write so many traces of eleven spans, one a line."""
    draw = random.Random(5)
    services = [f"svc{number}" for number in range(20)]
    ahead_ns = {service: draw.choice([0, 0, 0, 0, 0, 40 * MS]) for service in services}
    attributes = (
        '"attributes": [{"key": "http.request.method", "value": {"stringValue": "GET"}}, {"key": "url.full", "value": '
        '{"stringValue": "http://x/y/z"}}, {"key": "http.response.status_code", "value": {"intValue": "200"}}]'
    )
    with path.open("w", encoding="ascii") as file:
        for number in range(traces):
            trace = f"{draw.getrandbits(128):032x}"
            spans: dict[str, list[str]] = {}

            def span(service: str, kind: int, parent: str, since_ns: int, lasts_ns: int) -> str:
                own = f"{draw.getrandbits(64):016x}"
                at_ns = since_ns + ahead_ns[service]
                spans.setdefault(service, []).append(  # noqa: B023  # called in the same turn
                    f'{{"traceId": "{trace}", "spanId": "{own}", "parentSpanId": "{parent}", "name": "GET /", '  # noqa: B023
                    f'"kind": {kind}, "startTimeUnixNano": "{at_ns}", "endTimeUnixNano": "{at_ns + lasts_ns}", {attributes}}}'
                )
                return own

            start_ns = START_NS + number * MS
            caller = draw.choice(services)
            root = span(caller, 2, "", start_ns, 90 * MS)
            for call in range(5):
                at_ns = start_ns + (10 * call + 1) * MS
                client = span(caller, 3, root, at_ns, 8 * MS)
                span(draw.choice(services), 2, client, at_ns + MS // 2, 6 * MS + MS // 2)
            processes = (
                f'{{"resource": {{"attributes": [{{"key": "service.name", "value": {{"stringValue": "{service}"}}}}, '
                f'{{"key": "host.name", "value": {{"stringValue": "h{service}"}}}}]}}, '
                f'"scopeSpans": [{{"scope": {{"name": "x"}}, "spans": [{", ".join(of_service)}]}}]}}'
                for service, of_service in spans.items()
            )
            file.write(f'{{"resourceSpans": [{", ".join(processes)}]}}\n')


def other_formats(traces: int) -> dict[str, object]:
    """Return the same traces as a document of Zipkin and as a document of Jaeger. Each trace is a chain of five calls."""
    draw = random.Random(5)
    processes = {f"svc{number}": {"serviceName": f"svc{number}", "tags": []} for number in range(6)}
    zipkin, jaeger = [], []
    for number in range(traces):
        trace = f"{draw.getrandbits(128):032x}"
        parent = ""
        spans = []
        for depth in range(10):
            own = f"{draw.getrandbits(64):016x}"
            service = f"svc{(depth + 1) // 2}"
            kind = "server" if depth % 2 else "client"
            start_us = START_NS // 1000 + 1000 * number + 100 * depth
            duration_us = 5000 - 200 * depth
            zipkin.append(
                {
                    "traceId": trace,
                    "id": own,
                    "parentId": parent,
                    "name": "get",
                    "kind": kind.upper(),
                    "timestamp": start_us,
                    "duration": duration_us,
                    "localEndpoint": {"serviceName": service},
                }
            )
            spans.append(
                {
                    "traceID": trace,
                    "spanID": own,
                    "references": [{"refType": "CHILD_OF", "traceID": trace, "spanID": parent}] if parent else [],
                    "operationName": "get",
                    "tags": [{"key": "span.kind", "type": "string", "value": kind}],
                    "startTime": start_us,
                    "duration": duration_us,
                    "processID": service,
                }
            )
            parent = own
        jaeger.append({"traceID": trace, "processes": processes, "spans": spans})
    return {"Zipkin": zipkin, "Jaeger": {"data": jaeger}}


def cost(*arguments: str | Path) -> Cost:
    """Run Python with these arguments."""
    environment = os.environ | {"PYTHONDONTWRITEBYTECODE": ""}  # installed packages have bytecode
    start = time.perf_counter()
    process = subprocess.Popen(
        [sys.executable, *map(str, arguments)],
        stdout=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        env=environment,
    )
    assert process.stderr is not None
    errors = process.stderr.read()
    _, status, used = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        raise HarnessError(f"{arguments} failed: {errors.decode()[-500:]}")
    return Cost(time.perf_counter() - start, used.ru_utime + used.ru_stime, used.ru_maxrss / 1024)


def measure(traces: int) -> Table:
    """Measure all commands, and DuckDB with a tenth of the traces."""
    table = Table("large_traces", "commands on large traces", {"traces": traces})
    with TemporaryDirectory(prefix="flocktime-") as folder:
        large, small = Path(folder, "large.jsonl"), Path(folder, "small.jsonl")
        write_traces(large, traces)
        write_traces(small, traces // 10)
        table.settings["MB"] = large.stat().st_size // 1_000_000
        copy = ["--output", Path(folder, "copy.jsonl")]
        for command, options, most_s in (("replay", [], 10), ("deskew", copy, 25), ("tail", [], 15)):
            took = cost("-m", "flocktime", command, large, *options)
            table.add(command, took.wall_s, "s", most=most_s)
            table.add(f"{command}, processor time", took.cpu_s, "s")
            table.add(f"{command}, memory", took.mib, "MiB", most=None if command == "tail" else 500)
        for name, document in other_formats(max(1, traces // 100)).items():
            path = Path(folder, f"{name}.json")
            path.write_text(json.dumps(document))
            ratios = [cost("-m", "flocktime", "replay", path).cpu_s / cost("-c", LOAD, path).cpu_s for _ in range(3)]
            table.add(f"replay of {name} / json.loads, processor time", sorted(ratios)[1])
        if find_spec("duckdb") is None:
            table.remarks.append("DuckDB is not installed, so nothing was compared.")
            return table
        pairs = [(cost("-m", "flocktime", "replay", small), cost("-c", DUCKDB, small)) for _ in range(3)]
        table.add("replay of a tenth / DuckDB", sorted(own.wall_s / other.wall_s for own, other in pairs)[1], most=0.25)
        table.add("the same, processor time", sorted(own.cpu_s / other.cpu_s for own, other in pairs)[1])
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print the table. Returns the exit code."""
    return run("large_traces", __doc__, measure, arguments, traces=200_000)


if __name__ == "__main__":
    sys.exit(main())
