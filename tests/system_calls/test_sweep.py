"""Host pages and flocks survive failing system calls. The sweep forks, so it runs in an interpreter of its own."""

import os
import shutil
import subprocess
import sys

import pytest

import flocktime
from tests.interpreters import Python

pytestmark = pytest.mark.processes

#: With a PID namespace, no program outlives a sweep that is killed.
UNSHARE = ["unshare", "--net", "--pid", "--kill-child", "--mount-proc"]


@pytest.fixture(scope="module", autouse=True)
def _can_inject() -> None:
    """CI fails if these tests are skipped, because tools/steps/expected_skips.toml does not list the reasons."""
    if flocktime.BACKEND == "pure":
        pytest.skip("needs the compiled backend")
    if sys.platform != "linux" or os.geteuid() != 0 or not shutil.which("strace") or not shutil.which("unshare"):
        pytest.skip("needs Linux, root, strace and unshare")
    probe = subprocess.run([*UNSHARE, "strace", "--trace=none", "true"], capture_output=True, text=True, check=False)
    if probe.returncode != 0:
        pytest.skip(f"needs namespaces and ptrace: {probe.stderr.strip()}")


def sweep(*arguments: str) -> tuple[int, str]:
    """Return the exit code and the output. With ``pytest -s``, the output also shows the progress."""
    print("to repeat a trial: python -m tests.system_calls.sweep NAME")
    lines = []
    with Python(
        "-m", "tests.system_calls.sweep", *arguments, prefix=UNSHARE, stdout=subprocess.PIPE, text=True
    ) as child:
        for line in child.stdout:
            print(line, end="", flush=True)
            lines.append(line)
    return child.returncode, "".join(lines)


def test_a_lying_disk_is_noticed() -> None:
    """If ``fdatasync`` only pretends to write, the checks find that timestamps go back after a power cut."""
    code, output = sweep("first:fdatasync:1+:ignored")
    assert code == 1
    assert "a restart after a power cut fails or goes back" in output


def test_failing_system_calls(campaign: bool) -> None:
    """Whichever call fails, timestamps stay in order, nothing crashes or spins, and each process heals or logs why not."""
    arguments = ["--campaign"] if campaign else []
    code, output = sweep(*arguments)
    assert code == 0, output
