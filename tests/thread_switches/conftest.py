"""Starts each sweep in a process of its own."""

import os
import subprocess
import sys

import pytest

from flocktime import BACKEND
from tests.interpreters import Python, environment

#: This is below the time after which pytest ends the whole run.
LIMIT_S = 900


@pytest.fixture
def sweep(campaign):
    """Runs ``sweep.py``, and returns its fault or ``None``. ``packages`` is a folder with another copy of flocktime."""
    if sys.platform != "linux":
        pytest.skip("only Linux reports whether a thread is blocked")

    def run(*arguments, backend=BACKEND, packages=None):
        if backend == "compiled" and BACKEND == "pure":
            pytest.skip("these sweeps need the compiled backend")
        variables = environment(FLOCKTIME_PURE="1" if backend == "pure" else "0")
        if packages is not None:
            variables["PYTHONPATH"] = f"{packages}{os.pathsep}{variables['PYTHONPATH']}"
        command = ["-m", "tests.thread_switches.sweep", *arguments]
        with Python(*command, env=variables, stderr=subprocess.PIPE, text=True) as child:
            _, errors = child.communicate(timeout=None if campaign else LIMIT_S)
        if child.returncode == 0:
            return None
        print(errors)
        return errors

    return run
