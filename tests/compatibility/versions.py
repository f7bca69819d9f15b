"""Starts processes of the previous release and of the current version."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from typing import Any, Literal

import pytest

from tests.compatibility.releases import PREVIOUS
from tests.interpreters import environment
from tests.repository import ROOT
from tests.waiting import LIMIT_S

Version = Literal["previous", "current"]

PREVIOUS_VERSION = (PREVIOUS / "version.txt").read_text().strip()


def _previous_environment() -> dict[str, str]:
    """With these variables, an interpreter finds the tests, but not the current flocktime."""
    variables = environment(PYTHONPATH=str(ROOT))
    variables.pop("FLOCKTIME_PURE", None)
    return variables


@cache
def previous_python() -> str:
    """The interpreter that has the previous release. Without it, the test is skipped."""
    python = os.environ.get("PREVIOUS_PYTHON")
    if not python:
        pytest.skip("PREVIOUS_PYTHON does not name a Python with the previous release. Run ./check previous")
    command = [python, "-P", "-m", "flocktime", "--version"]
    found = subprocess.check_output(command, env=_previous_environment(), text=True, timeout=LIMIT_S)
    assert found.strip() == f"flocktime {PREVIOUS_VERSION} (compiled backend)", f"{python} has the wrong release"
    return python


@contextmanager
def started(version: Version, module: str, *arguments: object, **options: Any) -> Iterator[subprocess.Popen[str]]:
    """Run a module with that version of flocktime, and kill it at the end of the block. The options are those of ``Popen``."""
    python, variables = sys.executable, environment()
    if version == "previous":
        python, variables = previous_python(), _previous_environment()
    command = [python, "-P", "-m", module, *map(str, arguments)]
    with subprocess.Popen(command, env=variables, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def json_output(version: Version, module: str, *arguments: object) -> Any:
    """Run a module to its end, and parse its output. If it fails, raise ``CalledProcessError``."""
    with started(version, module, *arguments, stdout=subprocess.PIPE) as process:
        output, _ = process.communicate(timeout=LIMIT_S)
    if process.returncode != 0:
        raise subprocess.CalledProcessError(process.returncode, process.args, output)
    return json.loads(output)


class Remote:
    """Calls the methods of a ``Service`` in another process."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process

    def call(self, method: str, *arguments: object) -> Any:
        print(json.dumps([method, *arguments], default=str), file=self.process.stdin, flush=True)
        answer = self.process.stdout.readline()
        assert answer, f"the service has ended in {method}. Its traceback is in the captured output"
        return json.loads(answer)


@contextmanager
def service(version: Version) -> Iterator[Remote]:
    """A process of ``service.py``."""
    with started(version, "tests.compatibility.service", stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        yield Remote(process)
