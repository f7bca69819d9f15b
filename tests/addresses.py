"""Loopback addresses at which nothing answers. This process reserves them, so no other program gets them by chance."""

from __future__ import annotations

import atexit
import re
import socket
import sys
from functools import cache


@cache
def silent_peer(number: int = 0) -> str:
    """The address of a UDP socket that is never read. Each number has its own socket."""
    return _bound(socket.SOCK_DGRAM)


@cache
def refusing_server() -> str:
    """The address of a TCP socket that does not listen, so that connections are refused."""
    return _bound(socket.SOCK_STREAM)


def free_port() -> int:
    """A TCP port for a server that sets ``SO_REUSEADDR``. It is in TIME_WAIT, so no other test gets it for a minute."""
    with socket.create_server(("127.0.0.1", 0)) as probe, socket.create_connection(probe.getsockname()):
        probe.accept()[0].close()
        return probe.getsockname()[1]


def reserved_port() -> int:
    """Like ``free_port``, but no other test gets the port until this process ends, even while the server restarts."""
    if sys.platform != "linux":  # Only Linux lets a server listen on a port to which an idle socket is bound.
        return free_port()
    holder = socket.socket()
    atexit.register(holder.close)
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    return holder.getsockname()[1]


def with_own_peers(code: str) -> str:
    """Replace the fixed ports in the lists of peers of an example with those of silent peers."""

    def replace_list(peers: re.Match[str]) -> str:
        return re.sub(r"127\.0\.0\.1:(\d+)", lambda peer: silent_peer(int(peer[1])), peers[0])

    return re.sub(r'\["127\.0\.0\.1:[^\]]*\]', replace_list, code)


def _bound(kind: socket.SocketKind) -> str:
    bound = socket.socket(socket.AF_INET, kind)
    atexit.register(bound.close)
    bound.bind(("127.0.0.1", 0))
    return f"127.0.0.1:{bound.getsockname()[1]}"
