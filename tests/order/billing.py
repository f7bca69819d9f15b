"""Runs a documented consumer of orders and payments as a process, and reads what it has stored."""

from __future__ import annotations

import sqlite3
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random

from tests.interpreters import Python

#: The recipes create this table too, but a test reads it from the start.
TABLES = ("effects (text TEXT)", "parked (text TEXT, missing TEXT)")


class Billing:
    """The program and the database of a recipe, in a folder."""

    def __init__(self, folder: Path, program: str) -> None:
        self._folder = folder
        (folder / "billing.py").write_text(program)
        self._database = sqlite3.connect(folder / "billing.db", timeout=600)
        self._database.execute("PRAGMA journal_mode = WAL")  # otherwise a busy writer starves this reader
        for table in TABLES:
            self._database.execute(f"CREATE TABLE {table}")

    def texts(self, table: str = "effects") -> list[str]:
        return [text for (text,) in self._database.execute(f"SELECT text FROM {table} ORDER BY rowid")]

    @contextmanager
    def instance(self) -> Iterator[subprocess.Popen[bytes]]:
        """Run the consumer, and kill it afterwards."""
        with (
            (self._folder / "log").open("a") as log,
            Python("-P", "billing.py", cwd=self._folder, stderr=log) as process,
        ):
            try:
                yield process
            finally:
                process.kill()

    def log(self) -> str:
        return (self._folder / "log").read_text()

    def wait(self, process: subprocess.Popen[bytes], condition: Callable[[], object]) -> None:
        """Wait for a condition while the consumer runs, for about ten minutes."""
        for _ in range(12_000):
            if condition():
                return
            with suppress(subprocess.TimeoutExpired):
                raise AssertionError(f"the consumer has ended with {process.wait(0.05)}:\n{self.log()}")
        raise AssertionError(f"the consumer has stored only {len(self.texts())} effects:\n{self.log()}")

    def run_with_deployments(self, pairs: int, deployments: int, rng: Random) -> None:
        """Handle all messages. At random moments, a second instance starts beside the first, and both are killed."""
        for count in [*sorted(rng.sample(range(1, 2 * pairs), deployments)), 2 * pairs]:
            with self.instance() as old:
                self.wait(old, lambda count=count: len(self.texts()) >= count // 2)
                with self.instance() as new:
                    self.wait(new, lambda count=count: len(self.texts()) + len(self.texts("parked")) >= count)

    def assert_once_and_in_order(self, pairs: int) -> None:
        texts = self.texts()
        places = {text: place for place, text in enumerate(texts)}
        assert len(places) == len(texts) == 2 * pairs, self.log()
        assert all(places[f"orders {number}"] < places[f"payments {number}"] for number in range(pairs))
