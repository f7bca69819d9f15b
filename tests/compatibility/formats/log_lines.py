"""Log files with stamped lines, and their order in ``flocktime merge``."""

from __future__ import annotations

import logging
from contextlib import closing
from pathlib import Path

import structlog

from flocktime.integrations.logging import stamp_logs, structlog_processor
from tests.compatibility.formats.common import Results, manual_clock
from tests.interpreters import run_python

#: The first format has no timestamp, so its lines get a prefix.
FORMATS = {
    "prefix.txt": "%(levelname)s %(message)s",
    "logfmt.txt": "level=%(levelname)s flocktime=%(flocktime)s step=%(message)s",
}


def write(folder: Path) -> None:
    clock = manual_clock()
    stamp_logs(clock, prefix=True)
    for message in ("reserved", "paid"):
        for name, line in FORMATS.items():
            with closing(logging.FileHandler(folder / name)) as handler:
                handler.setFormatter(logging.Formatter(line))
                logger = logging.Logger("orders")
                logger.addHandler(handler)
                logger.warning(message)
        with (folder / "structlog.txt").open("a") as file:
            processors = [structlog_processor(clock), structlog.processors.JSONRenderer(sort_keys=True)]
            structlog.wrap_logger(structlog.PrintLogger(file), processors).warning(message)
    stamp_logs(None)


def read(folder: Path) -> Results:
    names = sorted(file.name for file in folder.iterdir())
    for name in names:
        yield f"raw {name}", (folder / name).read_text()
    yield "merged", run_python("-P", "-m", "flocktime", "merge", *names, cwd=folder).stdout
