"""Tells callers in private networks from strangers, by the addresses that a request has come from or through."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import lru_cache
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address
from typing import Any, Final

Address = IPv4Address | IPv6Address
Network = IPv4Network | IPv6Network

#: The headers in which proxies pass on the addresses of earlier callers.
_FORWARDING: Final = ("x-forwarded-for", "x-real-ip", "forwarded")
_NAMES: Final = frozenset([*_FORWARDING, *(name.encode() for name in _FORWARDING)])
_VARIABLES: Final = tuple(f"HTTP_{name.upper().replace('-', '_')}" for name in _FORWARDING)
#: No address is longer, even with a port and a zone.
_MAX_CHARACTERS: Final = 80


def public_caller(sender: str | None, forwarded: Iterable[str], own: Iterable[Network] = ()) -> Address | None:
    """Return the first public address that a request has come from or through, unless it is in one of the ``own`` networks."""
    entries = [sender or ""]
    for header in forwarded:
        entries += re.split("[,;]", header)
    for entry in entries:
        address = _public_address(entry.strip()[:_MAX_CHARACTERS])
        if address is not None and not any(address in network for network in own):
            return address
    return None


def forwarded_in_pairs(headers: Iterable[tuple[Any, Any]]) -> list[str]:
    """Return the values of the forwarding headers among pairs of ``str`` or ``bytes``."""
    return [text_of(value) for name, value in headers if name.lower() in _NAMES]


def forwarded_in_environ(environ: Mapping[str, Any]) -> list[str]:
    """Return the values of the forwarding headers in a WSGI environ."""
    return [environ[name] for name in _VARIABLES if name in environ]


def text_of(value: object) -> str:
    """Return the value of a header as text."""
    return value.decode("latin-1") if isinstance(value, bytes) else str(value)


def address_of(text: str) -> Address | None:
    """Parse an IP address, which may have brackets and a port. Returns ``None`` for anything else."""
    for candidate in (text, text.rpartition(":")[0]):
        with suppress(ValueError):
            address = ip_address(candidate.removeprefix("[").removesuffix("]"))
            return getattr(address, "ipv4_mapped", None) or address
    return None


@lru_cache(maxsize=1024)
def _public_address(entry: str) -> Address | None:
    address = address_of(entry.lower().removeprefix("for=").strip('"'))
    return address if address is not None and address.is_global else None
