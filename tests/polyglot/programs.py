"""Finds Go and Node, and runs their commands and services."""

from __future__ import annotations

import json
import os
import queue
import shutil
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.interpreters import environment
from tests.repository import ROOT

EXAMPLES = ROOT / "examples" / "polyglot"
#: The longest command is a build with an empty cache, which takes under a minute on an idle machine.
PATIENCE_S = 900.0
#: With an empty cache, Go compiles its standard library first. That takes much less CPU without optimisation and debug data.
QUICK_GO = {
    "GOFLAGS": "-buildvcs=false '-gcflags=all=-N -l -dwarf=false' -ldflags=-w",
    "CGO_ENABLED": "0",
    "GOGC": "400",
}


def program(name: str) -> str:
    """The path of a program. Skips the test if the program is missing."""
    # Go's installer uses this folder, and leaves it to the user to extend PATH.
    found = shutil.which(name) or shutil.which(name, path="/usr/local/go/bin")
    if found is None:
        pytest.skip(f"{name} is not installed")
    return found


def run(name: str, *arguments: str | Path, folder: Path) -> str:
    """The output of a command, which must succeed."""
    command = [program(name), *arguments]
    variables = os.environ | QUICK_GO
    finished = subprocess.run(
        command, cwd=folder, env=variables, capture_output=True, text=True, timeout=PATIENCE_S, check=False
    )
    assert finished.returncode == 0, finished.stdout + finished.stderr
    return finished.stdout


class Service:
    """A running service that prints lines of JSON. The first line contains its URL."""

    def __init__(self, lines: queue.SimpleQueue[str]) -> None:
        self._lines = lines
        self.url = self.next_line()["url"]

    def next_line(self) -> dict[str, str]:
        """Wait for the next line that the service prints."""
        line = self._lines.get(timeout=PATIENCE_S)
        assert line, "the service has ended; see its captured stderr"
        fields: dict[str, str] = json.loads(line)
        return fields


@contextmanager
def started(*command: str, **variables: str) -> Iterator[Service]:
    """Run a service. It gets these variables, and none of the developer's own settings for OpenTelemetry."""
    inherited = {name: value for name, value in environment().items() if not name.startswith("OTEL_")}
    lines: queue.SimpleQueue[str] = queue.SimpleQueue()
    with subprocess.Popen(command, env=inherited | variables, stdout=subprocess.PIPE, text=True) as process:

        def read() -> None:
            for line in process.stdout or ():
                lines.put(line)
            lines.put("")

        reader = threading.Thread(target=read, daemon=True)
        reader.start()
        try:
            yield Service(lines)
        finally:
            process.kill()
            reader.join(PATIENCE_S)
