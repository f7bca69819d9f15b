"""Reads the lease records of a page as ``docs/development/host-page-format.md`` specifies them, without flocktime's code.

It also reads a word of the shared memory, at the offset of ``host_page/live.rs``.
"""

from __future__ import annotations

import hashlib
import mmap
import os
import struct
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable

__all__ = [
    "BLOCK", "BOUND_AT", "CONFIRMED_AT", "RECORDS_AT", "SEQUENCE_AT", "SIZE", "Record", "blocks", "confirmed", "confirmed_bound",
    "latest", "mapped", "memory", "record",
]  # fmt: skip

BLOCK, SIZE = 4096, 12288
RECORDS_AT = (4096, 8192)
#: Offsets in a record, after the magic number and the page's identity.
SEQUENCE_AT, BOUND_AT, MEMORY_AT = 32, 40, 68
#: The offset in memory of the sequence number of the latest durable record.
CONFIRMED_AT = 8
MAGIC = b"flocktime lease\n"
DIGEST = 32


@dataclass(frozen=True, slots=True)
class Record:
    """A lease record. The upper eight bytes of every timestamp must be below ``bound``."""

    at: int
    sequence: int
    bound: bytes
    process: int
    memory: Path


def latest(path: Path) -> Record | None:
    """The valid record with the highest sequence number."""
    found = [record(block, at) for at, block in blocks(path).items()]
    return max((one for one in found if one is not None), key=lambda one: one.sequence, default=None)


def blocks(path: Path) -> dict[int, bytes]:
    """The bytes of both records, by offset."""
    file = os.open(path, os.O_RDONLY)
    try:
        return {at: os.pread(file, BLOCK, at) for at in RECORDS_AT}
    finally:
        os.close(file)


def record(block: bytes, at: int) -> Record | None:
    """Parse a record. ``None`` if it is damaged."""
    if not block.startswith(MAGIC) or hashlib.sha256(block[:-DIGEST]).digest() != block[-DIGEST:]:
        return None
    sequence, bound = struct.unpack_from(">Q8s", block, SEQUENCE_AT)
    (process,) = struct.unpack_from(">I", block, BOUND_AT + 24)
    memory = Path("/dev/shm/flocktime-" + block[MEMORY_AT : MEMORY_AT + 16].hex())
    return Record(at, sequence, bound, process, memory)


def memory(path: Path) -> Path | None:
    """The file of the shared memory. ``None`` if there is none."""
    record = latest(path)
    return record.memory if record is not None and record.memory.exists() else None


def confirmed(path: Path) -> int | None:
    """The sequence number of the latest durable record. ``None`` without shared memory."""
    shared = memory(path)
    if shared is None:
        return None
    number = shared.read_bytes()[CONFIRMED_AT : CONFIRMED_AT + 8]
    return int.from_bytes(number, sys.byteorder)


def mapped(path: Path) -> mmap.mmap:
    """The file, mapped for reading."""
    with path.open("rb") as file:
        return mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)


def confirmed_bound(page: mmap.mmap | bytearray, shared: mmap.mmap | bytearray) -> Callable[[], bytes]:
    """A function that returns the bound of the latest durable record, fast enough to be called after each timestamp.

    ``shared`` is the shared memory.

    If there is no such record, the bound is empty, and all timestamps are beyond it.
    """
    words, records = memoryview(shared).cast("Q"), [(at + SEQUENCE_AT, at + BOUND_AT) for at in RECORDS_AT]
    known, bound = -1, b""

    def read() -> bytes:
        nonlocal known, bound
        while (number := words[CONFIRMED_AT // 8]) != known:
            sequence = number.to_bytes(8, "big")
            found = next((page[at : at + 8] for where, at in records if page[where : where + 8] == sequence), b"")
            if words[CONFIRMED_AT // 8] != number:
                continue  # the record may have been overwritten, which happens only after another one was confirmed
            if not found:
                return b""
            known, bound = number, bytes(found)
        return bound

    return read
