"""The locks in ``PAGE.member``, which elect the embedded member of a host page, and let a node replace that member.

They are ``lockf`` locks: the kernel releases them when their process ends, and forked children do not inherit them.
The host page itself ensures that only one member publishes, so a lost lock does no harm.
The file contains the token with which the latest holder published, so the next holder knows which publisher has ended.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Final

from flocktime._process.monotonic import monotonic

if sys.platform != "win32":
    import fcntl

#: The bytes of the file that the member and a node lock.
_MEMBER, _NODE = 0, 1
_TOKEN_BYTES: Final = 8
_HANDOVER_S: Final = 10.0
_POLL_S: Final = 0.05


class MemberLock:
    """The lock of the embedded member. Its file is open only while the lock is held, because a daemon closes all files."""

    def __init__(self, page: Path) -> None:
        self._path = _lock_path(page)
        self._descriptor: int | None = None

    def acquire(self) -> bool:
        """Try to get the lock, without waiting. Returns whether this process holds it."""
        if self._descriptor is None:
            descriptor = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o660)
            try:
                if _try_lock(descriptor, _MEMBER):
                    self._descriptor = descriptor
            finally:
                if self._descriptor is None:
                    os.close(descriptor)
        return self._descriptor is not None

    @property
    def is_held(self) -> bool:
        """Whether this process holds the lock."""
        return self._descriptor is not None

    def is_held_elsewhere(self) -> bool:
        """Whether another process holds the lock. This process must not, because closing the file would release it."""
        with suppress(OSError), self._path.open("rb") as file:  # usually there is no such file
            try:
                os.lockf(file.fileno(), os.F_TEST, 1)
            except (BlockingIOError, PermissionError):
                return True
        return False

    def read_token(self) -> int:
        """The token of the latest member that held the lock, or 0. This process holds the lock."""
        assert self._descriptor is not None
        return int.from_bytes(os.pread(self._descriptor, _TOKEN_BYTES, 0))

    def write_token(self, token: int) -> None:
        """Leave this member's token for the next holder. If that fails, a successor waits five rounds after a kill."""
        assert self._descriptor is not None
        with suppress(OSError):
            # The program may have closed all files, and reused the descriptor.
            if os.path.samestat(os.fstat(self._descriptor), self._path.stat()):
                os.pwrite(self._descriptor, token.to_bytes(_TOKEN_BYTES), 0)

    def is_wanted_by_node(self) -> bool:
        """Whether a node waits for the lock, which this process holds."""
        assert self._descriptor is not None
        if not _try_lock(self._descriptor, _NODE):
            return True
        fcntl.lockf(self._descriptor, fcntl.LOCK_UN, 1, _NODE)
        return False

    def release(self) -> None:
        """Release the lock if it is held."""
        descriptor, self._descriptor = self._descriptor, None
        if descriptor is not None:
            with suppress(OSError):  # the program may have closed all files
                os.close(descriptor)


@contextmanager
def without_embedded_member(page: Path) -> Iterator[None]:
    """Make the embedded member of a host page leave, and keep others from starting. Otherwise a node could never restart."""
    with ExitStack() as stack:
        with suppress(OSError):  # usually there is no such file
            file = stack.enter_context(_lock_path(page).open("r+b"))
            deadline_s = monotonic() + _HANDOVER_S
            for byte in (_NODE, _MEMBER):
                while not _try_lock(file.fileno(), byte) and monotonic() < deadline_s:
                    time.sleep(_POLL_S)
        yield


def _lock_path(page: Path) -> Path:
    return Path(f"{os.path.realpath(page)}.member")


def _try_lock(descriptor: int, byte: int) -> bool:
    try:
        fcntl.lockf(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, byte)
    except (BlockingIOError, PermissionError):
        return False
    return True
