"""Sends requests to a service while its workers are killed and reconfigured, and checks that no log record is lost."""

from __future__ import annotations

import json
import os
import signal
import sys
import tempfile
import threading
import time
from collections import Counter
from contextlib import suppress
from dataclasses import dataclass, field
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError
from tests.campaigns.host_page.serving import SETTINGS, served
from tests.interpreters import run_python
from tests.waiting import until

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

__all__ = ["measure"]

APP = "tests.campaigns.service.app:app"
#: How long uvicorn waits for a sign of life, so that it ends no worker of a busy machine. If a worker is killed at that moment,
#: uvicorn starts no other one for as long.
PING_S = 30
SERVERS = {
    "gunicorn": ["gunicorn", SETTINGS, "--workers=2", "--graceful-timeout=60", "-kuvicorn.workers.UvicornWorker", APP],
    "uvicorn": [
        "uvicorn",
        "--workers=2",
        f"--timeout-worker-healthcheck={PING_S}",
        "--no-access-log",
        "--log-level=warning",
        APP,
    ],
}
CLIENTS = 4
#: Requests for each connection. The next connection may reach another worker.
KEPT = 50
#: Time limit for the answer to one request, with all repetitions.
TIMEOUT_S = 5.0 * PING_S


@dataclass
class Trial:
    """Clients that send numbered requests, and disturb the server at each tenth of them."""

    address: tuple[str, int]
    requests: int
    answered: list[tuple[int, int]] = field(default_factory=list)  # the worker and the number
    killed: set[int] = field(default_factory=set)
    failures: list[BaseException] = field(default_factory=list)

    def run(self) -> None:
        """Send all requests.

        Raises:
            HarnessError: a request was not answered in time.
        """
        numbers = iter(range(self.requests))
        threads = [threading.Thread(target=self._client, args=(numbers,)) for _ in range(CLIENTS)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        if self.failures:
            raise HarnessError(f"a client failed: {self.failures[0]!r}") from self.failures[0]

    def _client(self, numbers: Iterator[int]) -> None:
        disturbances: list[Callable[[], None]] = [self._kill, self._configure, self._reload]
        tenth = max(1, self.requests // 10)
        connection = HTTPConnection(*self.address, timeout=TIMEOUT_S)
        try:
            for count, number in enumerate(numbers):
                if number % tenth == tenth // 2:
                    disturbances[number // tenth % len(disturbances)]()
                if count % KEPT == 0:
                    connection.close()
                self.answered.append((self._ask(connection, f"/orders/{number}")[0], number))
        except BaseException as failure:
            self.failures.append(failure)
        finally:
            connection.close()

    def _ask(self, connection: HTTPConnection, path: str) -> list[int]:
        """The process ids of the worker and of the server. Asks again if the worker has ended."""
        deadline = time.monotonic() + TIMEOUT_S
        while True:
            try:
                connection.request("GET", path)
                response = connection.getresponse()
                body = response.read()
                if response.status != 200:
                    raise HarnessError(f"{path}: {response.status} {body.decode(errors='replace')}")
                return list(json.loads(body))
            except (OSError, HTTPException):
                connection.close()
                if time.monotonic() > deadline:
                    raise

    def _any_worker(self, path: str = "/orders/0") -> list[int]:
        connection = HTTPConnection(*self.address, timeout=TIMEOUT_S)
        try:
            return self._ask(connection, path)
        finally:
            connection.close()

    def _kill(self) -> None:
        worker, _ = self._any_worker()
        self.killed.add(worker)
        with suppress(ProcessLookupError):
            os.kill(worker, signal.SIGKILL)

    def _configure(self) -> None:
        self._any_worker("/configure")

    def _reload(self) -> None:
        os.kill(self._any_worker()[1], signal.SIGHUP)


def measure(*, requests: int, filter: str) -> Table:
    """Run the trial under each server.

    Args:
        requests: for each server.
        filter: what happens to a system call that ``SystemCallFilter=@system-service`` forbids: ``kill``, ``EPERM``, or
            ``none`` if there is no filter.

    Raises:
        HarnessError: a request was not answered.
    """
    settings = {"requests": requests, "clients": CLIENTS, "filter": filter}
    table = Table("service", "log records of a service with several workers", settings)
    prefix = (
        [] if filter == "none" else [sys.executable, "-P", str(Path(__file__).with_name("system_calls.py")), filter]
    )
    if run_python("-c", "", prefix=prefix, check=False).returncode:
        raise HarnessError(f"cannot filter system calls with --filter={filter}")
    for name, server in SERVERS.items():
        with tempfile.TemporaryDirectory() as directory, tempfile.TemporaryFile("w+") as errors:
            folder = Path(directory)
            with served(server, folder / "host.page", errors, prefix) as address:
                trial = Trial(address, requests)
                try:
                    trial.run()
                except HarnessError as failure:
                    errors.seek(0)
                    raise HarnessError(f"{name}: {failure}\n{errors.read()[-2000:]}") from failure
                _wait_for_replacements(trial, folder)
            errors.seek(0)
            _judge(table, name, trial, folder, errors.read())
    return table


def _wait_for_replacements(trial: Trial, folder: Path) -> None:
    """On a busy machine, the last request can be answered before the server has replaced the last killed worker."""
    until(lambda: len(list(folder.glob("*/plain.log"))) >= len(trial.killed) + 2)


def _judge(table: Table, name: str, trial: Trial, folder: Path, errors: str) -> None:
    # A server may end a worker while it starts. This log is the last file that it opens before it can log.
    workers = {int(log.parent.name): log.parent for log in folder.glob("*/plain.log")}
    logged, lost, unwritten, disordered, aborted = set[tuple[int, int]](), 0, 0, 0, 0
    exported = list[str]()
    for pid, files in workers.items():
        plain = (files / "plain.log").read_text().splitlines()
        pairs = [line.partition(" ") for line in (files / "buffered.log").read_text().splitlines()]
        buffered = [text for _, _, text in pairs]
        logged |= {(pid, int(line.split()[1])) for line in plain if line.startswith("order")}
        missing = (Counter(plain) - Counter(buffered)).total()
        if pid in trial.killed:
            unwritten += missing
            lost += buffered != plain[: len(buffered)]  # only the newest may be missing
        else:
            lost += missing
            aborted += plain[-1:] not in ([], ["started"], ["ends"])  # uvicorn may end a worker while it starts
        disordered += [at for at, _, _ in pairs] != sorted({at for at, _, _ in pairs})
        exported += [line for line in (files / "exported.json").read_text().splitlines() if line.endswith("}")]
    table.add(f"{name}: worker processes", len(workers), least=len(trial.killed) + 2)
    table.add(f"{name}: … killed", len(trial.killed), least=1)
    table.add(f"{name}: … ended by something else", aborted, most=0)
    table.add(f"{name}: requests answered", len(trial.answered), least=trial.requests)
    table.add(f"{name}: … without a log record", len(set(trial.answered) - logged), most=0)
    table.add(
        f"{name}: log records", sum(len((each / "plain.log").read_text().splitlines()) for each in workers.values())
    )
    table.add(f"{name}: … lost by processes that were not killed", lost, most=0)
    table.add(f"{name}: … in the buffers of killed processes", unwritten)
    table.add(f"{name}: logs with timestamps out of order", disordered, most=0)
    table.add(f"{name}: records exported by OpenTelemetry", len(exported), least=1)
    table.add(f"{name}: … without a timestamp", sum('"flocktime": "' not in line for line in exported), most=0)
    table.add(f"{name}: exceptions", errors.count("Traceback"), most=0)
    if "Traceback" in errors:
        table.remarks.append(errors[errors.index("Traceback") :][:2000])
