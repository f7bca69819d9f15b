"""Commands with the pipes, wildcards, clocks and signals of Windows, and without host pages. They run on every platform."""

from __future__ import annotations

import errno
import json
import signal
import subprocess
import sys
import threading
import time
from datetime import timedelta
from pathlib import Path

import pytest

from flocktime import BACKEND, Clock, EventBuffer, PageError
from flocktime.cli._shared.platforms import reader_has_gone
from flocktime.cli.bench import timer
from flocktime.cli.main import main
from flocktime.cli.node.files import read_keys, read_peers
from flocktime.flock import new_key
from tests.interpreters import Python, run_python
from tests.replay.scenes import Process, Scene

COMMAND = ["-P", "-m", "flocktime"]
pytestmark = pytest.mark.processes


def traces(count: int = 10) -> Scene:
    scene = Scene()
    for number in range(count):
        scene.call(Process("till"), Process("depot", -80), None, number * 1000)
    return scene


def test_wildcards_are_expanded_on_windows(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Brackets are ordinary characters there, and a pattern without a match is an error."""
    clock = Clock()
    for name in ("till[1].log", "till[1]-old.log"):
        (tmp_path / name).write_text(f"{clock.now()} from {name}\n")
    monkeypatch.chdir(tmp_path)
    assert main(["merge", "till[1].log"]) == 0  # imports all modules for the real platform
    monkeypatch.setattr(sys, "platform", "win32")
    capsys.readouterr()
    assert main(["merge", "till[1]*.log"]) == 0
    assert [line.split()[-1] for line in capsys.readouterr().out.splitlines()] == ["till[1].log", "till[1]-old.log"]
    with pytest.raises(SystemExit, match="2"):
        main(["merge", "*.txt"])
    assert "no file matches *.txt" in capsys.readouterr().err


def test_traces_from_a_pipe(tmp_path: Path) -> None:
    """They give the same output as a file, although Windows cannot open a temporary file twice."""
    path = traces().written(tmp_path)
    from_file, from_pipe = (
        run_python(*COMMAND, "deskew", name, input=path.read_bytes(), text=False) for name in (str(path), "-")
    )
    assert from_pipe.stdout == from_file.stdout != path.read_bytes()


def test_a_reader_that_has_gone_ends_a_command_quietly(tmp_path: Path) -> None:
    """The output is larger than the buffer of a pipe."""
    command = [*COMMAND, "deskew", str(traces(500).written(tmp_path))]
    with Python(*command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        process.stdout.close()
        assert (process.stderr.read(), process.wait()) == (b"", 141)


def test_an_invalid_name_is_no_closed_pipe(monkeypatch: pytest.MonkeyPatch) -> None:
    """Windows has the same error number for both."""
    monkeypatch.setattr(sys, "platform", "win32")
    assert reader_has_gone(OSError(errno.EINVAL, "Invalid argument"))
    assert not reader_has_gone(OSError(errno.EINVAL, "Invalid argument", "a<b.log"))


def test_a_coarse_clock_does_not_time_benchmarks() -> None:
    """The processor time of Windows has steps of 15.6 ms, whatever it claims."""
    assert timer._is_precise(time.perf_counter_ns)
    assert not timer._is_precise(lambda: time.thread_time_ns() // 15_625_000)


@pytest.mark.skipif(BACKEND == "pure", reason="the pure-Python backend has no host pages")
def test_bench_without_host_pages(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """It measures everything else."""

    def refuse(path: Path) -> Clock:
        raise PageError("it needs Linux", path=str(path), reason="unsupported")

    monkeypatch.setattr(Clock, "open", refuse)
    assert main(["bench", "--json", "--blocks", "5", "--seconds", "0.5"]) == 0
    results = json.loads(capsys.readouterr().out)["results"]
    assert {"now", "update", "request"} <= {row["operation"] for row in results}


@pytest.mark.skipif(BACKEND == "pure", reason="the pure-Python backend has no flocks")
def test_ctrl_c_stops_a_node() -> None:
    """The node sends the signal to itself, because Windows cannot send it to one other process."""
    program = (
        "import signal, sys, threading; from flocktime.cli.main import main\n"
        "threading.Thread(target=lambda: (sys.stdin.readline(), signal.raise_signal(signal.SIGINT)), daemon=True).start()\n"
        "sys.exit(main(['node', '--listen', '127.0.0.1:0']))"
    )
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with Python("-P", "-c", program, **pipes, text=True) as node:
        assert node.stdout.readline()
        output, _ = node.communicate("now\n", timeout=60)
    assert (node.returncode, f"stopped by {signal.SIGINT.name}" in output) == (0, True)


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_files_of_a_node_as_windows_writes_them(encoding: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """They may have a byte order mark, and their mode says nothing about who can read them."""
    key = new_key()
    (tmp_path / "peers").write_text("127.0.0.1:1\r\n127.0.0.1:2\r\n", encoding=encoding)
    (tmp_path / "key").write_text(f"{key}\r\n", encoding=encoding)
    (tmp_path / "key").chmod(0o666)
    monkeypatch.setattr(sys, "platform", "win32")
    assert (read_peers(tmp_path / "peers"), read_keys(tmp_path / "key")) == (("127.0.0.1:1", "127.0.0.1:2"), (key,))


def test_ctrl_c_interrupts_a_long_wait(monkeypatch: pytest.MonkeyPatch) -> None:
    """On Windows, the signal does not wake a thread that waits for a lock, and such a wait cannot last for 50 days."""
    buffer = EventBuffer(4)
    pop = buffer.pop if sys.platform == "win32" else buffer._pop_waiting  # Only on Windows, pop always waits in Python.
    monkeypatch.setattr(sys, "platform", "win32")
    with pytest.raises(KeyboardInterrupt):
        threading.Timer(0.2, signal.raise_signal, [signal.SIGINT]).start()
        pop(timeout=timedelta(days=60))
