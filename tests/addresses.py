"""Loopback addresses at which nothing answers. This process keeps their sockets open, so no other program can use them."""

from __future__ import annotations

import atexit
import re
import socket
from functools import cache


@cache
def silent_peer(number: int = 0) -> str:
    """The address of a UDP socket that is never read. Each number has its own socket."""
    return _bound(socket.SOCK_DGRAM)


@cache
def refusing_server() -> str:
    """The address of a TCP socket that does not listen, so that connections are refused."""
    return _bound(socket.SOCK_STREAM)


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
