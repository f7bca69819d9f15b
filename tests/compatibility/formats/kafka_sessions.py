"""The commits of a Kafka job with sessions. If an operator has skipped messages, the metadata ends with ``LOST_MS``."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path

import flocktime.stream as fs
from tests.compatibility import kafka_job
from tests.compatibility.formats.common import Results

FIRST_OFFSETS = {"whole": 0, "skipped": 4}


def run(offset, metadata, end):
    """Continue from a commit. Return the new metadata, the size of each session, and the errors of the asides."""
    query = fs.Stream(time="at", unit="ms", max_delay=5).window(fs.Session(21), by="pump").agg(n=fs.count())
    broker = kafka_job.Broker({"offset": offset, "metadata": metadata, "leader_epoch": kafka_job.LEADER_EPOCH}, end)
    sizes, asides = [], []
    with kafka_job.running(broker, query, aside=asides.append) as results, suppress(kafka_job.Drained):
        for _, panes in results:
            sizes += [pane.value["n"] for pane in panes]
    return broker.commit["metadata"], sizes, [type(aside.error).__name__ for aside in asides]


def write(folder: Path) -> None:
    commits = {name: run(offset, "", end=5)[0] for name, offset in FIRST_OFFSETS.items()}
    (folder / "commits.json").write_text(json.dumps(commits, indent=1) + "\n")


def read(folder: Path) -> Results:
    for name, metadata in json.loads((folder / "commits.json").read_text()).items():
        yield f"{name}: resumed", run(5, metadata, end=7)[1:]
