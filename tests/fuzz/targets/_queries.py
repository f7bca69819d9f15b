"""The stream queries and records that the targets ``columns``, ``messages`` and ``stored`` share."""

import json
import logging
from itertools import product

import flocktime.stream as fs
from flocktime import Timestamp

#: A whole minute in the year 2026.
START_MS = 1_772_366_400_000
WINDOWS = [fs.Tumbling(10), fs.Sliding(10, every=5), fs.Session(4), fs.Tumbling("day", zone="Europe/Berlin")]
#: The aggregates are in separate queries, because a record that one aggregate rejects reaches no other aggregate.
AGGREGATES = [
    {"n": fs.count(), "total": fs.sum("value")},
    {"mean": fs.mean("value")},
    {"least": fs.min("value"), "most": fs.max("value")},
    {"first": fs.first("value"), "last": fs.last("value"), "all": fs.collect("value")},
    {"high": fs.quantile("value", 0.9)},
    {"different": fs.distinct("value")},
    {"most": fs.max("value", text=True), "different": fs.distinct("value", text=True)},
]


def queries_of(streams):
    """Combine each stream with each kind of window and each group of aggregates."""
    combinations = product(streams, WINDOWS, AGGREGATES)
    return [stream.window(window, by="key", lateness=5).agg(**folds) for stream, window, folds in combinations]


def record(second, key="good", value=1):
    """Return a record that contains its time in several formats."""
    ms = START_MS + 1000 * second
    stamp = Timestamp(1000 * ms)
    return {"ms": ms, "iso": stamp.to_datetime().isoformat(), "flocktime": str(stamp), "key": key, "value": value}


def event(second, key="good", value=1):
    return json.dumps(record(second, key, value)).encode()


class _Formatter(logging.Handler):
    """Formats each log line and discards it. Unlike other handlers, it does not hide an error in the formatting."""

    def emit(self, record):
        record.getMessage()


logging.getLogger("flocktime").addHandler(_Formatter())
