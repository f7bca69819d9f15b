"""The package versions of a comparison."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from importlib.metadata import distributions
from pathlib import Path

from tests.campaigns.common.processes import HarnessError

__all__ = ["bytewax_python", "check_bytewax", "check_engines"]

HERE = Path(__file__).parent


def pinned(requirements: Path) -> dict[str, str]:
    """Return the versions in a file of requirements, by package."""
    lines = (line.partition("#")[0].strip() for line in requirements.read_text(encoding="utf-8").splitlines())
    return {name: version for name, _, version in (line.partition("==") for line in lines if line)}


def deviations(requirements: Path, folders: list[str]) -> list[str]:
    """Return the differences between the packages in these folders and a file of requirements, and how to remove them."""
    wrong = []
    for name, wanted in pinned(requirements).items():
        found = next((each.version for each in distributions(name=name, path=folders)), "nothing")
        if found != wanted:
            wrong.append(f"{name} {wanted} is needed, {found} is installed")
    return [*wrong, f"pip install -r {requirements}"] if wrong else []


def check_engines() -> None:
    """Raise ``HarnessError`` unless the measured versions of all stream engines but Bytewax are installed."""
    if wrong := deviations(HERE / "engines.txt", sys.path) + deviations(HERE / "engines-kafka.txt", sys.path):
        raise HarnessError("\n".join(wrong))


def bytewax_python() -> str:
    """Return the path of the interpreter that runs Bytewax, or raise ``HarnessError``."""
    python = shutil.which(os.environ.get("BYTEWAX_PYTHON", ""))
    if python is None:
        raise HarnessError("BYTEWAX_PYTHON must name a Python 3.12 with Bytewax: see benches/comparison/README.md")
    return str(Path(python).absolute())


def check_bytewax() -> None:
    """Raise ``HarnessError`` unless that interpreter has the measured versions of Bytewax and its drivers."""
    python = bytewax_python()
    folders = subprocess.check_output([python, "-c", "import sys; print(*sys.path, sep='\\n')"], text=True).splitlines()
    if wrong := deviations(HERE / "bytewax.txt", folders) + deviations(HERE / "engines-kafka.txt", folders):
        raise HarnessError("\n".join([f"In the environment of {python}:", *wrong]))
