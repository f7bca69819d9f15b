"""The arguments that ``replay``, ``deskew`` and ``tail`` share."""

from __future__ import annotations

import argparse
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from flocktime import BACKEND
from flocktime.cli.console import progress_bar, whole, without_garbage_collection
from flocktime.replay import Limits
from flocktime.replay.formats.text import STDIN

#: Nothing was compared, so nothing is known: this must not look like an all-clear.
NOTHING_COMPARED: Final = 3

#: Bytes. Shorter files take less than a second in any way.
_LONG: Final = 1 << 20
MAX_EVENTS: Final = 999_999_999
MAX_MIB: Final = 1024  # a replay needs many times the size of the file in memory


def input_file(text: str) -> Path:
    """A log on the command line. ``-`` is standard input, and ``./-`` a file of that name."""
    return STDIN if text == "-" else Path(text)


@contextmanager
def reading_progress(options: argparse.Namespace, then: str = "comparing") -> Iterator[Callable[[int], object]]:
    """Show the progress of long logs on a terminal. Yields a function that takes the number of bytes of each piece.

    ``then`` names what is done after that. Meanwhile nothing searches for garbage: millions of objects are kept, and that
    would take a fifth of the time.
    """
    files = [path for path in options.files if os.path.isfile(path)]  # noqa: PTH113  # never raises
    total = sum(path.stat().st_size for path in files)
    is_pipe = STDIN in options.files and STDIN not in files
    done = 0
    with progress_bar("reading", None if is_pipe else total, then=then, wanted=not options.json, after_s=2) as report:

        def on_read(size: int) -> None:
            nonlocal done
            done += size
            report(done)

        with without_garbage_collection():
            yield on_read


def add_limits(parser: argparse.ArgumentParser) -> None:
    """Add the options that limit what is read."""
    parser.add_argument(
        "--max-events",
        type=whole(1, MAX_EVENTS),
        metavar="N",
        help="refuse logs with more events (default: 200000, but any number in OTLP lines)",
    )
    parser.add_argument(
        "--max-mib",
        type=whole(1, MAX_MIB),
        metavar="N",
        help=f"refuse larger files (default: 64 MiB, but any size of OTLP lines; at most {MAX_MIB})",
    )


def limits(options: argparse.Namespace) -> Limits:
    """The limits that were given, else the default ones."""
    given = {"max_mib": options.max_mib, "max_events": options.max_events}
    return Limits(**{name: value for name, value in given.items() if value is not None})


def may_be_lines(options: argparse.Namespace) -> bool:
    """Whether to try the compiled reader of OTLP lines, which has no limits. It is not worth it for short files."""
    has_limits = options.max_mib is not None or options.max_events is not None
    is_possible = BACKEND == "compiled" and not has_limits and all(map(os.path.isfile, options.files))
    return is_possible and sum(path.stat().st_size for path in options.files) >= _LONG
