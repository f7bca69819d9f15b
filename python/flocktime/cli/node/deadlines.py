"""Streams with one deadline for a whole request and its response, so that a slow client cannot keep a thread of the server."""

from __future__ import annotations

import io
import math
import socket
import time
from typing import Any, Final

from flocktime._process.deadline import Deadline

#: How long a writer waits after the connection has accepted nothing.
_PAUSE_S: Final = 0.01


class DeadlineReader(io.RawIOBase):
    """Reads from a connection until a deadline, then raises ``TimeoutError``, however slowly the data arrives.

    After ``most_bytes`` it raises ``ConnectionError``.
    """

    def __init__(self, connection: socket.socket, deadline: Deadline, most_bytes: float = math.inf) -> None:
        self._connection = connection
        self._deadline = deadline
        self._left_bytes = most_bytes

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        self._connection.settimeout(_left_s(self._deadline))
        received = self._connection.recv_into(buffer)
        self._left_bytes -= received
        if self._left_bytes < 0:
            raise ConnectionError("the other side sends more than is allowed")
        return received


class DeadlineWriter(io.BufferedIOBase):
    """Writes all data to a connection. Raises ``TimeoutError`` if it would have to wait beyond a deadline.

    It pauses between attempts. ``sendall`` would spin while the kernel reports the connection as writable, but accepts nothing.
    """

    def __init__(self, connection: socket.socket, deadline: Deadline) -> None:
        self._connection = connection
        self._deadline = deadline

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        self._connection.setblocking(False)
        unsent = memoryview(data)
        while unsent:
            try:
                sent = self._connection.send(unsent)
            except BlockingIOError:
                time.sleep(min(_PAUSE_S, _left_s(self._deadline)))
            else:
                unsent = unsent[sent:]
        return len(data)


def _left_s(deadline: Deadline) -> float:
    left_s = deadline.left()
    if not left_s:
        raise TimeoutError("timed out")
    return left_s
