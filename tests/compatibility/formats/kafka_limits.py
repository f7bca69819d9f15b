"""The commit of a Kafka job with ``max_timestamps``, whose metadata ends with the checksum of those limits."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path
from typing import Any

from tests.compatibility import kafka_job
from tests.compatibility.formats.common import Results

#: The limit declares the timestamp of the second message as wrong.
LIMITS = [(0, 1, kafka_job.START_MS + 10_000)]


def _panes(broker: kafka_job.Broker) -> list[tuple[Any, ...]]:
    found = []
    with kafka_job.running(broker, max_timestamps=LIMITS) as results, suppress(kafka_job.Drained):
        for _, panes in results:
            found += [(pane.start, pane.value, pane.kind) for pane in panes]
    return found


def write(folder: Path) -> None:
    broker = kafka_job.Broker(end=5)
    _panes(broker)
    (folder / "commit.json").write_text(json.dumps(broker.commit, indent=1) + "\n")


def read(folder: Path) -> Results:
    commit = json.loads((folder / "commit.json").read_text())
    yield "resumed with the same limits", _panes(kafka_job.Broker(commit=commit))
