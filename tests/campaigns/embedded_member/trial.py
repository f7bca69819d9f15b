"""Kills and reloads servers that run the flock member of ``instrument()``, and checks the timestamps of their responses."""

from __future__ import annotations

import os
import signal
import socket
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

from flocktime import Clock, Flock, Timestamp
from flocktime.flock import new_key
from flocktime.flock._page_files import read_report
from flocktime.testing import SkewedSource
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError
from tests.campaigns.embedded_member.servers import COMMANDS, WORKERS, Server
from tests.campaigns.host_page.records import memory

SKEW_S = 300
PATIENCE_S = 120
PAUSE_S = 0.05


class Recovery(NamedTuple):
    """The two parts of a recovery, so that a server that starts slowly does not count against the flock."""

    restart_s: float  #: until the new server calls ``instrument()``; 0 if a process that has called it survives
    synchronisation_s: float  #: from then until a member reports that it is synchronised


class Trial:
    """Disturbs one server, and keeps what its client saw."""

    def __init__(self, server: Server, page: Path) -> None:
        self._server, self._page, self._clock = server, page, Clock.open(page)
        self._latest = Timestamp.MIN
        self.answers = self.back = self.fast = self.tracebacks = 0
        self.replacing_s = 0.0
        self.failures: list[str] = []

    def run(self, kills: int, reloads: int) -> None:
        self._recover(time.monotonic())
        self.kills = [self._kill() for _ in range(kills)]
        self.reloads = [self._reload() for _ in range(reloads)]
        self.tracebacks = self._server.log.read_text().count("Traceback")

    def _wait_for_workers(self) -> None:
        """If a worker is killed during uvicorn's health check, uvicorn replaces no worker until that check times out."""
        begun_s = time.monotonic()
        self._ask_until(lambda: len(self._server.workers()) >= WORKERS)
        self.replacing_s = max(self.replacing_s, time.monotonic() - begun_s)

    def _kill(self) -> Recovery:
        self._wait_for_workers()
        page = self._clock.page
        assert page is not None
        begun_s = time.monotonic()
        restarted_s = None
        if page.discipline_writer == self._server.process.pid:
            restarted_s = begun_s
            self._server.kill()
            self._server.start()
        elif page.discipline_writer in self._server.workers():
            os.kill(page.discipline_writer, signal.SIGKILL)
        else:
            raise HarnessError(f"the member {page.discipline_writer} is not a process of the server")
        time.sleep(PAUSE_S)  # a dying process could still accept a connection
        return self._recover(begun_s, restarted_s)

    def _reload(self) -> Recovery:
        self._wait_for_workers()
        old = self._server.workers()
        restarted_s = time.monotonic()
        self._server.process.send_signal(signal.SIGHUP)
        self._ask_until(lambda: not old & self._server.workers())
        return self._recover(time.monotonic(), restarted_s)

    def _recover(self, begun_s: float, restarted_s: float | None = None) -> Recovery:
        """Wait until the server answers, and a member reports afterwards that it is synchronised.

        ``restarted_s`` is when the whole server was killed or told to reload.
        """
        self._ask()
        answered_s = time.monotonic()

        def is_synchronised() -> bool:
            report = read_report(self._page)
            return report is not None and report.written_s > answered_s and report.status.state == "synchronised"

        self._ask_until(is_synchronised)
        synchronised_s = time.monotonic()
        starts_s = [at_s for at_s in self._server.starts_s() if restarted_s is not None and at_s > restarted_s]
        started_s = max(begun_s, min(starts_s, default=begun_s))
        return Recovery(started_s - begun_s, synchronised_s - started_s)

    def _ask_until(self, is_done: Callable[[], bool]) -> None:
        deadline_s = time.monotonic() + PATIENCE_S
        while not is_done():
            if time.monotonic() > deadline_s:
                raise HarnessError(
                    f"no recovery in {PATIENCE_S} s: {self.failures[-3:]}\n{self._server.log.read_text()[-3000:]}"
                )
            self._ask()
            time.sleep(PAUSE_S)

    def _ask(self) -> None:
        try:
            timestamp = self._server.ask()
        except Exception as error:
            self.failures.append(repr(error))
            return
        self.answers += 1
        if timestamp <= self._latest:
            self.back += 1
        if timestamp.physical_us / 1e6 > time.time() - SKEW_S + 1:
            self.fast += 1
        self._latest = max(timestamp, self._latest)


def _trial(name: str, kills: int, reloads: int) -> Trial:
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir="/dev/shm")))
        page, key = folder / "page", new_key()
        peers = [stack.enter_context(Flock("127.0.0.1:0", key=key, source=SkewedSource(-SKEW_S))) for _ in range(3)]
        addresses = [str(peer.address) for peer in peers]
        for peer in peers:
            peer.set_peers(addresses)
        with Flock("127.0.0.1:0") as placeholder:
            listen = str(placeholder.address)
        variables = {
            "FLOCKTIME_PEERS": ",".join(addresses),
            "FLOCKTIME_KEY": key,
            "FLOCKTIME_LISTEN": listen,
            "FLOCKTIME_PAGE": str(page),
        }
        server = Server(name, folder, stack.enter_context(socket.create_server(("127.0.0.1", 0))), variables)
        stack.callback(server.kill)
        trial = Trial(server, page)
        if shared := memory(page):
            stack.callback(shared.unlink, missing_ok=True)
        trial.run(kills, reloads)
        return trial


def measure(kills: int, reloads: int) -> Table:
    """Run all servers, each with so many kills and reloads."""
    table = Table("embedded_member", "kills and reloads of each server", {"kills": kills, "reloads": reloads})
    with ThreadPoolExecutor(len(COMMANDS)) as pool:
        trials = list(pool.map(lambda name: _trial(name, kills, reloads), COMMANDS))
    for name, trial in zip(COMMANDS, trials, strict=True):
        table.add(f"{name}: answers", trial.answers, least=1)
        table.add(f"{name}: failed requests", len(trial.failures), most=0)
        table.add(f"{name}: timestamps that went back", trial.back, most=0)
        table.add(f"{name}: timestamps from the fast OS clock", trial.fast, most=0)
        table.add(f"{name}: tracebacks", trial.tracebacks, most=0)
        for cause, recoveries in (("kill", trial.kills), ("reload", trial.reloads)):
            restart_s = max((each.restart_s for each in recoveries), default=0)
            synchronisation_s = max((each.synchronisation_s for each in recoveries), default=0)
            table.add(f"{name}: restart after a {cause}, at worst", restart_s, "s")
            table.add(f"{name}: synchronised after a {cause}, at worst", synchronisation_s, "s", most=20)
        table.add(f"{name}: further wait for a new worker, at worst", trial.replacing_s, "s")
        table.remarks += [f"{name}: {failure}" for failure in sorted(set(trial.failures))]
    return table
