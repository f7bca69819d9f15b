"""Memory of an empty buffer with capacity 65,536: ``python -m benches.python.buffer_memory``.

It is the growth of a new interpreter's resident memory, including clocks and Python objects. Linux only.
Each buffer has once been full, because a new buffer only reserves its memory.
"""

from __future__ import annotations

import subprocess
import sys

from tests.campaigns.common.processes import ROOT, resident_bytes

__all__ = ["CAPACITY", "measure"]

CAPACITY = 65_536
#: Enough that the granularity of the allocator does not matter.
BUFFERS = 32


def measure() -> float:
    """Return the bytes of one buffer, measured in a new process."""
    command = [sys.executable, "-m", "benches.python.buffer_memory"]
    ran = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True)
    return float(ran.stdout)


def _bytes_each() -> float:
    from flocktime import EventBuffer

    EventBuffer(CAPACITY).push(None)  # allocates what all buffers share
    before = resident_bytes()
    kept = [EventBuffer(CAPACITY) for _ in range(BUFFERS)]
    for buffer in kept:
        buffer.push_many([None] * CAPACITY)
        buffer.drain()
    return (resident_bytes() - before) / len(kept)


if __name__ == "__main__":
    print(_bytes_each())
