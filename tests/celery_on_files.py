"""A Celery application that needs no server, because messages and results are files."""

from __future__ import annotations

from json import JSONDecodeError
from pathlib import Path
from typing import Any

from celery import Celery

#: A worker starts within seconds, and takes up to 50 times as long on a busy machine.
TIMEOUT_S = 180


def make_app(folder: Path) -> Celery:
    """An application whose processes share a folder."""
    messages, results, control = (folder / name for name in ("messages", "results", "control"))
    for each in (messages, results, control):
        each.mkdir(exist_ok=True)
    app = Celery("tests")
    app.conf.update(
        broker_url="filesystem://",
        broker_transport_options={
            "data_folder_in": str(messages),
            "data_folder_out": str(messages),
            "control_folder": str(control),
            "polling_interval": 0.01,
        },
        result_backend=f"file://{results}",
        worker_prefetch_multiplier=1,
    )
    return app


def wait(result: Any) -> Any:
    """The result of a task. Celery does not write result files atomically, so a reader may find an incomplete one."""
    while True:
        try:
            return result.get(timeout=TIMEOUT_S, interval=0.02)
        except JSONDecodeError:
            continue
