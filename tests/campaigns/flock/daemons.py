"""Programs that run in the background during a row, such as ``chronyd`` and ``wirefilter``."""

from __future__ import annotations

import shutil
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Self

from tests.campaigns.common.processes import HarnessError

__all__ = ["Daemons", "require"]

START_TIMEOUT_S = 10.0


def require(*programs: str) -> None:
    """Raise ``HarnessError`` unless all of these programs are installed."""
    missing = [program for program in programs if shutil.which(program) is None]
    if missing:
        raise HarnessError(f"this row needs programs that are not installed: {', '.join(missing)}")


class Daemons:
    """Background processes and a private directory for their files. Both end with this context manager."""

    def __init__(self) -> None:
        self.directory = Path(tempfile.mkdtemp(prefix="flock-"))
        self._log = self.directory / "output.log"
        self._processes: list[subprocess.Popen[bytes]] = []

    def start(self, *command: str, creates: Path | None = None) -> None:
        """Start a program that stays in the foreground, and wait until the file ``creates`` exists."""
        # The input stays open, because the VDE programs exit when it ends. The kernel kills the program if this process dies.
        guarded = ["setpriv", "--pdeathsig", "KILL", *command]
        with self._log.open("ab") as log:
            self._processes.append(subprocess.Popen(guarded, stdin=subprocess.PIPE, stdout=log, stderr=log))
        deadline = time.monotonic() + START_TIMEOUT_S
        while creates is not None and not creates.exists():
            self.check()
            if time.monotonic() > deadline:
                raise HarnessError(f"{' '.join(command)} did not create {creates} within {START_TIMEOUT_S:g} s")
            time.sleep(0.02)

    def check(self) -> None:
        """Raise ``HarnessError`` if a program has exited."""
        for process in self._processes:
            if process.poll() is not None:
                output = self._log.read_text(errors="replace")[-2000:]
                raise HarnessError(f"{process.args!r} exited with code {process.returncode}\n{output}")

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for process in reversed(self._processes):
            process.kill()
            process.communicate()
        shutil.rmtree(self.directory)
