"""The command of ``examples/pipeline``, as a user runs it."""

import re
import shutil
from subprocess import PIPE

import pytest

from tests.interpreters import Python, environment
from tests.repository import ROOT

pytestmark = pytest.mark.processes


def run_demo(**variables):
    variables = environment(PYTHONSAFEPATH="", **variables)
    with Python(ROOT / "examples/pipeline/demo.py", env=variables, stdout=PIPE, stderr=PIPE, text=True) as demo:
        try:
            output, errors = demo.communicate(timeout=240)  # A surviving child would keep the pipes open.
        finally:
            demo.terminate()
    return demo.returncode, output, errors


@pytest.mark.skipif(not shutil.which("redis-server"), reason="Redis is not installed")
def test_each_event_is_counted_once_and_in_causal_order():
    """That holds although the collector is killed, and the hosts' clocks would reverse each path."""
    code, output, errors = run_demo()
    assert (code, errors) == (0, "")
    for order in range(1, 7):  # A busy machine can split a session.
        assert " -> ".join(re.findall(f"order {order}: (.*)", output)) == "orders -> stock -> billing"
    windows = re.findall(r"(\d+) events, p95 latency (\d+) ms", output)
    assert sum(int(count) for count, _ in windows) == 18
    assert all(5 <= int(p95) <= 50 for _, p95 in windows)
    progress = re.findall(r"'(\w+)' is complete until [\d:]{8} UTC: 36 events read, 0 late, 0 bad", output)
    assert progress == ["latency", "paths"]


def test_a_missing_server_is_explained(tmp_path):
    """The only output is one line with the command that installs Redis."""
    code, output, errors = run_demo(PATH=str(tmp_path))
    assert (code, output) == (1, "")
    (line,) = errors.splitlines()
    assert "apt install redis-server" in line
