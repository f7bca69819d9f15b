"""TCP addresses on the command line, and connections with one deadline for everything that is sent and received."""

from __future__ import annotations

import argparse
import io
import math
import re
import socket
import time
from typing import Any, Final, NamedTuple

from flocktime.events._waiting import Deadline
from flocktime.web._files import is_loopback

#: The URL of a node's live page, or of its status: a host, perhaps with a port.
_PAGE: Final = re.compile(r"http://([^/?#]+?(:\d+)?)(?:/(?:status)?)?(?:[?#].*)?", re.IGNORECASE)
#: How long a writer waits after the connection has accepted nothing.
_PAUSE_S: Final = 0.01


class Address(NamedTuple):
    """A host, without brackets, and a port."""

    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def is_loopback(self) -> bool:
        """Whether only this machine can reach it. Host names other than ``localhost`` count as reachable."""
        return is_loopback(self.host)


def parse_address(text: str) -> Address:
    """``HOST:PORT``, ``[IPV6]:PORT``, ``:PORT`` or ``PORT``, for ``argparse``. The default host is this machine.

    The URL of a node's live page or status has the same meaning.
    """
    given = text
    if page := _PAGE.fullmatch(text):
        text = page[1] if page[2] else f"{page[1]}:80"
    host, _, port = text.rpartition(":")
    name = host.removeprefix("[").removesuffix("]")
    in_brackets = host.startswith("[") and host.endswith("]")
    if (":" in name and not in_brackets) or not port.isascii() or not port.isdigit() or len(port) > 5:
        raise argparse.ArgumentTypeError(f"must be HOST:PORT, with IPv6 in brackets, or PORT alone, got {given[:80]!a}")
    if int(port) > 65535:
        raise argparse.ArgumentTypeError(f"a port must be from 0 to 65535, got {port}")
    try:
        name.encode("idna")  # as for the lookup
        is_host_name = name.isprintable() and not any(each.isspace() or each in "/@?#" for each in name)
    except UnicodeError:
        is_host_name = False
    if not is_host_name:
        raise argparse.ArgumentTypeError(f"not a host name: {name[:80]!a}")
    return Address(name or "127.0.0.1", int(port))


def connect(address: Address, deadline: Deadline) -> socket.socket:
    """Connect to the first IP address of a host that accepts. The deadline covers all attempts, but not the DNS lookup.

    Raises:
        OSError: no address accepts; the latest reason. ``TimeoutError``: the deadline has passed.
    """
    refusal: OSError = OSError("the name has no address")
    for *_, found in socket.getaddrinfo(address.host, address.port, type=socket.SOCK_STREAM):
        try:
            return socket.create_connection((str(found[0]), address.port), _left_s(deadline))
        except OSError as error:
            refusal = error
    raise refusal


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
