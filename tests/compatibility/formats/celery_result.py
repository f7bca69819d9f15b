"""The result of a Celery task, as a key-value backend such as Redis stores it."""

from __future__ import annotations

import json
from pathlib import Path

from celery import Celery

from flocktime.integrations.celery import connect
from tests.compatibility.formats.common import Results, later_clock, manual_clock


def write(folder: Path) -> None:
    connect(later_clock())
    backend = Celery(broker="memory://", backend="cache+memory://").backend
    backend.store_result("written", {"reserved": 3}, "SUCCESS")
    (folder / "result.json").write_text(backend.get(backend.get_key_for_task("written")) + "\n")


def read(folder: Path) -> Results:
    stored = (folder / "result.json").read_text()
    yield "raw", {key: json.loads(stored).get(key) for key in ("result", "flocktime")}
    clock = manual_clock()
    connect(clock)
    backend = Celery(broker="memory://", backend="cache+memory://").backend
    backend.set(backend.get_key_for_task("stored"), stored)
    yield "result", backend.get_result("stored")
    yield "the caller's next timestamp", clock.now()
