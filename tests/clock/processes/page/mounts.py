"""Temporary file systems that are small, read-only or broken. They need Linux and root."""

from __future__ import annotations

import fcntl
import os
import shutil
import struct
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

__all__ = ["break_disk", "failing_disk", "in_memory", "run"]

#: ``EXT4_IOC_SHUTDOWN``, which is also ``XFS_IOC_GOINGDOWN``.
#: Afterwards the file system refuses all operations, as if its disk had failed.
SHUTDOWN = (2 << 30) | (4 << 16) | (ord("X") << 8) | 125
WITHOUT_FLUSHING = 2


def run(*command: str | Path) -> None:
    """Run a command that needs root. If it fails, the test is skipped with the reason."""
    if shutil.which(str(command[0])) is None:
        pytest.skip(f"{command[0]} is not installed")
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False)
    if done.returncode != 0:
        pytest.skip(f"{command[0]} is refused: {done.stderr.strip()}")


@contextmanager
def in_memory(where: Path, options: str) -> Iterator[Path]:
    """Mount a file system in memory."""
    where.mkdir()
    run("mount", "-t", "tmpfs", "-o", options, "flocktime-test", where)
    try:
        yield where
    finally:
        subprocess.run(["umount", "--lazy", str(where)], check=False)


@contextmanager
def failing_disk(where: Path, file_system: str = "ext4") -> Iterator[Path]:
    """Mount a file system on its own disk. It works until ``break_disk``."""
    image = where.with_name("image")
    with image.open("wb") as file:
        file.truncate(320 << 20)  # XFS needs 300 MB. The image is sparse.
    run(f"mkfs.{file_system}", "-q", image)
    where.mkdir()
    run("mount", "-o", "loop", image, where)
    try:
        yield where
    finally:
        subprocess.run(["umount", "--lazy", str(where)], check=False)


def break_disk(where: Path) -> None:
    """Make all later writes and syncs fail."""
    directory = os.open(where, os.O_RDONLY)
    try:
        fcntl.ioctl(directory, SHUTDOWN, struct.pack("I", WITHOUT_FLUSHING))
    except OSError as refused:
        pytest.skip(f"the file system cannot be shut down: {refused}")
    finally:
        os.close(directory)
