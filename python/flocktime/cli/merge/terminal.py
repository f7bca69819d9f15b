"""The terminal output of ``flocktime merge``: a colour for each source."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterable
from typing import Final

from flocktime._logs.wrappers import Prefix, Wrapper

#: Red is left to the services' own errors.
_COLOURS: Final = (36, 33, 32, 35, 34, 96, 93, 92, 95, 94)


def has_colours() -> bool:
    """Whether the output goes to a terminal whose user accepts colours."""
    return sys.stdout.isatty() and not os.environ.get("NO_COLOR") and os.environ.get("TERM") != "dumb"


def may_be_paged() -> bool:
    """Whether the output goes into a pipe, whose reader may draw on the terminal of standard error."""
    return sys.stderr.isatty() and not sys.stdout.isatty() and not sys.stdout.seekable()


class Colours:
    """Colours the file name of each line, and the prefix of its pod, container or process."""

    def __init__(self, wrappers: Iterable[Wrapper], has_file_names: bool) -> None:
        self._patterns = list(dict.fromkeys(each.pattern for each in wrappers if isinstance(each, Prefix)))
        self._has_file_names = has_file_names
        self._of_source: dict[tuple[str, str], int] = {}

    def added(self, lines: bytes) -> bytes:
        """Return these lines with colours."""
        return "".join(map(self._coloured, lines.decode("latin-1").split("\n")[:-1])).encode("latin-1")

    def _coloured(self, line: str) -> str:
        end = line.find(" | ") + len(" | ") if self._has_file_names else 0
        file, source = line[:end], ""
        for pattern in self._patterns:
            found = pattern.match(f"\n{line[end:]}")
            if found and found["source"]:
                source, end = found["source"], len(line) - len(found["text"])
                break
        if end == 0:
            return f"{line}\n"
        colour = self._of_source.setdefault((file, source), _COLOURS[len(self._of_source) % len(_COLOURS)])
        return f"\x1b[{colour}m{line[:end]}\x1b[0m{line[end:]}\n"
