"""Commands whose output cannot be written, and commands that are started in a folder with misleading files."""

from __future__ import annotations

import argparse
import io
import json
import os
import signal
import sys
from pathlib import Path

import pytest

from flocktime.cli import main as command
from flocktime.cli._shared import progress
from flocktime.cli._shared.console import MissingExtra
from flocktime.cli._shared.trace_options import reading_progress
from tests.addresses import refusing_server
from tests.backends import needs_compiled_backend
from tests.interpreters import environment, run_python

FLOCKTIME = ["-P", "-m", "flocktime"]


@pytest.mark.parametrize("command", ["inspect 0x10", "--help", "status --help", "replay --sample", "sim --list"])
def test_a_closed_pipe(command: str) -> None:
    """A command whose reader has gone ends like one that SIGPIPE has killed, without a message."""
    if command.startswith(("replay", "sim")):
        pytest.importorskip("rich")
    reading, writing = os.pipe()
    os.close(reading)  # If the command started first, it could write all its output before the reader has gone.
    with os.fdopen(writing, "wb") as pipe:
        done = run_python(*FLOCKTIME, *command.split(), stdout=pipe, env={}, check=False, text=False)
    assert (done.returncode, done.stderr) == (128 + signal.SIGPIPE, b"")


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="this system has no device that is always full")
@pytest.mark.parametrize("flags", [[], ["-u"]], ids=["buffered", "unbuffered"])
def test_help_on_a_full_disk(flags: list[str]) -> None:
    """The command fails, although ``argparse`` ignores the error of its write."""
    with Path("/dev/full").open("wb") as full:
        done = run_python(*flags, *FLOCKTIME, "--help", stdout=full, env={}, check=False, text=False)
    assert done.returncode == 3


@pytest.mark.skipif(not Path("/dev/full").exists(), reason="this system has no device that is always full")
def test_a_full_disk() -> None:
    """The command reports it in one line and exits with 3, also if the output was buffered until the end."""
    with Path("/dev/full").open("wb") as full:
        done = run_python(*FLOCKTIME, "inspect", "0x10", stdout=full, env={}, check=False, text=False)
    assert done.returncode == 3
    assert done.stderr.decode().splitlines() == ["flocktime inspect: [Errno 28] No space left on device"]


@needs_compiled_backend
@pytest.mark.skipif(not Path("/dev/full").exists(), reason="this system has no device that is always full")
def test_a_demo_in_a_hostile_place(tmp_path: Path) -> None:
    """Files in the current folder that are named like modules are ignored, and the verdict comes without a report too.

    The failed report has its own line and exit code 2.
    """
    pytest.importorskip("matplotlib")
    pytest.importorskip("uvicorn")
    for name in ("uuid", "secrets", "h11", "random"):
        (tmp_path / f"{name}.py").write_text("raise RuntimeError('the wrong module')")
    command = [*FLOCKTIME, "demo", "--seconds", "0.5", "--json", "--report", "/dev/full"]
    done = run_python(*command, cwd=tmp_path, text=False, check=False)
    assert b"the wrong module" not in done.stderr
    assert done.returncode == 2, done.stderr.decode()
    assert "--report /dev/full: No space left on device" in done.stderr.decode()
    assert json.loads(done.stdout)


def test_characters_that_the_encoding_lacks() -> None:
    """They are escaped instead of ending the command."""
    pytest.importorskip("rich")
    env = environment(PYTHONIOENCODING="ascii")
    done = run_python(*FLOCKTIME, "sim", "--list", env=env, text=False, check=False)
    assert (done.returncode, done.stderr) == (0, b"")
    assert b"\\u" in done.stdout


@pytest.mark.skipif(not hasattr(os, "fork"), reason="this system starts processes with all three streams")
@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        (["key", "new"], 0),
        (["inspect", "0x10"], 0),
        (["status", refusing_server()], 2),
        (["node", "--listen", "nowhere", "--no-steer", "--page", "page"], 2),
    ],
    ids=lambda value: value[0] if isinstance(value, list) else None,
)
def test_closed_streams(arguments: list[str], code: int) -> None:
    """A command that was started with ``>&-`` works and keeps its exit code; nothing is printed to the other stream."""
    closing = "import os, sys; os.close(int(sys.argv[1])); os.execv(sys.executable, [sys.executable, *sys.argv[2:]])"
    for stream in ("1", "2"):
        done = run_python("-P", "-c", closing, stream, *FLOCKTIME, *arguments, check=False, text=False)
        assert done.returncode == code, done.stderr.decode()
        assert b"Traceback" not in done.stderr
        if stream == "2" and code:
            assert done.stdout == b""


@pytest.mark.parametrize(
    ("error", "said"),
    [
        (RuntimeError("a defect"), "Traceback"),
        (MissingExtra("needs rich"), "needs rich"),
        (OSError("no room"), "no room"),
    ],
)
@pytest.mark.parametrize("name", ["status", "inspect", "replay", "sim", "demo", "bench", "node", "move"])
def test_failures_are_not_results(
    name: str, error: Exception, said: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """If a command fails, its exit code is none of those that say something about a node, a page or a log."""

    def fail(_: object) -> int:
        raise error

    monkeypatch.setattr(command._module_of(name), "run", fail)
    needed = {
        "status": ["1"],
        "inspect": ["x"],
        "replay": ["x"],
        "sim": ["--list"],
        "node": ["--listen", "127.0.0.1:0"],
    }
    is_about_a_file = name == "replay" and isinstance(error, OSError)  # its 3 means that nothing was compared
    assert command.main([name, *needed.get(name, [])]) == (2 if is_about_a_file else command.FAILED)
    assert said in capsys.readouterr().err


def test_an_interrupt_while_commands_are_imported(monkeypatch: pytest.MonkeyPatch) -> None:
    """It ends the program with the usual exit code."""

    def interrupted(_: str) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(command, "_parser", interrupted)
    assert command.main([]) == 130


def test_tables_in_a_pipe_are_wide(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without a terminal, tables are not folded at 80 columns."""
    pytest.importorskip("rich")
    from flocktime.cli._shared import console

    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.setattr(sys, "stdout", io.TextIOWrapper(io.BytesIO(), encoding="utf-8"))
    assert console.wide_console().width == 120


@pytest.mark.parametrize("is_terminal", [True, False])
def test_progress(is_terminal: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A terminal shows how much is done, then what follows, and at last an empty line. Nothing is written elsewhere."""
    screen = io.StringIO()
    screen.isatty = lambda: is_terminal  # type: ignore[method-assign]
    monkeypatch.setattr(sys, "stderr", screen)
    monkeypatch.setattr(progress, "_FIRST_AFTER_S", 0)
    log = tmp_path / "orders.log"
    log.write_text("x" * 10)
    with reading_progress(argparse.Namespace(files=[str(log)], json=False)) as on_read:
        on_read(5)
        on_read(5)
    assert screen.getvalue() == ("reading: 50%\rcomparing   \r            \r" if is_terminal else "")


def test_a_short_write_of_unbuffered_output(tmp_path: Path) -> None:
    """With ``PYTHONUNBUFFERED``, a disk that takes only a part of a write fails the command."""
    log = tmp_path / "orders.log"
    log.write_text("2027-01-01T10:00:00Z request\n" * 100)
    program = (
        "import resource, runpy\n"
        "resource.setrlimit(resource.RLIMIT_FSIZE, (1000, 1000))\n"
        "runpy.run_module('flocktime', run_name='__main__')"
    )
    with (tmp_path / "merged").open("wb") as merged:
        done = run_python("-PBu", "-c", program, "merge", str(log), stdout=merged, check=False)
    assert done.returncode != 0
    assert "File too large" in done.stderr


def test_the_output_of_a_caller_stays_unbuffered() -> None:
    """A program that calls ``main`` gets its own stream back."""
    program = "import os; from flocktime.cli.main import main; main(['key', 'new']); print('last', end=''); os._exit(0)"
    assert run_python("-Pu", "-c", program).stdout.endswith("\nlast")


def test_an_unknown_option_is_escaped(capsys: pytest.CaptureFixture[str]) -> None:
    """In ``merge *``, the name of a file can look like an option."""
    with pytest.raises(SystemExit):
        command.main(["merge", "orders.log", "-\x1b[2J"])
    assert r"-\x1b[2J" in capsys.readouterr().err
