"""The program under test: a process that follows a topic into a table."""

from __future__ import annotations

import logging
import multiprocessing
import os
from pathlib import Path
from typing import Any

import flocktime.stream as fs
from flocktime.stream._table import progress
from flocktime.stream.kafka import results
from tests.kafka.sweep.scenarios import Scenario

#: The file in a trial's folder to which all its collectors write.
LOG = "collector.log"
TABLE = "counts"


def _collect(scenario: Scenario, config: dict[str, Any], topic: str, folder: Path, database: str) -> None:
    with (folder / LOG).open("a") as log:
        os.dup2(log.fileno(), 2)  # librdkafka also writes to this descriptor.
    logging.basicConfig(level=logging.INFO, format="%(created).3f %(process)d %(levelname)s %(message)s")
    progress.HEARTBEAT_S = 1
    fs.Table(database, TABLE).follow(results(scenario.query(), config, topic))


class Collector:
    """Starts the process at once."""

    def __init__(self, scenario: Scenario, config: dict[str, Any], topic: str, folder: Path, database: str) -> None:
        self._arguments = (scenario, config, topic, folder, database)
        self.start()

    def start(self) -> None:
        # A new interpreter would need more CPU time than the rest of the trial.
        context = multiprocessing.get_context("forkserver")
        context.set_forkserver_preload(["flocktime.stream.kafka", "psycopg", "sqlite3"])
        self.process = context.Process(target=_collect, args=self._arguments, daemon=True)
        self.process.start()
