"""A Celery application whose tasks issue timestamps.

The import opens the page: in the worker before it forks its pool, and in the process that sends tasks.
"""

from __future__ import annotations

import multiprocessing
import os
from itertools import count
from pathlib import Path

from flocktime import Clock
from tests.celery_on_files import TIMEOUT_S, make_app
from tests.clock.processes.page.work import followed

app = make_app(Path(os.environ["CELERY_FOLDER"]))
clock = Clock.open(os.environ["HOST_PAGE"])
#: Numbers the tasks of a process.
numbers = count()
#: The first task of a process waits for those of the two others, so that no process does all tasks.
started = multiprocessing.get_context("fork").Barrier(3)


@app.task
def issue(many: int) -> tuple[str, int, int, list[str]]:
    """Return what this process follows, its id, the number of its earlier tasks, and timestamps."""
    if (number := next(numbers)) == 0:
        started.wait(TIMEOUT_S)
    return followed(clock), os.getpid(), number, [clock.now().to_hex() for _ in range(many)]
