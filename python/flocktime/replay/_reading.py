"""Choose between the two trace readers.

The fast path is the compiled reader, which accepts only OTLP JSON lines, in files of any size. The fallback is the Python reader,
which accepts every format, enforces ``Limits``, and reports what is wrong with a file.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from flocktime._backend import BACKEND
from flocktime.replay._formats._otlp_lines import Unsuited, exceeds
from flocktime.replay._formats.text import FilePath, files_of
from flocktime.replay._recording import Limits

#: The fast path is worthwhile if the files total at least this many bytes, on disk or after decompression.
#: For other inputs, either reader is fast enough.
LONG: Final = 1 << 20
#: The maximum number of files for the compiled reader, which stores a file's index in two bytes.
MAX_FILES: Final = 65_535


def is_long(files: Sequence[FilePath]) -> bool:
    """Return whether the files are large enough for the fast path, either on disk or after decompression."""
    return sum(Path(file).stat().st_size for file in files) >= LONG or exceeds(files, LONG)


def read_traces[T](
    paths: Sequence[FilePath],
    limits: Limits | None,
    fast_path: Callable[[], T],
    fallback: Callable[[], T],
    *,
    also_short: bool = False,
) -> T:
    """Read files or folders with ``fast_path`` if it is suitable, and otherwise with ``fallback``.

    The fast path is skipped if ``limits`` is given. It is also skipped for small inputs, unless ``also_short`` is true.
    """
    with suppress(Unsuited, OSError):
        files = files_of(paths)
        is_possible = (
            BACKEND == "compiled" and limits is None and len(files) <= MAX_FILES and all(map(os.path.isfile, files))
        )
        if is_possible and (also_short or is_long(files)):
            return fast_path()
    return fallback()
