"""Replaces functions of the C library in a child process."""

from __future__ import annotations

import shutil
import subprocess
import sys
from pathlib import Path

import pytest


def preloaded(folder: Path, source: str) -> Path:
    """A library of this C code, for ``LD_PRELOAD``: it replaces functions of the C library. Skips without Linux or a compiler."""
    compiler = shutil.which("cc")
    if sys.platform != "linux" or compiler is None:
        pytest.skip("it needs Linux and a C compiler")
    code, library = folder / "preloaded.c", folder / "preloaded.so"
    code.write_text(source, encoding="utf-8")
    subprocess.run([compiler, "-shared", "-fPIC", "-o", library, code, "-ldl"], check=True)
    return library
