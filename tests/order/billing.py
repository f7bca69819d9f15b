"""Runs a documented consumer of orders and payments as a process, and reads what it has stored."""

from __future__ import annotations

import json
import sqlite3
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from random import Random
from typing import Any

from tests.interpreters import Python

#: The recipes create this table too, but a test reads it from the start.
TABLES = ("effects (text TEXT)", "parked (text TEXT, missing TEXT)")


#: The recipes keep the default ``max_items``, so their buffer holds this many messages of one log.
ROOM = 5_000


def key_of(number: int) -> int:
    """The key of an order and its payment. A third of the orders share 50 keys, and each other order has its own key."""
    return number % 50 if number % 3 == 0 else number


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

    def count(self, table: str = "effects") -> int:
        return self._database.execute(f"SELECT count(*) FROM {table}").fetchone()[0]

    def saved(self) -> dict[str, int]:
        """The stored positions of logs and lanes."""
        return dict(self._database.execute("SELECT log, position FROM applied"))

    @contextmanager
    def instance(self) -> Iterator[subprocess.Popen[bytes]]:
        """Run the consumer, and kill it afterwards. Its clock stands still until the test moves it."""
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
        with (
            (self._folder / "log").open("a") as log,
            Python("-P", "-m", "tests.order.billing_process", cwd=self._folder, stderr=log, **pipes) as process,
        ):
            try:
                yield process
            finally:
                process.kill()

    def ask(self, process: subprocess.Popen[bytes], expression: str) -> Any:
        """Evaluate an expression in the consumer, as ``billing_process.py`` describes."""
        process.stdin.write(f"{expression}\n".encode())
        answer = process.stdout.readline()
        assert answer, f"the consumer has ended:\n{self.log()}"
        return json.loads(answer)

    def wait_for_effects(self, process: subprocess.Popen[bytes], count: int) -> None:
        """Wait until at least this many effects are stored. Fail if a message is parked."""
        self.wait(process, lambda: self.count() >= count or self.count("parked"))
        assert self.texts("parked") == []

    def wait_for_counter(self, process: subprocess.Popen[bytes], name: str) -> None:
        """Wait until a counter of ``CausalBuffer.stats`` is positive."""
        self.wait(process, lambda: self.ask(process, f"buffer is not None and buffer.stats().{name}"))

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
                self.ask(old, "test_clock.run()")
                self.wait(old, lambda old=old: self.ask(old, "'database' in globals()"))  # It has the lock.
                with self.instance() as new:
                    self.wait_for_effects(old, count)
                    assert new.poll() is None, self.log()
            print(f"killed after {self.count()} of {2 * pairs} effects")

    def assert_once_and_in_order(self, pairs: int) -> None:
        texts = self.texts()
        places = {text: place for place, text in enumerate(texts)}
        assert len(places) == len(texts) == 2 * pairs, self.log()
        assert all(places[f"orders {number}"] < places[f"payments {number}"] for number in range(pairs))
