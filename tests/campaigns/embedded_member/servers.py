"""Starts, asks and stops the servers."""

from __future__ import annotations

import os
import re
import signal
import socket
import subprocess
import sys
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from pathlib import Path

from flocktime import Timestamp
from tests.campaigns.common.processes import ROOT
from tests.campaigns.host_page.serving import SETTINGS, TIMEOUT_S
from tests.celery_on_files import make_app, wait

WORKERS = 3
_APP = "tests.campaigns.embedded_member.app"
_GUNICORN = f"gunicorn {SETTINGS} --workers={WORKERS} --threads=1 --bind=fd://{{fd}} {_APP}:wsgi()"
COMMANDS = {
    "gunicorn": f"{_GUNICORN} --worker-class=sync",
    "gunicorn --preload": f"{_GUNICORN} --worker-class=sync --preload",
    "gunicorn with gevent": f"{_GUNICORN} --worker-class=gevent",
    "uvicorn --workers": f"uvicorn --workers={WORKERS} --fd={{fd}} --no-access-log --timeout-worker-healthcheck=60 "
    f"--factory {_APP}:asgi",
    "Celery prefork": f"celery --app={_APP}:celery worker --concurrency={WORKERS} "
    "--without-mingle --without-gossip --without-heartbeat",
}


class Server:
    """A server in a process group of its own. Its socket outlasts restarts, as with systemd's socket activation."""

    def __init__(self, name: str, folder: Path, listener: socket.socket, variables: dict[str, str]) -> None:
        self.log = folder / "log"
        self._listener = listener
        program, *arguments = COMMANDS[name].format(fd=listener.fileno()).split()
        self._command = [str(Path(sys.executable).with_name(program)), *arguments]  # python -m celery cannot reload
        path = os.pathsep.join(filter(None, [str(ROOT), os.environ.get("PYTHONPATH")]))
        self._variables = {**os.environ, **variables, "PYTHONPATH": path, "PYTHONSAFEPATH": "1"}
        self._celery = None
        if name.startswith("Celery"):
            self._celery = make_app(folder)
            self._variables["TASK_FOLDER"] = str(folder)
        self.start()

    def start(self) -> None:
        with self.log.open("a") as log:
            self.process = subprocess.Popen(
                self._command,
                env=self._variables,
                pass_fds=[self._listener.fileno()],
                stdout=log,
                stderr=log,
                process_group=0,
            )

    def kill(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def starts_s(self) -> list[float]:
        """The monotonic times at which processes of this server have called ``instrument()``."""
        return [float(text) for text in re.findall(r"instrument\(\) at ([\d.]+) s", self.log.read_text())]

    def workers(self) -> set[int]:
        """The ids of the master's living children, without the helper of ``multiprocessing``."""
        found = set()
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                parent = int((process / "stat").read_text().rpartition(")")[2].split()[1])
                if parent != self.process.pid:
                    continue
                command = (process / "cmdline").read_bytes()  # empty for a zombie
                if command and b"resource_tracker" not in command:
                    found.add(int(process.name))
        return found

    def ask(self) -> Timestamp:
        """Return the timestamp of a request or task. The request's own timestamp is old, so it cannot hide a step back."""
        if self._celery is not None:
            return Timestamp.from_hex(wait(self._celery.send_task("now")))
        with closing(HTTPConnection(*self._listener.getsockname(), timeout=TIMEOUT_S)) as connection:
            connection.request("GET", "/", headers={"flocktime": Timestamp(1, 0, node=1).to_hex()})
            response = connection.getresponse()
            if response.status != 200 or not response.getheader("flocktime"):
                raise HTTPException(f"status {response.status}, with the headers {response.getheaders()}")
            return Timestamp.from_hex(response.read().decode())
