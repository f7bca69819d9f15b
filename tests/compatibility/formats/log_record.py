"""A pickled log record, as in a queue between processes."""

from __future__ import annotations

import logging
import pickle
from logging.handlers import BufferingHandler
from pathlib import Path

from flocktime.integrations.logging import TimestampHandler
from tests.compatibility.formats.common import Results, manual_clock


def write(folder: Path) -> None:
    kept = BufferingHandler(capacity=2)
    record = logging.LogRecord("orders", logging.WARNING, "orders.py", 7, "low on %s", ("paper",), None)
    TimestampHandler(manual_clock(), [kept]).handle(record)
    (folder / "record.pickle").write_bytes(pickle.dumps(kept.buffer[0], protocol=3))


def read(folder: Path) -> Results:
    pickled = (folder / "record.pickle").read_bytes()
    record = pickle.loads(pickled)
    yield "timestamp", record.flocktime
    yield "line", logging.Formatter("%(flocktime)s %(message)s").format(record)
