"""The output of a node: lines for a log, JSON lines, or a table on a terminal."""

from __future__ import annotations

import errno
import json
import os
import sys
import time
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import asdict
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any, Self, TextIO

from flocktime._common.quoting import printable
from flocktime.cli._shared.platforms import reader_has_gone
from flocktime.cli._shared.status_text import offset_text, ppm, state_text, status_table
from flocktime.flock import Flock, FlockStatus, StateChange
from flocktime.flock._problems import ADVICE, problems, suspects_text

if TYPE_CHECKING:
    from rich.console import Console


class Output:
    """Receives the events of a node."""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_error: object) -> None:
        pass

    def started(self, flock: Flock, status_address: str | None) -> None:
        """The member listens."""

    def changed(self, change: StateChange, status: FlockStatus) -> None:
        """The state or the peers with wrong clocks have changed."""

    def status(self, status: FlockStatus) -> None:
        """Called once a second."""

    def summary(self, status: FlockStatus) -> None:
        """Called once a minute."""

    def warning(self, message: str, status: FlockStatus) -> None:
        """A warning was logged to the logger ``flocktime``."""

    def note(self, message: str) -> None:
        """A message for the operator."""

    def stopped(self, reason: str) -> None:
        """The last event."""


class TextOutput(Output):
    """A line per event with the flock's time; notes go to standard error."""

    def __init__(self) -> None:
        self._stdout = LogStream(sys.stdout, lambda text: f"{_utc(None)} {text}")
        self._stderr = LogStream(sys.stderr, lambda text: f"flocktime node: {text}")
        self._has_advised = False

    def started(self, flock: Flock, status_address: str | None) -> None:
        served = "" if status_address is None else f", status on {status_address}"
        self._write(f"{printable(flock.name)} listens on {flock.address}{served}", flock.status())

    def changed(self, change: StateChange, status: FlockStatus) -> None:
        state = state_text(status) if status.state == change.state else change.state
        self._write(f"{state}; wrong clocks: {suspects_text(change.wrong)}" if change.wrong else state, status)

    def summary(self, status: FlockStatus) -> None:
        peers = f"{status.peers_heard} of {len(status.peers)} peers heard"
        self._write(f"{state_text(status)}, {offset_text(status)}, rate {ppm(status.rate_ppm)}, {peers}", status)
        found = problems(status)
        if self._has_advised:
            found.pop(ADVICE, None)
        elif ADVICE in found:
            self._has_advised = True
        for warning in found.values():
            self._write(f"warning: {warning}", status)

    def warning(self, message: str, status: FlockStatus) -> None:
        text = message.removeprefix(_member_prefix(status))
        if text == problems(status).get(ADVICE):
            if self._has_advised:
                return
            self._has_advised = True
        self._write(f"warning: {printable(text)}", status)

    def note(self, message: str) -> None:
        self._stderr.write(f"flocktime node: {printable(message)}")

    def stopped(self, reason: str) -> None:
        self._stdout.write(f"{_utc(None)} {printable(reason)}")

    def _write(self, text: str, status: FlockStatus) -> None:
        self._stdout.write(f"{_utc(status.time_us)} {text}")


class JsonOutput(Output):
    """A JSON object per event, on a line."""

    def __init__(self) -> None:
        self._stdout = LogStream(sys.stdout, lambda text: _json("note", message=text))

    def started(self, flock: Flock, status_address: str | None) -> None:
        time_us = flock.status().time_us
        self._write("started", time_us, name=flock.name, address=flock.address, status_address=status_address)

    def changed(self, change: StateChange, status: FlockStatus) -> None:
        self._write("change", status.time_us, state=change.state, wrong=[asdict(each) for each in change.wrong])

    def summary(self, status: FlockStatus) -> None:
        self._write("status", status.time_us, status=status.as_dict())

    def warning(self, message: str, status: FlockStatus) -> None:
        self._write("note", status.time_us, message=f"warning: {message.removeprefix(_member_prefix(status))}")

    def note(self, message: str) -> None:
        self._write("note", message=message)

    def stopped(self, reason: str) -> None:
        self._write("stopped", message=reason)

    def _write(self, event: str, time_us: int | None = None, **values: Any) -> None:
        self._stdout.write(_json(event, time_us, **values))


def _member_prefix(status: FlockStatus) -> str:
    """How the member's warnings about its ``problems`` begin. A node has only one member, so its log omits the name."""
    return f"flock member {printable(status.name)}: "


def _json(event: str, time_us: int | None = None, **values: Any) -> str:
    return json.dumps({"event": event, "time_us": time.time_ns() // 1000 if time_us is None else time_us, **values})


def _utc(us: int | None) -> str:
    """The flock's time, or the host's while the flock has none."""
    return f"{datetime.fromtimestamp(time.time() if us is None else us / 1e6, UTC):%Y-%m-%dT%H:%M:%SZ}"


class TableOutput(Output):
    """The status as a table that is redrawn every second, with the latest notes below it."""

    def __init__(self, console: Console) -> None:
        from rich.live import Live

        self._console = console
        self._live = Live(console=console, auto_refresh=False, transient=True)
        self._notes: deque[str] = deque(maxlen=5)
        self._latest: FlockStatus | None = None

    def __enter__(self) -> Self:
        with self._ignore_closed_terminal():
            self._live.start()
        return self

    def __exit__(self, *_error: object) -> None:
        with self._ignore_closed_terminal():
            self._live.stop()

    def started(self, flock: Flock, status_address: str | None) -> None:
        if status_address is not None:
            self._notes.append(f"status on {status_address}")
        self.status(flock.status())

    def changed(self, change: StateChange, status: FlockStatus) -> None:  # noqa: ARG002  # the status has it too
        self.status(status)

    def status(self, status: FlockStatus) -> None:
        from rich.console import Group
        from rich.text import Text

        self._latest = status
        max_peers = max(1, self._console.size.height - 18)  # the other lines of the table, and the notes
        shown = Group(status_table(status, max_peers), *(Text(note, "dim") for note in self._notes))
        with self._ignore_closed_terminal():
            self._live.update(shown, refresh=True)

    def warning(self, message: str, status: FlockStatus) -> None:
        if not message.startswith(_member_prefix(status)):  # The table shows the member's problems while they last.
            self.note(f"warning: {message}")

    def note(self, message: str) -> None:
        self._notes.append(printable(message))
        if self._latest is not None:
            self.status(self._latest)

    def stopped(self, reason: str) -> None:
        with self._ignore_closed_terminal():
            self._live.stop()
            self._console.print(printable(reason), markup=False)

    @contextmanager
    def _ignore_closed_terminal(self) -> Iterator[None]:
        """Let the member continue when its window is closed. Further output goes to the null device."""
        try:
            yield
        except OSError:
            os.dup2(os.open(os.devnull, os.O_WRONLY), self._console.file.fileno())


class LogStream:
    """Writes lines to a stream that may fail for a while, for example because the disk is full. Lost lines are counted.

    It bypasses the stream's own buffer, which would keep the parts that could not be written and fail again at exit.

    Args:
        stream: standard output or standard error.
        line: makes a line of the message about lost lines.
    """

    def __init__(self, stream: TextIO, line: Callable[[str], str]) -> None:
        self._stream = stream
        buffer = getattr(stream, "buffer", None)
        self._raw: Any = getattr(buffer, "raw", buffer)  # an unbuffered stream has no raw one
        self._line = line
        self._lost = 0
        self._reason = ""
        self._is_cut = False  # the latest line was written in part

    def write(self, line: str) -> None:
        """Write a line, or count it as lost. Raises ``OSError`` only when the reader has gone."""
        try:
            if self._lost:
                self._write(self._line(f"lines lost before this one: {self._lost} ({self._reason})"))
                self._lost = 0
            self._write(line)
        except OSError as error:
            if reader_has_gone(error):
                raise
            self._lost += 1
            self._reason = error.strerror or str(error)

    def _write(self, line: str) -> None:
        if self._raw is None:  # a stream in memory
            print(line, file=self._stream, flush=True)
            return
        text = os.linesep * self._is_cut + line + os.linesep
        left = memoryview(text.encode(self._stream.encoding, self._stream.errors or "strict"))
        while left:
            written = self._raw.write(left)
            if not written:  # a full pipe in non-blocking mode
                raise BlockingIOError(errno.EAGAIN, os.strerror(errno.EAGAIN))
            self._is_cut = written < len(left)
            left = left[written:]
