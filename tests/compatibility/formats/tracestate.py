"""The W3C headers of a request, with a timestamp beside another vendor's entry."""

from __future__ import annotations

import json
from pathlib import Path

from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from flocktime.integrations.opentelemetry import TracestatePropagator
from tests.compatibility.formats.common import Results, later_clock, manual_clock


def write(folder: Path) -> None:
    headers = {"traceparent": f"00-{0xC0FFEE:032x}-{0xA00:016x}-01", "tracestate": "vendor=7"}
    TracestatePropagator(later_clock()).inject(headers, TraceContextTextMapPropagator().extract(headers))
    (folder / "headers.json").write_text(json.dumps(headers, indent=1) + "\n")


def read(folder: Path) -> Results:
    headers = json.loads((folder / "headers.json").read_text())
    yield "raw", headers
    clock = manual_clock()
    TracestatePropagator(clock).extract(headers)
    yield "the receiver's next timestamp", clock.now()
