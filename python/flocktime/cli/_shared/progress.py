"""Shows the progress of a long command on a terminal."""

from __future__ import annotations

import sys
from typing import Final, Self

from flocktime._process.monotonic import monotonic

_FIRST_AFTER_S: Final = 1.0
_EVERY_S: Final = 0.2


class Progress:
    """One line on standard error, if that is a terminal and the work takes long. A ``with`` block removes it at its end."""

    def __init__(self, *, wanted: bool = True) -> None:
        self._is_wanted = wanted and sys.stderr.isatty()
        self._next_s = monotonic() + _FIRST_AFTER_S
        self._width = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.clear()

    def show(self, text: str, *, at_once: bool = False) -> None:
        """Replace the line, unless it has just been written. Pass ``at_once`` before a step that reports no progress."""
        if self._is_wanted and (at_once or monotonic() >= self._next_s):
            self._next_s, self._width = monotonic() + _EVERY_S, max(self._width, len(text))
            print(text.ljust(self._width), end="\r", file=sys.stderr, flush=True)

    def clear(self) -> None:
        """Remove the line."""
        if self._width:
            print(" " * self._width, end="\r", file=sys.stderr, flush=True)
            self._width = 0
