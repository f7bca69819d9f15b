"""The processes of a demonstration, found by a mark in the environment that all of them inherit."""

from __future__ import annotations

import os
import select
import subprocess
import time
import uuid
from pathlib import Path

from tests.interpreters import Python

MARK = "FLOCKTIME_TEST_MARK"
PATIENCE_S = 60.0


def new_mark() -> str:
    return uuid.uuid4().hex


def marked(mark: str) -> dict[int, str]:
    """The processes with the mark, except this one, with their command lines."""
    found = {}
    for entry in Path("/proc").iterdir():
        if not entry.name.isdigit() or int(entry.name) == os.getpid():
            continue
        try:
            environment = (entry / "environ").read_bytes()
            command = (entry / "cmdline").read_bytes()
        except OSError:
            continue  # it has just ended, or belongs to another user
        if f"{MARK}={mark}".encode() in environment.split(b"\0"):
            found[int(entry.name)] = command.replace(b"\0", b" ").decode(errors="replace").strip()
    return found


def shared_memory(mark: str) -> set[str]:
    """The files in memory that the processes with the mark share."""
    maps = "".join(Path(f"/proc/{pid}/maps").read_text() for pid in marked(mark))
    return {line.split()[-1] for line in maps.splitlines() if "/dev/shm/flocktime-" in line}


def wait_until_gone(mark: str) -> None:
    """Return when no process has the mark, and fail after a minute."""
    deadline = time.monotonic() + PATIENCE_S
    while left := marked(mark):
        for pid in left:
            try:
                process = os.pidfd_open(pid)
            except ProcessLookupError:
                continue
            try:
                ended, _, _ = select.select([process], [], [], max(0.0, deadline - time.monotonic()))
            finally:
                os.close(process)
            assert ended, f"still running: {left}"


def start_demo(mark: str, *arguments: str, temporary: Path) -> subprocess.Popen[str]:
    """The command as a process, with its own folder for temporary files."""
    return Python(
        "-m",
        "flocktime",
        "demo",
        *arguments,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        env={**os.environ, MARK: mark, "TMPDIR": str(temporary)},
        start_new_session=True,  # a signal sent to it reaches it alone
    )


def read_until(process: subprocess.Popen[str], text: str) -> None:
    """Read standard error until a line contains the text."""
    assert process.stderr is not None
    said = ""
    for line in process.stderr:
        said += line
        if text in line:
            return
    raise AssertionError(f"{text!r} was not printed; standard error was:\n{said}")
