"""Finds the listed peers that a member does not reach."""

from __future__ import annotations

from flocktime.flock.status import FlockStatus


def unanswered(status: FlockStatus, rounds: int) -> list[str]:
    """The listed addresses that have answered no request for so many rounds, sorted, each with its host name."""
    silent = sorted(peer.name for peer in status.peers if peer.unanswered_rounds >= rounds)
    names = {address: name for name, addresses in _resolved(status).items() for address in addresses}
    return [f"{address} ({names[address]})" if address in names else address for address in silent]


def is_confined_to_loopback(status: FlockStatus) -> bool:
    """Whether the member listens on a loopback address, and asks other hosts in vain."""
    if status.address is None or not _is_loopback(status.address):
        return False
    return any(peer.unanswered_rounds > 0 and not _is_loopback(peer.name) for peer in status.peers)


def has_wrong_family(status: FlockStatus) -> bool:
    """Whether the socket's IP version excludes all peers, or all addresses of a host name."""
    if status.address is None or not status.io.get("unsupported_peers"):
        return False
    families = [set(map(ip_version, addresses)) for addresses in _resolved(status).values() if addresses]
    if not families:
        return not status.peers
    return any(ip_version(status.address) not in versions for versions in families)


def ip_version(address: str) -> str:
    """``IPv4`` or ``IPv6``, for an address with a port."""
    return "IPv6" if address.startswith("[") else "IPv4"


def _is_loopback(address: str) -> bool:
    return address.startswith(("127.", "[::1]"))


def _resolved(status: FlockStatus) -> dict[str, list[str]]:
    """The addresses of each host name. In a status from the network, these entries have unchecked types."""
    return {
        str(name.get("name")): [str(address) for address in name["addresses"]]
        for name in status.names
        if isinstance(name.get("addresses"), list)
    }
