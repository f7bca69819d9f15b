"""Starts, observes and ends the services and the collectors of a run."""

from __future__ import annotations

import json
import signal
import socket
import sqlite3
from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path
from typing import Any
from urllib.parse import urlencode

from tests.campaigns.common.processes import TIMEOUT_S, ChildProcess, HarnessError
from tests.campaigns.pipeline.judging import Window
from tests.redis_streams.server import Server
from tests.waiting import until


def wait_for(what: str, condition: Callable[[], object]) -> None:
    until(condition, lambda: f"waited for {what}", pause_s=0.1)


def terminate(child: ChildProcess) -> None:
    child.send_signal(signal.SIGTERM)
    wait_for(f"{child.name} to shut down", lambda: child.process.poll() is not None)
    if child.process.returncode not in (0, -signal.SIGTERM):
        raise HarnessError(f"{child.name} ended with exit code {child.process.returncode}\n{child.errors()}")


class Gunicorn:
    """One service, on a Unix socket in ``folder``."""

    def __init__(self, name: str, offset_s: float, worker: str, redis_port: int, folder: Path) -> None:
        self.address, self.log = folder / f"{name}.socket", folder / f"{name}.log"
        arguments = [
            f"--config=python:{__package__}.gunicorn_settings",
            f"--bind=unix:{self.address}",
            f"--worker-class={worker}",
            f"--error-logfile={self.log}",
            f"{__package__}.service:Service({name!r}, {offset_s}, {redis_port}, {str(folder / 'sent')!r})",
        ]
        self.master = ChildProcess(name, "gunicorn", arguments)

    def is_ready(self) -> bool:
        if self.master.process.poll() is not None:
            raise HarnessError(f"{self.master.name} did not start\n{self.master.errors()}")
        return self.address.exists()

    def request(self, **values: object) -> str:
        """Return the timestamp of the request's last event, or an empty string if the worker has ended first."""
        reply = ""
        with socket.socket(socket.AF_UNIX) as connection, suppress(ConnectionError):
            connection.settimeout(TIMEOUT_S)
            connection.connect(str(self.address))
            connection.sendall(f"GET /?{urlencode(values)} HTTP/1.0\r\n\r\n".encode())
            with connection.makefile() as file:
                reply = file.read()
        if reply and not reply.startswith("HTTP/1.0 200"):
            raise HarnessError(f"a request to {self.master.name} has failed\n{self.log.read_text()}")
        return reply.partition("\n\n")[2]

    def stop(self) -> None:
        terminate(self.master)
        if "WORKER TIMEOUT" in (log := self.log.read_text()):
            raise HarnessError(f"a worker of {self.master.name} hung\n{log}")

    def close(self) -> None:
        self.master.send_signal(signal.SIGQUIT)  # SIGKILL would leave the workers behind.
        self.master.close()


class Collectors:
    """Two collectors of one query, of which one uses asyncio. ``sink`` is "follow" or "loop"."""

    def __init__(self, name: str, sink: str, server: Server, redis_port: int) -> None:
        self.name, self.sink, self.journal = name, sink, server.folder / name
        self.rows_undone = 0
        self.database = server.folder / f"{name}.db"
        self._client, self._port = server.client, redis_port
        self.children = {mode: self._start(mode) for mode in ("sync", "asyncio")}

    def _start(self, mode: str) -> ChildProcess:
        arguments = [self.name, self.sink, mode, str(self._port), str(self.journal), str(self.database)]
        return ChildProcess(f"the {mode} collector of {self.name!r}", f"{__package__}.collector", arguments)

    def check(self) -> None:
        """No fault of another process may end a collector."""
        for child in self.children.values():
            if (code := child.process.poll()) is not None:
                raise HarnessError(f"{child.name} ended with exit code {code}\n{child.errors()}")

    def is_ready(self) -> bool:
        """Whether both collectors have made their first call, which is the only call that raises in an outage."""
        self.check()
        callers = {each["name"] for each in self._client.client_list() if each["cmd"] == "eval"}
        return all(str(child.pid) in callers for child in self.children.values())

    def working(self) -> str:
        """Wait until a living collector holds the lease, and return its mode."""
        modes = []

        def is_held() -> bool:
            self.check()
            owner = self._client.hget(f"flocktime:checkpoint:{{events}}:{self.name}", "owner") or b""
            modes.extend(mode for mode, child in self.children.items() if owner.endswith(b"-%d" % child.pid))
            return bool(modes)

        wait_for(f"a collector of {self.name!r} to take over", is_held)
        return modes[0]

    def replace(self, end: Callable[[ChildProcess], None]) -> None:
        """End the working collector, and start another."""
        mode = self.working()
        end(self.children[mode])
        self.children[mode].close()
        self.children[mode] = self._start(mode)
        wait_for("the new collector", self.is_ready)

    def stall(self) -> None:
        """Pause the working collector until the standby has taken over."""
        mode = self.working()
        self.children[mode].send_signal(signal.SIGSTOP)
        wait_for("the standby to take over", lambda: self.working() != mode)
        self.children[mode].send_signal(signal.SIGCONT)

    def go_back(self, meanwhile: Callable[[], None]) -> None:
        """Take a backup, cause another fault, and restore the backup while the collectors run."""
        wait_for("the first rows", self.rows)
        # The group delays trimming, as a retention that exceeds the age of the backup would.
        self._client.xgroup_create("events", "backup", id="0")
        with closing(self._connect()) as database, closing(sqlite3.connect(":memory:")) as backup:
            database.backup(backup)
            kept = self.rows().keys()
            meanwhile()
            wait_for("rows that the backup lacks", lambda: self.rows().keys() - kept)
            self.rows_undone += len(self.rows().keys() - kept)
            backup.backup(database)
        added = self._client.xinfo_stream("events")["entries-added"]
        query = f"SELECT 1 FROM flocktime_checkpoints WHERE json_extract(position, '$.source.position') >= {added}"
        wait_for("a checkpoint in the restored database", lambda: self._select(query))
        self._client.xgroup_destroy("events", "backup")

    def rows(self) -> dict[Window, list[str]]:
        """The events in each row of the table."""
        if not self._select("SELECT 1 FROM sqlite_master WHERE name = 'panes'"):
            return {}
        stored = self._select("SELECT key, window_start, window_end, value FROM panes")
        rows = {(key, start, end): json.loads(value)["ids"] for key, start, end, value in stored}
        if len(rows) < len(stored):
            raise HarnessError(f"the table of {self.name!r} contains several rows for one window")
        return rows

    def _connect(self) -> sqlite3.Connection:
        return sqlite3.connect(self.database, timeout=TIMEOUT_S)

    def _select(self, query: str) -> list[Any]:
        self.check()
        with closing(self._connect()) as database:
            return database.execute(query).fetchall()

    def close(self) -> None:
        for child in self.children.values():
            child.kill()
