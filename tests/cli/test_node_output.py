"""The output of a node, and what happens when it cannot be written: the node stays in the flock."""

from __future__ import annotations

import errno
import io
import json
import os
import queue
import signal
import subprocess
import sys
import threading
from argparse import Namespace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from flocktime.cli.node import command
from flocktime.cli.node.output import JsonOutput, LogStream, TableOutput, TextOutput
from flocktime.flock import Flock
from tests.backends import needs_compiled_backend
from tests.cli.node_processes import PATIENCE_S
from tests.interpreters import Python


class Disk(io.RawIOBase):
    """A disk with room for so many more bytes."""

    def __init__(self, room: int = 0) -> None:
        self.room = room
        self.content = b""

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        if not self.room:
            raise OSError(errno.ENOSPC, "full")
        written = bytes(data[: self.room])
        self.room -= len(written)
        self.content += written
        return len(written)

    @property
    def lines(self) -> list[str]:
        return self.content.decode().splitlines()


def stream_on(disk: io.RawIOBase) -> io.TextIOWrapper:
    """Standard output, as Python creates it."""
    return io.TextIOWrapper(io.BufferedWriter(disk), encoding="utf-8")


def test_lost_lines_are_counted() -> None:
    """While the disk is full, lines are lost. The next one that fits is preceded by their number."""
    disk = Disk(8)
    log = LogStream(stream_on(disk), lambda text: f"<{text}>")
    log.write("first")
    log.write("second")  # only two bytes fit
    log.write("third")
    disk.room = 1 << 20
    log.write("fourth")
    log.write("fifth")
    assert disk.lines == ["first", "se", "<lines lost before this one: 2 (full)>", "fourth", "fifth"]


def test_the_number_of_lost_lines_may_be_lost_too() -> None:
    """If only the number fits, the line after it is lost as well, and no line is counted twice."""
    disk = Disk()
    log = LogStream(stream_on(disk), lambda text: text)
    log.write("first")
    log.write("second")
    disk.room = len("lines lost before this one: 2 (full)\n")
    log.write("third")
    disk.room = 1 << 20
    log.write("fourth")
    assert disk.lines == ["lines lost before this one: 2 (full)", "lines lost before this one: 1 (full)", "fourth"]


def test_lines_have_the_encoding_of_their_stream() -> None:
    """Characters that it lacks are treated as the stream would."""
    disk = Disk(1 << 20)
    stream = io.TextIOWrapper(io.BufferedWriter(disk), encoding="ascii", errors="backslashreplace")
    LogStream(stream, str).write("büro ±")
    assert disk.lines == [r"b\xfcro \xb1"]


def test_a_closed_pipe_is_an_error() -> None:
    """Unlike a full disk it stays closed, so the node must end."""

    class Closed(Disk):
        def write(self, data: Any) -> int:
            raise BrokenPipeError(errno.EPIPE, "closed")

    with pytest.raises(BrokenPipeError):
        LogStream(stream_on(Closed()), str).write("line")


def test_a_full_pipe_does_not_block() -> None:
    """Lines are lost while a non-blocking pipe is full."""

    class Pipe(Disk):
        def write(self, data: Any) -> Any:
            return None if not self.room else super().write(data)

    pipe = Pipe()
    log = LogStream(stream_on(pipe), str)
    log.write("first")
    pipe.room = 1 << 20
    log.write("second")
    assert pipe.lines == [f"lines lost before this one: 1 ({os.strerror(errno.EAGAIN)})", "second"]


@pytest.mark.parametrize("kind", [TextOutput, JsonOutput])
def test_the_form_of_lost_lines(kind: type[TextOutput | JsonOutput], monkeypatch: pytest.MonkeyPatch) -> None:
    """Their number has the form of the other lines."""
    disk = Disk()
    monkeypatch.setattr(sys, "stdout", stream_on(disk))
    output = kind()
    output.stopped("one")
    disk.room = 1 << 20
    output.stopped("two")
    first, second = disk.lines
    if kind is JsonOutput:
        assert json.loads(first)["event"] == "note"
        assert json.loads(first)["message"] == "lines lost before this one: 1 (full)"
        assert json.loads(second)["message"] == "two"
    else:
        assert first.endswith("Z lines lost before this one: 1 (full)")
        assert second.endswith("Z two")


@needs_compiled_backend
@pytest.mark.processes
@pytest.mark.skipif(not Path("/dev/full").exists(), reason="this system has no device that is always full")
@pytest.mark.parametrize("form", [[], ["--json"]], ids=["text", "json"])
def test_a_full_disk_does_not_end_a_node(form: list[str]) -> None:
    """It runs on without its log, and a signal ends it with 0."""
    program = (
        "import sys, threading\n"
        "from flocktime.cli.main import main\n"
        "from flocktime.cli.node.loop import Node\n"
        "check = Node._check\n"
        "Node._check = lambda node: (print('checked', file=sys.stderr, flush=True), check(node))[1]\n"
        "sys.exit(main(sys.argv[1:]))\n"
    )
    command = ["-P", "-c", program, "node", "--listen", "127.0.0.1:0", *form]
    with (
        Path("/dev/full").open("wb") as full,
        Python(*command, stdout=full, stderr=subprocess.PIPE, text=True) as process,
    ):
        assert process.stderr is not None
        while "checked" not in process.stderr.readline():
            assert process.poll() is None
        process.send_signal(signal.SIGTERM)
        assert process.wait(PATIENCE_S) == 0
        assert "rror" not in process.stderr.read()


def test_a_wait_for_the_page_is_explained(monkeypatch: pytest.MonkeyPatch) -> None:
    """A message says why the start takes long, if it takes more than a moment and there is a page."""
    messages: queue.SimpleQueue[str] = queue.SimpleQueue()
    monkeypatch.setattr(sys, "stderr", SimpleNamespace(write=messages.put))
    with command._explain_wait(Path("host.page"), 0.0):
        said = messages.get(timeout=PATIENCE_S) + messages.get(timeout=PATIENCE_S)
        assert said.startswith("flocktime node: --page host.page: waiting for five rounds")
    with command._explain_wait(Path("host.page"), 3600.0):
        pass
    with command._explain_wait(None, 0.0):
        pass
    assert messages.empty()
    assert not [
        each for each in threading.enumerate() if isinstance(each, threading.Timer) and not each.finished.is_set()
    ]


@pytest.mark.skipif(not hasattr(os, "openpty"), reason="this system has no pseudo terminals")
def test_a_closed_terminal_does_not_end_a_node() -> None:
    """The table is drawn to the null device from then on."""
    pytest.importorskip("rich")
    from rich.console import Console

    ours, theirs = os.openpty()
    with Flock("127.0.0.1:0") as flock, os.fdopen(theirs, "w") as terminal:
        with TableOutput(Console(file=terminal, width=100, height=40)) as output:
            output.started(flock, None)
            os.close(ours)
            for _ in range(2):
                output.status(flock.status())
            output.note("something")
            output.stopped("the end")
        terminal.flush()


@pytest.mark.parametrize(("terminal", "kind"), [("dumb", "TextOutput"), ("xterm", "TableOutput")])
def test_a_dumb_terminal(terminal: str, kind: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """A terminal that cannot redraw a table gets lines."""
    pytest.importorskip("rich")
    screen = io.StringIO()
    screen.isatty = lambda: True  # type: ignore[method-assign]
    monkeypatch.setattr("sys.stdout", screen)
    monkeypatch.setenv("TERM", terminal)
    assert type(command._output(Namespace(json=False))).__name__ == kind
