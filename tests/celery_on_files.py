"""A Celery application that needs no server, because messages and results are files."""

from __future__ import annotations

from json import JSONDecodeError
from pathlib import Path
from typing import Any

from celery import Celery
from celery.signals import after_task_publish

#: A worker starts within seconds, and takes up to 50 times as long on a busy machine.
TIMEOUT_S = 180


def make_app(folder: Path) -> Celery:
    """An application whose processes share a folder."""
    outbox, messages, results, control = (folder / name for name in ("outbox", "messages", "results", "control"))
    for each in (outbox, messages, results, control):
        each.mkdir(exist_ok=True)

    @after_task_publish.connect(weak=False)
    def deliver(**_: object) -> None:
        """The transport creates a file before it writes the message, so a worker could read an empty one."""
        for path in sorted(outbox.iterdir()):
            path.rename(messages / path.name)

    app = Celery("tests")
    app.conf.update(
        broker_url="filesystem://",
        broker_transport_options={
            "data_folder_in": str(messages),
            "data_folder_out": str(outbox),
            "control_folder": str(control),
            "polling_interval": 0.01,
        },
        result_backend=f"file://{results}",
        worker_prefetch_multiplier=0,  # unlimited, because a worker at its prefetch limit sleeps for two seconds
    )
    return app


def wait(result: Any) -> Any:
    """The result of a task. Celery does not write result files atomically, so a reader may find an incomplete one."""
    while True:
        try:
            return result.get(timeout=TIMEOUT_S, interval=0.02)
        except JSONDecodeError:
            continue
