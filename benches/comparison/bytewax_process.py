"""Runs Bytewax in a process of its own, because it has no build for a Python after 3.12, which flocktime does not support."""

from __future__ import annotations

import pickle
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from benches.comparison import timing
from benches.comparison.pins import bytewax_python, check_bytewax
from tests.campaigns.common.processes import ROOT, HarnessError

__all__ = ["BytewaxProcess", "started"]


class BytewaxProcess:
    """One process serves all turns of a benchmark, so that Bytewax is as warm as the engines in the benchmark's process."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        self._process = process

    def timed(self, function: str, *arguments: object) -> tuple[Any, float]:
        """Like ``timing.timed``, for a function such as ``"package.module:name"``. The time excludes the transfer."""
        self._process.stdin.write(pickle.dumps((function, arguments)))
        self._process.stdin.flush()
        try:
            return pickle.load(self._process.stdout)
        except EOFError:
            raise HarnessError(f"the process of Bytewax has ended in {function}: see its output above") from None


@contextmanager
def started() -> Iterator[BytewaxProcess]:
    """Start the process with the interpreter in ``BYTEWAX_PYTHON``, or raise ``HarnessError``."""
    check_bytewax()
    command = [bytewax_python(), "-m", timing.__name__]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        yield BytewaxProcess(process)
