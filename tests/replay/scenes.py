"""Small recordings in OTLP, written span by span, and what ``deskew`` makes of them."""

from __future__ import annotations

import json
from dataclasses import dataclass, field
from random import Random
from typing import TYPE_CHECKING, Any

from flocktime.replay import Correction, Limits, find_correction

if TYPE_CHECKING:
    from pathlib import Path

INTERNAL, SERVER, CLIENT, PRODUCER, CONSUMER = 1, 2, 3, 4, 5
START_NS = 1_790_000_000_000_137_000


def attributes(values: dict[str, str]) -> list[Any]:
    return [{"key": key, "value": {"stringValue": value}} for key, value in values.items()]


@dataclass(frozen=True)
class Process:
    """A process whose clock is ahead by so many milliseconds."""

    service: str
    ahead_ms: float = 0
    resource: dict[str, str] = field(default_factory=dict)


class Scene:
    """Times are true milliseconds. A span is named by its trace and id."""

    def __init__(self, seed: int = 1) -> None:
        self.random = Random(seed)
        self.rows: list[tuple[Process, dict[str, Any]]] = []

    def span(
        self, process: Process, parent: Any, kind: int, start_ms: float, end_ms: float, tags: Any = None, **more: Any
    ) -> dict[str, str]:
        """``parent`` is a span, or ``None`` for a new trace."""
        number = len(self.rows) + 1
        ids = {"traceId": parent["traceId"] if parent else f"{number:032x}", "spanId": f"{number:016x}"}
        start_ns, end_ns = (START_NS + round((ms + process.ahead_ms) * 1000) * 1000 for ms in (start_ms, end_ms))
        fields = {"parentSpanId": parent["spanId"] if parent else "", "name": "work", "kind": kind}
        fields |= {"startTimeUnixNano": str(start_ns), "endTimeUnixNano": str(end_ns)}
        self.rows.append((process, {**ids, **fields, "attributes": attributes(tags or {"a": "b"}), **more}))
        return ids

    def call(
        self, client: Process, server: Process, parent: Any, at_ms: float, work_ms: float = 2, way_ms: float = 0.3
    ) -> dict[str, str]:
        request, response = (way_ms + self.random.uniform(0, 0.6) for _ in range(2))
        asked = self.span(client, parent, CLIENT, at_ms, at_ms + request + work_ms + response)
        return self.span(server, asked, SERVER, at_ms + request, at_ms + request + work_ms)

    def text(self, rows: slice = slice(None)) -> str:
        lines = []
        for process, span in self.rows[rows]:
            resource = {"attributes": attributes({"service.name": process.service, **process.resource})}
            group = {"resource": resource, "scopeSpans": [{"scope": {"name": "sdk"}, "spans": [span]}]}
            lines.append(json.dumps({"resourceSpans": [group]}, ensure_ascii=False) + "\n")
        return "".join(lines)

    def written(self, folder: Path) -> Path:
        path = folder / "traces.jsonl"
        path.write_text(self.text(), encoding="utf-8")
        return path

    def corrected(self, folder: Path, reference: str | None = None) -> tuple[Correction, list[float]]:
        """The correction, on which both readers agree, and how many milliseconds each span is from its true time afterwards."""
        path, parts = self.written(folder), list[bytes]()
        correction = find_correction([path], reference=reference)
        assert sorted(correction.report()) == sorted(
            find_correction([path], reference=reference, limits=Limits()).report()
        )
        correction.write(path, parts.append)
        lines = b"".join(parts).split(b"\n")[:-1]
        spans = [json.loads(line)["resourceSpans"][0]["scopeSpans"][0]["spans"][0] for line in lines]
        return correction, [
            (int(after["startTimeUnixNano"]) - int(before["startTimeUnixNano"])) / 1e6 + process.ahead_ms
            for (process, before), after in zip(self.rows, spans, strict=True)
        ]
