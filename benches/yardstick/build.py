"""Compile and load the C yardstick for the interpreter that is running.

Nothing is kept: each run compiles anew (well under a second) into a temporary directory, so that a figure never comes
from a stale binary or from another interpreter's headers.
"""

from __future__ import annotations

import importlib.util
import platform
import sysconfig
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from tests.campaigns.common.compiler import BuildError, compile_shared

if TYPE_CHECKING:
    from types import ModuleType

__all__ = ["load_reference"]

HERE = Path(__file__).resolve().parent


def load_reference() -> ModuleType:
    """The yardstick as a module: ``now()``, ``update(stamp)`` and ``Stamp``."""
    include = Path(sysconfig.get_path("include"))
    if not (include / "Python.h").is_file():
        raise BuildError(f"the headers of this interpreter are not installed: no Python.h in {include}")
    with tempfile.TemporaryDirectory(prefix="yardstick-") as directory:
        built = Path(directory) / f"reference{sysconfig.get_config_var('EXT_SUFFIX')}"
        compile_shared(HERE / "reference.c", built, [f"-I{include}", *_wide_swap()])
        return _load("reference", built)  # stays mapped after its file is gone


def _wide_swap() -> list[str]:
    """The flag for a 128-bit compare-and-swap in one instruction; other processors need none or do not have it."""
    return ["-mcx16"] if platform.machine().lower() in {"x86_64", "amd64"} else []


def _load(name: str, path: Path) -> ModuleType:
    spec = importlib.util.spec_from_file_location(name, path)
    if spec is None or spec.loader is None:
        raise BuildError(f"{path.name} is no extension module to this interpreter")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module
