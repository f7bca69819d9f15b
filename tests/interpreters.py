"""Starts child interpreters, always with a time limit."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.repository import ROOT
from tests.waiting import LIMIT_S


def environment(**changes: str) -> dict[str, str]:
    """The environment for another interpreter that finds the same modules."""
    path = os.pathsep.join(entry or str(Path.cwd()) for entry in [*sys.path, str(ROOT)])
    return {**os.environ, "PYTHONPATH": path, **changes}


class Python(subprocess.Popen):
    """A child interpreter that runs beside the test. It is killed if a wait for it reaches the limit, or its block fails."""

    def __init__(self, *arguments, prefix=(), **options):
        """``prefix`` is a command that starts the interpreter, such as ``unshare``."""
        super().__init__([*prefix, sys.executable, *arguments], **{"env": environment(), **options})

    def wait(self, timeout=None):
        if timeout is not None:
            return super().wait(timeout)
        try:
            return super().wait(LIMIT_S)
        finally:
            self.kill()  # This has no effect if the child has ended.

    def communicate(self, input=None, timeout=LIMIT_S):  # as in Popen
        return super().communicate(input, timeout)

    def __exit__(self, kind, *details):
        if kind is not None:
            self.kill()
        return super().__exit__(kind, *details)


def run_python(*arguments, check=True, input=None, **options):  # as in subprocess.run
    """Run a child interpreter, and capture its output as text. With ``check``, an exit code fails the test with that output."""
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    if input is not None:
        pipes["stdin"] = subprocess.PIPE
    with Python(*arguments, **{"text": True, **pipes, **options}) as child:
        stdout, stderr = child.communicate(input)
    assert not check or child.returncode == 0, f"exit code {child.returncode}\n{stdout}\n{stderr}"
    return subprocess.CompletedProcess(child.args, child.returncode, stdout, stderr)


@contextmanager
def hangups(*, ignored: bool) -> Iterator[None]:
    """Whether processes that are started meanwhile ignore SIGHUP. Otherwise this depends on whether ``nohup`` runs the tests."""
    # The tests themselves survive it in both cases: no process inherits a handler that is a function.
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN if ignored else lambda *_: None)
    try:
        yield
    finally:
        signal.signal(signal.SIGHUP, before)
