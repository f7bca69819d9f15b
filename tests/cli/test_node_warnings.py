"""The warnings of a node reach its text log, its JSON log and its terminal."""

from __future__ import annotations

import io
import signal
import subprocess
import sys

import pytest

from flocktime.cli.main import main
from flocktime.cli.node import output
from flocktime.flock import Flock, new_key
from flocktime.flock._problems import ADVICE
from tests.backends import needs_compiled_backend
from tests.cli.node_processes import PATIENCE_S
from tests.interpreters import Python, environment

pytestmark = [pytest.mark.processes, needs_compiled_backend]
needs_host_pages = pytest.mark.skipif(sys.platform != "linux", reason="host pages need Linux")


@pytest.mark.parametrize(("form", "start"), [([], "Z warning: "), (["--json"], '"message": "warning: ')])
def test_a_wrong_key_is_logged_before_the_first_summary(form, start):
    """Both logs contain the warning, and nothing goes to standard error."""
    command = ["-P", "-m", "flocktime", "node", "--listen", "127.0.0.1:0", "--key-env", "KEY", "--round", "0.05", *form]
    with Flock("127.0.0.1:0", key=new_key(1)) as peer:
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        with Python(*command, "--peer", peer.address, env=environment(KEY=new_key(2)), **pipes) as process:
            line = ""
            while "warning" not in line and "peers_heard" not in line and "peers heard" not in line:
                line = process.stdout.readline()
                assert line
            process.send_signal(signal.SIGTERM)
            assert process.communicate(timeout=PATIENCE_S)[1] == ""
    assert start in line


def test_the_advice_is_logged_once(monkeypatch, capsys):
    """The member and the summary both have the advice to a small flock."""
    monkeypatch.setattr(output, "problems", lambda status: {ADVICE: "run more members"})
    with Flock("127.0.0.1:0", name="a") as flock:
        log = output.TextOutput()
        log.warning("flock member a: run more members", flock.status())
        log.summary(flock.status())
    assert capsys.readouterr().out.count("warning: run more members") == 1


def test_a_terminal_adds_only_warnings_that_its_table_lacks():
    """A problem of the member would otherwise appear twice, and stay after it has ended."""
    console = pytest.importorskip("rich.console").Console(file=io.StringIO(), force_terminal=True, width=100, height=40)
    with Flock("127.0.0.1:0", name="a") as flock, output.TableOutput(console) as table:
        table.started(flock, None)
        table.warning("flock member a: wrong clocks", flock.status())
        table.warning("host page p: distrusted", flock.status())
    assert "warning: host page p: distrusted" in console.file.getvalue()
    assert "wrong clocks" not in console.file.getvalue()


@needs_host_pages
def test_a_node_that_cannot_start_prints_its_warnings(tmp_path, capsys):
    """The warning about whitespace in ``--page`` is not lost with the error."""
    arguments = ["--listen", "127.0.0.1:0", "--page", f"{tmp_path}/page\r", "--key-file", f"{tmp_path}/missing"]
    assert main(["node", *arguments]) == 2
    assert "page\\r' begins or ends with whitespace" in capsys.readouterr().err
