"""The commit of a Kafka job, whose metadata ends with the checksum of the query's timing and the starts of its windows."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path

import flocktime.stream as fs
from tests.compatibility import kafka_job
from tests.compatibility.formats.common import Results


def write(folder: Path) -> None:
    (folder / "commit.json").write_text(json.dumps(kafka_job.commit_within_a_window(), indent=1) + "\n")


def read(folder: Path) -> Results:
    commit = json.loads((folder / "commit.json").read_text())
    for label, max_delay in (("the same", 5), ("a shorter", 1)):
        stream = fs.Stream(time="at", unit="ms", max_delay=max_delay)
        query = stream.window(fs.Tumbling(60), by="pump").agg(n=fs.count())
        found = []
        with kafka_job.running(kafka_job.Broker(commit=commit), query) as results, suppress(kafka_job.Drained):
            for _, panes in results:
                found += [(pane.start, pane.value, pane.kind) for pane in panes]
        yield f"resumed with {label} delay", found
