"""The timestamps that a process has issued, in a memory-mapped file that survives the process.

A process records each timestamp before it continues. A kill can therefore lose only one timestamp, which no process has seen.
"""

from __future__ import annotations

import mmap
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

__all__ = ["CAPACITY", "HEADER", "STAMP", "Journal"]

#: Bytes of a timestamp, and of the header: 64-bit words whose meaning depends on the workload.
STAMP, HEADER = 16, 4096
#: The default capacity. The file is sparse.
CAPACITY = 1 << 20
STARTED = 0


class Journal:
    """A sequence of timestamps, followed by zeros. One process writes it, and others may read it at the same time."""

    def __init__(self, path: Path, capacity: int = CAPACITY) -> None:
        self.path, self.capacity = path, capacity
        with path.open("a+b") as file:
            file.truncate(HEADER + capacity * STAMP)
            self.memory = mmap.mmap(file.fileno(), 0)
        self._words = memoryview(self.memory)[:HEADER].cast("Q")

    def __getitem__(self, word: int) -> int:
        return self._words[word]

    def __setitem__(self, word: int, value: int) -> None:
        self._words[word] = value

    def noting(self, start: int = 0) -> Callable[[bytes], None]:
        """A function that appends a timestamp. It raises ``IndexError`` if the journal is full."""
        memory, at, end = self.memory, HEADER + start * STAMP, len(self.memory)

        def note(stamp: bytes) -> None:
            nonlocal at
            behind = at + STAMP
            if behind > end:
                raise IndexError("the journal is full")
            memory[at:behind] = stamp
            at = behind

        return note

    def __len__(self) -> int:
        """The number of timestamps, by binary search for the first zero."""
        memory, low, high = self.memory, 0, self.capacity
        while low < high:
            middle = (low + high) // 2
            at = HEADER + middle * STAMP
            if any(memory[at : at + STAMP]):
                low = middle + 1
            else:
                high = middle
        return low

    def latest(self) -> bytes:
        """The last timestamp, or zero, which is below all timestamps."""
        at = HEADER + (len(self) - 1) * STAMP
        return self.memory[at : at + STAMP] if at >= HEADER else bytes(STAMP)

    def stamps(self) -> list[bytes]:
        data = self.memory[HEADER : HEADER + len(self) * STAMP]
        return [data[at : at + STAMP] for at in range(0, len(data), STAMP)]

    def close(self) -> None:
        """Remove the file. Other processes can still use their mappings."""
        self._words.release()
        self.memory.close()
        self.path.unlink(missing_ok=True)
