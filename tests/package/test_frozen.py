"""A program that is frozen with PyInstaller contains everything that flocktime loads by name."""

from __future__ import annotations

import ast
import os
import re
import subprocess
import sys
from pathlib import Path
from types import ModuleType
from unittest.mock import Mock

import pytest

from flocktime import _backend
from flocktime._pure import kernel_clock
from flocktime.cli import main
from flocktime.integrations._instrument import libraries, patching
from tests.interpreters import run_python
from tests.repository import ROOT

PROGRAM = """
import flocktime
from flocktime.testing import ManualSource
from flocktime.web._files import static_file

flocktime.instrument()
import http.client

clock = flocktime.Clock()
clock.now(), clock.stats(), flocktime.EventBuffer(8).stats()
assert static_file("") and static_file("flocktime.js")
assert "http.client" in flocktime.instrumented()["connected"]
print(flocktime.BACKEND)
"""
#: Large packages that flocktime can use. Leaving them out only saves time.
UNUSED = ["celery", "django", "fastapi", "grpc", "matplotlib", "numpy", "pandas", "pydantic", "pytest", "sqlalchemy"]
UNUSED += ["httpx", "PIL", "psycopg", "pygments", "rich", "starlette"]


def visible_imports(module: ModuleType) -> set[str]:
    """The modules that the import statements of a module name, whether or not those statements run."""
    found = set()
    for node in ast.walk(ast.parse(Path(str(module.__file__)).read_text(encoding="utf-8"))):
        if isinstance(node, ast.Import):
            found |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            found |= {str(node.module), *(f"{node.module}.{alias.name}" for alias in node.names)}
    return found


def test_the_imports_of_the_core_are_visible() -> None:
    """PyInstaller cannot look into compiled code."""
    source = "".join(path.read_text(encoding="utf-8") for path in (ROOT / "rust/binding/src").rglob("*.rs"))
    names = {*re.findall(r'"(flocktime\._common\.\w+)"', source), *re.findall(r'\.import\("([\w.]+)"', source)}
    assert "flocktime._common.compiled_classes" in names
    assert names <= visible_imports(_backend)


def test_the_patches_and_commands_are_visible() -> None:
    """Both are imported by name, only when they are needed."""
    patches = {f"{patching.__package__}.libraries.{each.partition(':')[0]}" for each in patching._LIBRARIES.values()}
    assert patches <= visible_imports(libraries)
    assert {main._module_of(command).__name__ for command in main.COMMANDS} <= visible_imports(main)


def test_a_frozen_program_does_not_start_itself(monkeypatch: pytest.MonkeyPatch) -> None:
    """Under a seccomp filter, the pure-Python backend tries ``adjtimex`` in another interpreter, but there is none."""
    monkeypatch.setattr(sys, "frozen", True, raising=False)
    monkeypatch.setattr(subprocess, "run", run := Mock())
    assert not kernel_clock._other_survives()
    run.assert_not_called()


@pytest.mark.processes
def test_a_frozen_program_runs(tmp_path: Path) -> None:
    """It can use both backends, ``instrument()`` and the files of the live page."""
    pytest.importorskip("PyInstaller")
    (tmp_path / "app.py").write_text(PROGRAM)
    options = [f"--exclude-module={name}" for name in UNUSED]
    environment = os.environ | {"PYINSTALLER_CONFIG_DIR": str(tmp_path / "cache")}
    command = ["-m", "PyInstaller", "--log-level=ERROR", *options, "app.py"]
    run_python(*command, cwd=tmp_path, env=environment)
    for pure, backend in ((os.environ.get("FLOCKTIME_PURE", ""), _backend.BACKEND), ("1", "pure")):
        output = subprocess.check_output(
            [tmp_path / "dist/app/app"], env=os.environ | {"FLOCKTIME_PURE": pure}, text=True
        )
        assert output.strip() == backend
