"""Console helpers for all commands: numeric arguments, errors about missing packages, and output."""

from __future__ import annotations

import argparse
import gc
import math
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from rich.console import Console

PLOT_TYPES = (".png", ".svg")


class CommandError(Exception):
    """Ends a command: the message goes to standard error, and ``code`` is the exit code. 2: wrong usage or input."""

    code = 2


class MissingExtra(CommandError):
    """A package that the command needs is not installed; the message says what to install."""

    code = 3


def require(*packages: str) -> None:
    """Raise ``MissingExtra`` if a package is not installed."""
    for name in packages:
        if find_spec(name) is None:
            raise MissingExtra(f"needs {name}, which is not installed: pip install {name}")


def wide_console() -> Console:
    """Standard output, at least 120 columns wide if it is not a terminal, so that tables fit."""
    from rich.console import Console

    console = Console(highlight=False)
    if not console.is_terminal:
        console.width = max(console.width, 120)
    return console


@contextmanager
def without_garbage_collection() -> Iterator[None]:
    """Nothing searches for garbage meanwhile."""
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_enabled:
            gc.enable()


def check_writable(option: str, path: Path | None) -> None:
    """Refuse the file of an option that cannot be written, as far as that is known before the work begins."""
    if path is not None and (path.is_dir() or not path.absolute().parent.is_dir()):
        raise CommandError(f"{option} {path}: no file can be written there")


def picture(text: str) -> Path:
    """The type of an argument that names a chart to be written."""
    path = Path(text)
    if path.suffix.lower() not in PLOT_TYPES:
        raise argparse.ArgumentTypeError(f"must end with {' or '.join(PLOT_TYPES)}, got {text!r}")
    return path


def whole(least: int, most: int) -> Callable[[str], int]:
    """The type of an argument that is a whole number within these limits."""

    def read(text: str) -> int:
        if not (text.isascii() and text.isdigit() and len(text) <= 20 and least <= int(text) <= most):
            raise argparse.ArgumentTypeError(f"must be a whole number from {least} to {most}, got {text[:40]!a}")
        return int(text)

    return read


def number(least: float, most: float) -> Callable[[str], float]:
    """The type of an argument that is a number within these limits."""

    def read(text: str) -> float:
        try:
            value = float(text)
        except ValueError:
            value = math.nan
        if not least <= value <= most:
            raise argparse.ArgumentTypeError(f"must be from {least:g} to {most:g}, got {text[:40]!a}")
        return value

    return read
