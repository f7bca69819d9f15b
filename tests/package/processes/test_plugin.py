"""The pytest plugin in the test suite of another project."""

from __future__ import annotations

from importlib import metadata
from pathlib import Path

import pytest

import flocktime
from tests.interpreters import environment, run_python

pytestmark = pytest.mark.processes

SUITE = """
import sys

def test_fixtures(manual_clock, manual_source):
    first = manual_clock.now()
    manual_source.advance(1_000)
    assert (manual_clock.now() - first).microseconds == 1_000
    assert "hypothesis" not in sys.modules

def test_failing(manual_clock):
    assert manual_clock.last is not None
"""


def test_a_project_gets_the_fixtures(tmp_path: Path) -> None:
    """The plugin provides its fixtures to the tests of a project, with descriptions."""
    (tmp_path / "test_project.py").write_text(SUITE, encoding="utf-8")
    command = [
        "-m",
        "pytest",
        "-p",
        "flocktime.testing.plugin",
        "-p",
        "no:cacheprovider",
        "--rootdir",
        ".",
    ]
    finished = run_python(
        *command,
        "--fixtures",
        "-q",
        cwd=tmp_path,
        env=environment(PYTEST_DISABLE_PLUGIN_AUTOLOAD="1"),
        check=False,
    )
    for name, says in (("manual_source", "stands still at 2026-01-01"), ("manual_clock", "It has node id 1")):
        assert name in finished.stdout
        assert says in finished.stdout
    finished = run_python(
        *command,
        cwd=tmp_path,
        env=environment(PYTEST_DISABLE_PLUGIN_AUTOLOAD="1"),
        check=False,
    )
    assert "1 failed, 1 passed" in finished.stdout, finished.stdout + finished.stderr


def test_it_is_an_entry_point() -> None:
    """An installed flocktime registers the plugin, so that pytest loads it."""
    try:
        installed = metadata.distribution("flocktime")
    except metadata.PackageNotFoundError:
        pytest.skip("flocktime runs from the source tree")
    if Path(str(installed.locate_file("flocktime/__init__.py"))).resolve() != Path(flocktime.__file__).resolve():
        pytest.skip("flocktime runs from the source tree")
    points = [point for point in installed.entry_points if point.group == "pytest11"]
    assert [(point.name, point.value) for point in points] == [("flocktime", "flocktime.testing.plugin")]


def test_modules_are_removed_after_the_plugin_has_loaded() -> None:
    """After ``pytest --cov=app.worker`` has removed new modules, buffer errors are caught and requests do not fail."""
    program = """
import sys, flocktime.testing.plugin
before = set(sys.modules)
from flocktime import EventBuffer, instrument
instrument()
for name in set(sys.modules) - before:
    del sys.modules[name]

import http.client, socket, pytest
from flocktime.events import BufferEmpty
with pytest.raises(BufferEmpty):
    EventBuffer(1).pop(timeout=0)
with socket.create_server(("127.0.0.1", 0)) as server:
    http.client.HTTPConnection(*server.getsockname()).request("GET", "/")
"""
    run_python("-c", program, env=environment())
