"""Sets the wall clock of this process, if ``wall_step.c`` is preloaded."""

from __future__ import annotations

import ctypes
import os
import sys
from typing import TYPE_CHECKING

from tests.campaigns.common.compiler import BuildError, compile_shared

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["build", "hold", "is_movable", "preloaded", "shift"]


def build(source: Path, directory: Path) -> Path:
    """Compile the library. It uses ``LD_PRELOAD`` and system calls of Linux."""
    if sys.platform != "linux":
        raise BuildError(f"moving the wall clock needs Linux, this is {sys.platform}")
    built = directory / "wall_step.so"
    compile_shared(source, built)
    return built


def preloaded(library: Path) -> dict[str, str]:
    """Return the environment for a process whose wall clock can be set."""
    return {**os.environ, "LD_PRELOAD": str(library)}


def is_movable() -> bool:
    """Whether the wall clock of this process can be set."""
    return hasattr(ctypes.CDLL(None), "wall_shift")


def shift(seconds: float) -> None:
    """Set the wall clock to real time plus this offset."""
    ctypes.CDLL(None).wall_shift(ctypes.c_int64(round(seconds * 1e9)))


def hold(on: bool) -> None:
    """Stop the wall clock, or let it continue."""
    ctypes.CDLL(None).wall_hold(ctypes.c_int(on))
