"""A job that prints the path of each request. Its argument is ``Settings`` as JSON, of which it uses the topic and config."""

from __future__ import annotations

import json
import sys

import flocktime.stream as fs
from flocktime.stream.kafka import results


def paths(arrival=None):
    stream = fs.Stream(time="flocktime", arrival=arrival, max_delay=2, max_lead=6)
    folds = {"n": fs.count(), "steps": fs.collect("step"), "first": fs.first("step"), "last": fs.last("step")}
    return stream.window(fs.Session(1), by="request").agg(**folds)


def final(panes):
    """Describe each final pane in a line. The index is omitted, because on Kafka it is an offset."""
    return {f"pane {p.key} {p.start} {p.end} {p.kind} {p.value};" for p in panes if p.kind != "early"}


if __name__ == "__main__":
    settings = json.loads(sys.argv[1])
    # The messages that close the last sessions are bad records.
    for _, panes in results(paths(), settings["config"], settings["topic"], aside=id):
        for line in final(panes):
            print(line, flush=True)
