"""Compile a C file into a shared library."""

from __future__ import annotations

import os
import shutil
import subprocess
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

__all__ = ["BuildError", "compile_shared"]

#: A compiler that takes longer than this on a page of C hangs.
COMPILE_SECONDS = 60


class BuildError(Exception):
    """The file cannot be compiled here; the message says what is missing or what the compiler said."""


def compile_shared(source: Path, built: Path, flags: Sequence[str] = ()) -> None:
    """One C file into one shared library, ``-O3 -shared -fPIC`` and what else is asked for."""
    command = [_compiler(), "-O3", *flags, "-shared", "-fPIC", "-o", str(built), str(source)]
    try:
        done = subprocess.run(command, capture_output=True, text=True, timeout=COMPILE_SECONDS, check=False)
    except subprocess.TimeoutExpired:
        raise BuildError(f"{command[0]} did not finish {source.name} within {COMPILE_SECONDS} s") from None
    if done.returncode != 0:
        raise BuildError(f"{' '.join(command)}\nfailed with {done.returncode}:\n{done.stderr.strip()}")


def _compiler() -> str:
    wanted = [os.environ["CC"]] if os.environ.get("CC") else ["cc", "gcc", "clang"]
    for name in wanted:
        found = shutil.which(name)
        if found is not None:
            return found
    raise BuildError(f"no C compiler: looked for {', '.join(wanted)} (set CC to name another)")
