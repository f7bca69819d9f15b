"""Finds the recorded releases, reads their lists, and runs the modules that produce results."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

from tests.compatibility.comparison import Surface

HERE = Path(__file__).parent
RELEASES = sorted(file.parent.name for file in HERE.glob("*/surface.json"))


def stored(release: str, name: str) -> Surface:
    """The groups in a file of a release."""
    return json.loads((HERE / release / name).read_text())


def of_all_releases(name: str) -> Surface:
    """The groups and names that any release has in the file of this name, with a value if any release stored one."""
    found: Surface = {}
    for release in RELEASES:
        for group, names in stored(release, name).items():
            known = found.setdefault(group, {})
            for each, value in names.items():
                if known.get(each) is None:
                    known[each] = value
    return found


def run_module(name: str, *arguments: str | Path) -> str:
    """The output of a module of this folder. It gets its own process, because a process can configure Django only once."""
    path = os.pathsep.join(filter(None, [str(HERE.parents[1]), os.environ.get("PYTHONPATH")]))
    command = [sys.executable, "-P", "-m", f"tests.compatibility.{name}", *arguments]
    done = subprocess.run(command, env=os.environ | {"PYTHONPATH": path}, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout
