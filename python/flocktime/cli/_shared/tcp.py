"""TCP addresses on the command line."""

from __future__ import annotations

import argparse
import re
from typing import Final, NamedTuple

from flocktime._parsing.addresses import join_address, split_address
from flocktime.web._files import is_loopback

#: The URL of a node's live page, or of its status: a host, perhaps with a port.
_PAGE: Final = re.compile(r"http://([^/?#]+?(:\d+)?)(?:/(?:status)?)?(?:[?#].*)?", re.IGNORECASE)


class Address(NamedTuple):
    """A host, without brackets, and a port."""

    host: str
    port: int

    def __str__(self) -> str:
        return join_address(self.host, self.port)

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
    name, port = split_address(text if ":" in text else f":{text}")
    if not port.isdigit() or len(port) > 5:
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
