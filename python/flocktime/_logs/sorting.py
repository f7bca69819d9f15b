"""A stable external merge sort of keyed lines: sorted *runs* go to a temporary file, and are merged from there.

A run keeps growing as long as new lines sort after its last line. Logs are nearly sorted, so most files become a single run.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from functools import partial
from itertools import batched, pairwise
from tempfile import TemporaryFile
from typing import IO, Final, Self

from flocktime._backend import sort_keyed
from flocktime._logs.places import KEY_BYTES

#: A batch is sorted once at least this many bytes are waiting. About the last quarter of the batch is held back, because later
#: lines may sort before it.
BATCH_BYTES: Final = 1 << 20
#: The maximum number of runs that are merged at once. Each run has a read buffer in memory, called its *window*.
MAX_RUNS: Final = 64
WINDOW_BYTES: Final = 128 << 10
_KEPT_BYTES: Final = 16 << 20


class Sorter:
    """Sorts keyed lines. Lines with equal keys stay in the order in which they were added.

    As a context manager, it removes its temporary files.
    """

    def __init__(
        self, batch_bytes: int = BATCH_BYTES, max_runs: int = MAX_RUNS, window_bytes: int = WINDOW_BYTES
    ) -> None:
        self._batch_bytes, self._max_runs, self._window_bytes = batch_bytes, max_runs, window_bytes
        # Allocate and free a large block. After that, glibc keeps more freed memory instead of returning it to the kernel, so
        # the buffers for each batch cause fewer page faults.
        bytes(_KEPT_BYTES)
        self._waiting: list[bytes] = []
        self._waiting_bytes = 0
        self._files = ExitStack()
        self._file: IO[bytes] | None = None
        #: The byte offset in the file at which each run begins.
        self._starts: list[int] = []
        #: The key of the last line in the last run.
        self._last_key = b""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._files.close()

    def add(self, keyed: bytes) -> None:
        """Add keyed lines."""
        self._waiting.append(keyed)
        self._waiting_bytes += len(keyed)
        if self._waiting_bytes >= self._batch_bytes:
            batch = sort_keyed(b"".join(self._waiting))
            end = batch.index(b"\n", len(batch) * 3 // 4) + 1
            self._write(batch[:end])
            self._waiting, self._waiting_bytes = [batch[end:]], len(batch) - end

    def sorted(self) -> Iterator[bytes]:
        """Yield all keyed lines in order, many at a time."""
        batch = sort_keyed(b"".join(self._waiting))
        if self._file is None:
            yield batch
            return
        self._write(batch)
        while True:
            file = self._file
            runs = list(pairwise([*self._starts, file.tell()]))
            if len(runs) <= self._max_runs:
                break
            self._file, self._starts = self._new_file(), []
            for group in batched(runs, self._max_runs, strict=False):
                for batch in self._merged(file, group):
                    self._write(batch)
            file.close()
        yield from self._merged(file, runs)

    def _write(self, batch: bytes) -> None:
        """Append sorted lines to the last run, or begin a new run with them."""
        if not batch:
            return
        self._file = self._file or self._new_file()
        if not self._starts or _key_at(batch, 0) < self._last_key:
            self._starts.append(self._file.tell())
        self._file.write(batch)
        self._last_key = _key_at(batch, len(batch) - 1)

    def _new_file(self) -> IO[bytes]:
        return self._files.enter_context(TemporaryFile())

    def _merged(self, file: IO[bytes], spans: Iterable[tuple[int, int]]) -> Iterator[bytes]:
        """Merge the runs at the byte ranges ``spans``.

        Each step finds the window with the smallest last key, takes the lines up to that key from all windows, and sorts them.
        """
        runs = [_Run(file, start, end, self._window_bytes) for start, end in spans]
        while runs := [run for run in runs if run.refill()]:
            limit, limiting = min((run.last_key, index) for index, run in enumerate(runs))
            # The window of ``runs[limiting]`` ends with the key ``limit``, and more lines with that key may still be on disk.
            # A stable sort must emit those lines first, so later runs hold back their own lines with that key.
            parts = [run.take(limit, inclusive=index <= limiting) for index, run in enumerate(runs)]
            yield sort_keyed(b"".join(parts))


class _Run:
    """A buffered reader for one sorted run. Its buffer, the *window*, contains only whole lines."""

    def __init__(self, file: IO[bytes], start: int, end: int, window_bytes: int) -> None:
        self._file, self._position, self._end, self._window_bytes = file, start, end, window_bytes
        self._window = b""
        self.last_key = b""

    def refill(self) -> bool:
        """Fill the window if it is half empty. Returns whether the run still has lines."""
        if 2 * len(self._window) < self._window_bytes and self._position < self._end:
            self._file.seek(self._position)
            more = self._file.read(min(self._window_bytes - len(self._window), self._end - self._position))
            rest_of_line = b"" if more.endswith(b"\n") else self._file.readline()
            self._window += more + rest_of_line
            self._position = self._file.tell()
            self.last_key = _key_at(self._window, len(self._window) - 1)
        return bool(self._window)

    def take(self, limit: bytes, *, inclusive: bool) -> bytes:
        """Remove and return the window's lines up to the key ``limit``."""
        if _key_at(self._window, 0) > limit:
            return b""
        bisect = bisect_right if inclusive else bisect_left
        end = bisect(range(len(self._window)), limit, key=partial(_key_at, self._window))
        taken, self._window = self._window[:end], self._window[end:]
        return taken


def _key_at(keyed: bytes, position: int) -> bytes:
    """The key of the line that contains a position."""
    start = keyed.rfind(b"\n", 0, position) + 1
    return keyed[start : start + KEY_BYTES]
