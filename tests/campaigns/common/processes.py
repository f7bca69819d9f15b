"""Child processes that take commands as lines of JSON. Each answer has a time limit, and no process is left behind."""

from __future__ import annotations

import contextlib
import json
import os
import selectors
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, Self

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from types import TracebackType

__all__ = ["ROOT", "THREAD", "ChildProcess", "HarnessError", "cpu_ns", "gather", "on_one_processor", "resident_bytes"]

ROOT = Path(__file__).resolve().parents[3]
#: Time limit of an answer.
TIMEOUT_S = 60.0
#: The name of a member's thread. The operating system keeps fifteen characters.
THREAD = "flocktime-flock"
STATM = Path("/proc/self/statm")


class HarnessError(Exception):
    """A process failed; the message contains the end of its error output."""


class ChildProcess:
    """Runs ``PREFIX python -m MODULE ARGUMENTS``. The prefix may be ``ip netns exec NAME``, for example."""

    def __init__(
        self,
        name: str,
        module: str,
        arguments: Sequence[str] = (),
        prefix: Sequence[str] = (),
        python: str = sys.executable,
    ) -> None:
        self.name = name
        self._errors = tempfile.TemporaryFile("w+")  # noqa: SIM115  # closed with the process
        path = os.pathsep.join([str(ROOT), *filter(None, [os.environ.get("PYTHONPATH")])])
        self.process = subprocess.Popen(
            [*prefix, python, "-P", "-m", module, *arguments],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._errors,
            env={**os.environ, "PYTHONPATH": path},
        )
        assert self.process.stdin is not None
        assert self.process.stdout is not None
        self._in, self._out = self.process.stdin, self.process.stdout
        self._left = b""

    @property
    def pid(self) -> int:
        return self.process.pid

    def ask(self, do: str, **values: Any) -> dict[str, Any]:
        """Send a command and return its answer."""
        self.send(do, **values)
        return self.answer()

    def send(self, do: str, **values: Any) -> None:
        """Send a command. ``answer`` must be called for it later."""
        try:
            self._in.write(json.dumps({"do": do, **values}).encode() + b"\n")
            self._in.flush()
        except OSError:
            raise self._broken("takes no commands") from None

    def answer(self, timeout_s: float = TIMEOUT_S) -> dict[str, Any]:
        """Return the answer to the oldest open command."""
        deadline = time.monotonic() + timeout_s
        with selectors.DefaultSelector() as selector:
            selector.register(self._out, selectors.EVENT_READ)
            while b"\n" not in self._left:
                left_s = deadline - time.monotonic()
                if left_s <= 0 or not selector.select(left_s):
                    raise self._broken(f"did not answer within {timeout_s:g} s")
                data = os.read(self._out.fileno(), 1 << 16)
                if not data:
                    raise self._broken("ended")
                self._left += data
        line, _, self._left = self._left.partition(b"\n")
        answer: dict[str, Any] = json.loads(line)
        if "failed" in answer:
            raise HarnessError(f"{self.name}: {answer['failed']}")
        return answer

    def send_signal(self, number: signal.Signals) -> None:
        """Send a signal to the process."""
        self.process.send_signal(number)

    def kill(self) -> None:
        """Kill the process, even if it is stopped, and wait for its end."""
        if self.process.poll() is None:
            self.process.kill()
        self._reap()

    def close(self) -> None:
        """Close the input, which ends the process. Kill it if it still runs after five seconds."""
        if self.process.poll() is None:
            with contextlib.suppress(OSError):
                self._in.close()
            with contextlib.suppress(ProcessLookupError):
                self.process.send_signal(signal.SIGCONT)
            try:
                self.process.wait(5)
            except subprocess.TimeoutExpired:
                self.process.kill()
        self._reap()

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def _reap(self) -> None:
        self.process.wait()
        for pipe in (self._in, self._out, self._errors):
            with contextlib.suppress(OSError):  # unwritten input of an ended process
                pipe.close()

    def errors(self) -> str:
        """Return the end of the error output."""
        self._errors.seek(0)
        return self._errors.read().strip()[-2000:]

    def _broken(self, what: str) -> HarnessError:
        code = self.process.poll()
        ended = "" if code is None else f" (exit code {code})"
        return HarnessError(f"{self.name} (process {self.pid}) {what}{ended}\n{self.errors()}")


def gather(children: Sequence[ChildProcess], do: str, **values: Any) -> list[dict[str, Any]]:
    """Send a command to all processes, then collect the answers."""
    for child in children:
        child.send(do, **values)
    return [child.answer() for child in children]


def cpu_ns(pid: int, thread: str | None = None) -> int | None:
    """Return the processor time of a process or of its threads with this name; ``None`` if there is no such thread."""
    spent = None
    for task in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError):  # the thread has ended
            if thread is None or (task / "comm").read_text().strip() == thread:
                spent = (spent or 0) + int((task / "schedstat").read_text().split()[0])
    return spent


def resident_bytes() -> float:
    """Return the resident memory of this process, or NaN if it is not known."""
    try:
        return float(int(STATM.read_text().split()[1]) * os.sysconf("SC_PAGE_SIZE"))
    except OSError:
        return float("nan")


@contextmanager
def on_one_processor(pids: Sequence[int]) -> Iterator[None]:
    """Run all threads of these processes on one processor, and restore their affinity afterwards."""
    defaults = {pid: os.sched_getaffinity(pid) for pid in pids}
    one = {max(set.intersection(*defaults.values()))}
    try:
        for pid in pids:
            _set_affinity(pid, one)
        yield
    finally:
        for pid, processors in defaults.items():
            _set_affinity(pid, processors)


def _set_affinity(pid: int, processors: set[int]) -> None:
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # it has ended
        for task in Path(f"/proc/{pid}/task").iterdir():
            os.sched_setaffinity(int(task.name), processors)
