"""The modules that ``import flocktime`` loads. ``benches`` measures how long it takes."""

from __future__ import annotations

import sys

import pytest

import flocktime
from tests.interpreters import environment, run_python

pytestmark = pytest.mark.processes

#: Modules that take longer to import than flocktime, or that a clock does not need.
HEAVY = {
    "argparse", "asyncio", "ast", "concurrent", "ctypes", "dataclasses", "decimal", "email", "hashlib", "http",
    "importlib.metadata", "inspect", "json", "logging", "multiprocessing", "pathlib", "platform", "random", "secrets",
    "socket", "ssl", "subprocess", "tempfile", "tomllib", "traceback", "unittest", "urllib", "uuid", "zoneinfo",
}  # fmt: skip
COMMANDS = ("demo", "replay", "bench", "inspect")


def _run(code: str, **changes: str) -> str:
    """The output of a new interpreter that has the paths of this one but does not load ``site``."""
    finished = run_python("-S", "-c", code, env=environment(**changes))
    return finished.stdout


def _loaded(statement: str) -> set[str]:
    """The modules that a statement loads."""
    code = f"import sys; before = set(sys.modules); {statement}; after = set(sys.modules) - before; print(*after)"
    return set(_run(code).split())


def _foreign(modules: set[str]) -> set[str]:
    return {each for each in modules if each.partition(".")[0] not in sys.stdlib_module_names | {"flocktime"}}


def test_import_is_light() -> None:
    """The package loads few modules, and only from the standard library, also when the first timestamps are issued."""
    use = "import flocktime; c = flocktime.Clock(); c.update(c.now()); str(c.last); c.stats()"
    for statement in ("import flocktime", use):
        loaded = _loaded(statement)
        assert "flocktime._backend" in loaded
        assert _foreign(loaded) == set()
        assert loaded & HEAVY == set()
        assert len(loaded) < 80, sorted(loaded)


def test_event_buffers_are_light() -> None:
    """Event buffers are loaded on first use, and load few modules themselves."""
    assert not {each for each in _loaded("import flocktime") if each.startswith("flocktime.events")}
    use = "from flocktime import EventBuffer; b = EventBuffer(5); b.push(1); b.push_many([2]); b.pop(); b.drain(); b.stats()"
    for statement in ("import flocktime; flocktime.EventBuffer", use):
        loaded = _loaded(statement)
        assert "flocktime.events._buffer" in loaded
        assert _foreign(loaded) == set()
        assert loaded & HEAVY == set()
        assert len(loaded) < 90, sorted(loaded)


def test_import_brings_one_backend() -> None:
    """Neither the other backend nor unused subpackages are loaded."""
    loaded = _loaded("import flocktime")
    assert ("flocktime._pure" in loaded) == (flocktime.BACKEND == "pure")
    assert ("flocktime._core" in loaded) == (flocktime.BACKEND == "compiled")
    assert not {
        each for each in loaded if each.startswith(("flocktime.testing", "flocktime.cli", "flocktime.integrations"))
    }


def test_the_environment_chooses_the_backend() -> None:
    """``FLOCKTIME_PURE=1`` selects the pure-Python backend. Other values have no effect."""
    assert _run("import flocktime; print(flocktime.BACKEND)", FLOCKTIME_PURE="1").strip() == "pure"
    usual = _run("import flocktime; print(flocktime.BACKEND)", FLOCKTIME_PURE="0").strip()
    assert usual == _run("import flocktime; print(flocktime.BACKEND)", FLOCKTIME_PURE="").strip()


def test_a_broken_core_is_an_error() -> None:
    """A compiled module that exists but cannot be loaded raises, instead of silently selecting the slower backend."""
    code = """
import sys
class Finder:
    def find_spec(self, name, path=None, target=None):
        if name == "flocktime._core":
            raise ImportError("undefined symbol", name=name)
sys.meta_path.insert(0, Finder())
try:
    import flocktime
except ImportError as error:
    print(type(error).__name__, error)
"""
    assert _run(code, FLOCKTIME_PURE="0").strip() == "ImportError undefined symbol"


def test_a_missing_core_selects_the_pure_backend() -> None:
    """Without the compiled module, the pure-Python backend is used."""
    code = """
import sys
class Finder:
    def find_spec(self, name, path=None, target=None):
        if name == "flocktime._core":
            raise ModuleNotFoundError("not built", name=name)
sys.meta_path.insert(0, Finder())
import flocktime
print(flocktime.BACKEND)
"""
    assert _run(code, FLOCKTIME_PURE="0").strip() == "pure"


def test_the_plugin_is_light() -> None:
    """pytest loads the plugin at each start, so the plugin loads few modules, and not hypothesis."""
    loaded = _loaded("import pytest; before = set(sys.modules); import flocktime.testing.plugin")
    assert {each.partition(".")[0] for each in _foreign(loaded)} == set()
    assert "flocktime.testing.strategies" not in loaded
    assert not loaded & HEAVY


@pytest.mark.parametrize("command", ["", *COMMANDS])
def test_help_needs_no_extra(command: str) -> None:
    """``flocktime --help`` and the help of each command work without extras."""
    code = f"""
import sys
class Finder:
    def find_spec(self, name, path=None, target=None):
        if name.partition(".")[0] not in sys.stdlib_module_names | {{"flocktime"}}:
            raise ModuleNotFoundError(f"No module named {{name!r}}", name=name)
sys.meta_path.insert(0, Finder())
from flocktime.cli.main import main
try:
    main([*{command.split()!r}, "--help"])
except SystemExit as end:
    sys.exit(end.code)
"""
    assert _run(code).startswith("usage: flocktime")


def test_the_pure_backend_needs_no_posix() -> None:
    """Without what Windows lacks, the pure-Python backend has clocks, waits, event buffers, headers and log handlers."""
    without = """
import asyncio, ctypes, logging, os, signal, subprocess, sys, tempfile, threading, time
for module in ("fcntl", "grp", "posix", "pwd", "resource", "syslog", "termios"):
    sys.modules[module] = None
for owner, start in (os, ("fork", "register_at_fork", "getuid", "sched_")), (time, ("clock_", "CLOCK_")), (signal, "SIG"):
    for name in [name for name in vars(owner) if name.startswith(start) and name not in ("SIGINT", "SIGTERM")]:
        delattr(owner, name)
sys.platform = "win32"
"""
    use = """
from datetime import timedelta
from flocktime import Clock, EventBuffer
from flocktime.integrations import headers, logging
from flocktime.integrations.logging import TimestampHandler
clock = Clock()
sent = {}
headers.inject(clock, sent)
assert headers.extract(clock, sent).timestamp < clock.now()
clock.interval()
with EventBuffer(4, clock=clock) as buffer:
    buffer.push("event")
    assert len(buffer.drain()) == 1
print(clock.now())
"""
    assert _run(without + use, FLOCKTIME_PURE="1")


def test_all_imports_may_be_lazy() -> None:
    """The program's own imports stay lazy, and its requests get a timestamp. Before Python 3.15, the option has no effect."""
    program = """
import flocktime, http.client, socket, sys, wave
assert ("wave" in sys.modules) == (sys.version_info < (3, 15))
flocktime.instrument()
with socket.create_server(("127.0.0.1", 0)) as server:
    http.client.HTTPConnection(*server.getsockname()).request("GET", "/")
    assert b"flocktime: " in server.accept()[0].recv(1000)
"""
    run_python("-X", "lazy_imports=all", "-c", program, env=environment())


@pytest.mark.parametrize("arguments", [["--help"], ["-h"], ["help"], ["--version"], ["staus"], []])
def test_the_overview_imports_no_command(arguments: list[str]) -> None:
    """The list of commands, the version and the error for an unknown command need no command's module."""
    code = f"""
import sys
from flocktime.cli.main import COMMANDS, main
try:
    main({arguments!r})
except SystemExit:
    print([name for name in COMMANDS if "flocktime.cli." + name in sys.modules])
"""
    assert _run(code).splitlines()[-1] == "[]"
