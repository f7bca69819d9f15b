"""Whitespace around environment variables, as from a ``.env`` file with CRLF."""

from __future__ import annotations

import sys

import pytest

from flocktime import Clock
from tests.backends import needs_compiled_backend
from tests.interpreters import environment, run_python

pytestmark = pytest.mark.processes


def test_the_pure_backend_is_selected():
    """``FLOCKTIME_PURE`` ignores whitespace."""
    done = run_python("-c", "import flocktime; print(flocktime.BACKEND)", env=environment(FLOCKTIME_PURE=" 1\r"))
    assert done.stdout.strip() == "pure"


@needs_compiled_backend
@pytest.mark.skipif(sys.platform != "linux", reason="host pages need Linux")
@pytest.mark.parametrize(("name", "is_reported"), [("page\r", True), ("page ", True), ("my page", False)])
def test_one_value_is_one_host_page(name, is_reported, tmp_path):
    """``instrument()`` warns, and shares the clock of ``Clock.open`` even if the path without whitespace exists."""
    Clock.open(tmp_path / "page")
    variables = environment(FLOCKTIME_PAGE=str(tmp_path / name))
    done = run_python("-c", "import flocktime; print(flocktime.instrument().now().node)", env=variables)
    assert done.stdout.strip() == str(Clock.open(tmp_path / name).now().node)
    assert ("begins or ends with whitespace" in done.stderr) == is_reported


def test_the_status_command_warns(tmp_path):
    """The warning explains why the command finds no member."""
    variables = environment(FLOCKTIME_PAGE=f"{tmp_path}/page\r")
    done = run_python("-P", "-m", "flocktime", "status", "--json", check=False, env=variables)
    assert "begins or ends with whitespace" in done.stderr
