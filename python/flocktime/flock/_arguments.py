"""Checks of the arguments of a ``Flock``, and their conversion to the numbers that the member takes."""

from __future__ import annotations

import hashlib
import secrets
import socket
import sys
from collections.abc import Iterable
from datetime import timedelta
from pathlib import Path

from flocktime._backend import FlockMember
from flocktime._common.arguments import checked_str as check_str
from flocktime._common.arguments import seconds
from flocktime._common.errors import short_repr
from flocktime._process.log import logger
from flocktime.flock._keys import hide_secrets


def text(name: str, value: str | None) -> str | None:
    """The value, if it is ``None`` or can be encoded."""
    if value is None:
        return None
    try:
        check_str(name, value).encode()
    except UnicodeEncodeError:  # surrogates, which stand for bytes that were not UTF-8
        raise ValueError(f"{name} must be valid Unicode text, got {short_repr(value)}") from None
    return value


def check_no_url(name: str, value: str | None) -> None:
    """Raise ``ValueError`` for a URL, which the member would read as an odd host name."""
    if value is not None and "://" in value:
        raise ValueError(f"{name} takes addresses such as 'orders.example:7700', not URLs, got {short_repr(value)}")


def check_no_key(name: str, value: str | None) -> None:
    """Raise ``ValueError`` for a key in place of an address, before another error prints it."""
    if isinstance(value, str) and (hidden := hide_secrets(value)) != value:
        raise ValueError(f"{name} takes addresses of the form HOST:PORT, not cluster keys, got {short_repr(hidden)}")


def listen_address(listen: str) -> str:
    """The IP address and port that ``listen`` stands for. Raises ``FlockError`` if it cannot be resolved."""
    check_no_key("listen", listen)
    check_no_url("listen", text("listen", listen))
    return FlockMember.resolve(listen)


def anchor_ns(anchor: bool | float | timedelta | None) -> int | None:
    """The error bound of the OS clock as UTC, in nanoseconds.

    -1: it never counts as UTC. ``None``: the operating system decides.
    """
    if anchor is None:
        return None
    if anchor is False:
        return -1
    bound_s = 0.001 if anchor is True else seconds("anchor", anchor, 0, 1)
    if bound_s == 1:
        logger().warning("anchor=%r is an error bound of 1 s, which is too wide. For an anchor, pass True", anchor)
    elif bound_s == 0 and not isinstance(anchor, float | timedelta):
        logger().warning("anchor=%r trusts this OS clock as exact UTC. To distrust it, pass False", anchor)
    return round(1e9 * bound_s)


def flag(name: str, value: object) -> bool:
    """Return the truth of ``value``. Warn about text and ``None``, which are usually settings that were not converted."""
    if value is None or isinstance(value, str):
        logger().warning("%s=%s counts as %s. Pass True or False", name, short_repr(value), bool(value))
    return bool(value)


def peer_names(names: Iterable[str]) -> list[str]:
    """A list of ``host:port``. The member itself parses them."""
    if isinstance(names, str | bytes):  # an iterable of its characters
        raise TypeError("peers must be an iterable of 'host:port', not a single one")
    found = list(names)
    for name in found:
        if not isinstance(name, str):
            raise TypeError(f"peers must hold str 'host:port', not {type(name).__name__}")
        check_no_key("peers", name)
        text("an address among the peers", name)
        check_no_url("peers", name)
    return found


def identity(name: str | None, listen: str | None) -> tuple[str | None, int]:
    """The member's name and its ``origin``, the number that stands for the name in votes.

    Without a name and with port 0, the name follows from the address that will be bound, and the number is random:
    other processes of the host may have the same arguments.
    """
    if name == "":
        raise ValueError("name must not be empty, got '': members with the same name share one vote")
    if text("name", name) is None:
        if listen is None:
            name = f"{socket.gethostname()}/{Path(sys.argv[0]).name}/{secrets.token_hex(4)}"
        elif listen.rpartition(":")[2].strip("0"):
            name = f"{socket.gethostname()}/{listen}"
    origin = secrets.randbits(64) if name is None else int.from_bytes(hashlib.sha256(name.encode()).digest()[:8])
    return name, origin or 1
