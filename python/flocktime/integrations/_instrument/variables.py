"""The environment variables of ``instrument``, and their checks."""

from __future__ import annotations

import ipaddress
import math
import os
import re
import socket
from dataclasses import dataclass, field
from typing import Final

from flocktime._common.errors import InvalidKey
from flocktime._parsing.addresses import join_address, split_address
from flocktime._process.log import logger
from flocktime.flock._keys import checked_keys, hide_secrets, split_keys

_DEFAULT_PORT: Final = 7700
_DEFAULT_WAIT_S: Final = 10.0
_MAX_WAIT_S: Final = 3600
#: A member resolves at most so many names.
_MAX_PEERS: Final = 256
_MAX_NAME: Final = 253
_NAME: Final = re.compile(r"(?:[\w-]{1,63}\.)*[\w-]{1,63}\.?", re.ASCII)
_PORT: Final = re.compile(r"[0-9]{0,5}")
_FORM: Final = "HOST or HOST:PORT, with a port from 1 to 65535"


@dataclass(frozen=True)
class Membership:
    """How this host joins its flock. Addresses are ``host:port``."""

    peers: tuple[str, ...]
    listen: str
    keys: tuple[str, ...] = field(repr=False)


def read_membership() -> Membership | None:
    """Return the settings of the member, or ``None`` without ``FLOCKTIME_PEERS``.

    Raises:
        ValueError: a variable is invalid. For ``FLOCKTIME_KEY``, the error is an ``InvalidKey``.
    """
    peers = [_peer(word) for word in _words("FLOCKTIME_PEERS")]
    if not peers:
        if _words("FLOCKTIME_KEY") and not _words("FLOCKTIME_PAGE"):  # with a page, another process may be the member
            logger().warning("FLOCKTIME_KEY is set, but this host joins no flock. Set FLOCKTIME_PEERS too")
        return None
    if len(peers) > _MAX_PEERS:
        raise ValueError(
            f"FLOCKTIME_PEERS has {len(peers)} entries, and the limit is {_MAX_PEERS}. Use a DNS name with many addresses"
        )
    _, first_port = peers[0]
    return Membership(peers=tuple(join_address(*peer) for peer in peers), keys=_keys(), listen=_listen(first_port))


def read_wait_s() -> float:
    """Return ``FLOCKTIME_WAIT``, or raise ``ValueError``."""
    text = os.environ.get("FLOCKTIME_WAIT", "").strip()
    try:
        wait_s = float(text or _DEFAULT_WAIT_S)
    except ValueError:
        wait_s = math.nan
    if not 0 <= wait_s <= _MAX_WAIT_S:
        raise _invalid("FLOCKTIME_WAIT", text, f"Use a number of seconds from 0 to {_MAX_WAIT_S}, such as 10")
    return wait_s


def _words(variable: str) -> list[str]:
    return os.environ.get(variable, "").replace(",", " ").split()


def _invalid(variable: str, value: str, remedy: str) -> ValueError:
    if '"' in value or "'" in value:
        remedy = "Remove the quotes"
    return ValueError(f"{variable} cannot contain {hide_secrets(value)[:80]!a}. {remedy}")


def _keys() -> tuple[str, ...]:
    remedy = "All hosts need the same key, as printed by `flocktime key new`"
    words = split_keys(os.environ.get("FLOCKTIME_KEY", ""))
    if not words:
        raise InvalidKey(f"FLOCKTIME_KEY is not set, but FLOCKTIME_PEERS needs it. {remedy}")
    try:
        return checked_keys(words)
    except InvalidKey as error:
        raise InvalidKey(f"FLOCKTIME_KEY is invalid: {error}. {remedy}") from None


def _peer(text: str) -> tuple[str, int]:
    address = _split(text, _DEFAULT_PORT)
    if address is None:
        raise _invalid("FLOCKTIME_PEERS", text, f"Use {_FORM}, such as clocks.internal,10.0.0.7:7700,[fd00::7]:7700")
    return address


def _listen(default_port: int) -> str:
    text = os.environ.get("FLOCKTIME_LISTEN", "").strip()
    if not text:
        # A name may get IPv6 addresses later, and the member's socket on [::] serves IPv4 too.
        return join_address("0.0.0.0" if _bind_error("::") else "::", default_port)
    address = _split(text, default_port)
    if address is None:
        raise _invalid("FLOCKTIME_LISTEN", text, f"Use {_FORM}, such as 0.0.0.0:7700 or [::]:7700")
    host, port = address
    if error := _bind_error(host):
        raise _invalid(
            "FLOCKTIME_LISTEN", text, f"{error.strerror}. Use an address of this host, or unset the variable"
        )
    return join_address(host, port)


def _bind_error(host: str) -> OSError | None:
    """Why no socket can listen on this host. The real port is not tried, because another process may be the member."""
    try:
        if _ip_address(host) is None or "%" in host:
            family, *_, address = socket.getaddrinfo(host, 0, type=socket.SOCK_DGRAM)[0]
        else:  # without the resolver, for which gevent starts threads
            family, address = socket.AF_INET6 if ":" in host else socket.AF_INET, (host, 0)
        with socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.bind(address)
    except OSError as error:
        return error
    return None


def _split(text: str, default_port: int) -> tuple[str, int] | None:
    """The host without brackets and the port, or ``None`` if the text is not the address of one host."""
    host, port_text = split_address(text)
    if not _PORT.fullmatch(port_text):
        return None
    port = int(port_text or default_port)
    # The resolver would read the name "7700" as 0.0.30.20.
    if text.startswith("[") or not _NAME.fullmatch(host) or host.replace(".", "").isdigit():
        address = _ip_address(host)
        if address is None or address.is_multicast:
            return None
    if len(host) > _MAX_NAME or not 0 < port < 2**16:
        return None
    return host, port


def _ip_address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None
