"""The address on which a member listens. These functions take the results of ``listen_address``."""

from __future__ import annotations

from ipaddress import IPv4Address, IPv6Address, ip_address

from flocktime._parsing.addresses import split_address


def is_loopback(address: str) -> bool:
    """Whether only this host can send to the address."""
    host, _ = _split(address)
    return host.is_loopback


def are_in_conflict(one: str, other: str) -> bool:
    """Whether a socket on one address keeps a second socket from binding the other address."""
    (host, port), (other_host, other_port) = _split(one), _split(other)
    return port == other_port and (_covers(host, other_host) or _covers(other_host, host))


def _covers(host: IPv4Address | IPv6Address, other: IPv4Address | IPv6Address) -> bool:
    if host.is_unspecified:
        return host.version == 6 or other.version == 4  # a member's socket on [::] serves IPv4 too
    return host == other


def _split(address: str) -> tuple[IPv4Address | IPv6Address, int]:
    text, port = split_address(address)
    host = ip_address(text)
    if isinstance(host, IPv6Address) and host.ipv4_mapped is not None:
        host = host.ipv4_mapped
    return host, int(port)
