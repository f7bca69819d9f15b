"""Recognises the user's own servers and callers. Third parties may neither see our timestamps nor move our clock."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from fnmatch import fnmatchcase
from functools import lru_cache
from ipaddress import ip_network
from typing import Any, Final
from weakref import WeakValueDictionary

from flocktime._common.quoting import printable
from flocktime._process.callers import Address, Network, address_of, public_caller
from flocktime._process.log import is_due, logger
from flocktime.integrations._shared.kubernetes import service_target
from flocktime.integrations._shared.notices import report_from_client

_INTERNAL_SUFFIXES: Final = (".internal", ".local", ".localhost", ".svc")
#: These look internal, but belong to a cloud provider.
_METADATA_SERVERS: Final = frozenset({"metadata", "metadata.google.internal", "100.100.100.200", "fd00:ec2::254"})
#: A name in Compose or Kubernetes. Resolvers read a single number as an IP address.
_SERVICE_NAME: Final = re.compile(r"(?!\d+$|0x)[^.]+")
#: A crawler would otherwise fill the memory.
_MAX_SKIPPED: Final = 100
_MAX_REPORTED: Final = 10

_patterns: frozenset[str] = frozenset()
_networks: frozenset[Network] = frozenset()
skipped: Final[set[str]] = set()
_reported: Final[set[str]] = set()
#: The explicit middleware objects that merge the timestamps of public callers too, by their ids.
trusting: Final[WeakValueDictionary[int, object]] = WeakValueDictionary()


def add(hosts: Iterable[str]) -> None:
    """Count these patterns and networks as own hosts too. An invalid entry changes nothing."""
    global _patterns, _networks
    # The "*" in a string would match every server.
    if isinstance(hosts, str | bytes) or not isinstance(hosts, Iterable):
        raise TypeError(f"hosts must be a list such as ['*.example.org'], not {hosts!r}")
    entries = [_parsed(host) for host in hosts]
    if entries:
        _patterns |= {entry for entry in entries if isinstance(entry, str)}
        _networks |= {entry for entry in entries if not isinstance(entry, str)}
        _is_own.cache_clear()
        skipped.difference_update([host for host in skipped.copy() if _is_own(host)])


def is_own_server(host: str | None) -> bool:
    """Whether a host name or IP address, without a port, gets timestamps. Each other host is listed in ``skipped``."""
    if not host:
        return False
    if _is_own(host):
        return True
    target = service_target(host)
    if target is not None and _is_own(target):
        skipped.discard(host)
        return True
    if host not in skipped and len(skipped) < _MAX_SKIPPED:
        skipped.add(host)
    return False


def check_skipped(host: str, peer: Callable[[], Any]) -> None:
    """Warn once if a name that gets no timestamps has a private address, as ``stock.corp.example.org`` may have.

    Args:
        host: the name, for which ``is_own_server`` has returned ``False``.
        peer: returns the socket address of the server, or ``None`` if the connection leads to a proxy.
    """
    if host in _reported or len(_reported) >= _MAX_REPORTED:
        return
    try:
        address = address_of(peer()[0])
    except Exception:  # mocks, Unix sockets and closed connections have no address, and a hint must not fail a request
        return
    if address is not None and _is_own(str(address)) and host not in _METADATA_SERVERS:
        _reported.add(host)
        report_from_client(
            f"requests to {printable(host)} carry no timestamps, although it has the private address {address}, so events may be "
            f"out of order. If the host is yours, call instrument(hosts=[{host!r}])"
        )


def stranger(sender: str | None, forwarded: Iterable[str]) -> Address | None:
    """Return the public address because of which the timestamp of a request must be ignored, or ``None``."""
    return public_caller(sender, forwarded, _networks)


def warn_of_stranger(address: Address) -> None:
    """Log a warning, at most once per hour, unless the program has followed its advice."""
    if not trusting and is_due("public callers"):
        logger().warning(
            "ignored the timestamp of a request from the public address %s, so events may be out of order. If that address is "
            "yours, pass its network in instrument(hosts=[...]). If one of your services forwards its caller's address, add the "
            "explicit middleware here, without private_only",
            printable(str(address)),
        )


def _parsed(host: object) -> str | Network:
    if not isinstance(host, str):
        raise TypeError(f"hosts must contain strings, not {host!r}")
    try:
        return ip_network(host, strict=False)
    except ValueError:
        if not re.fullmatch(r"[^\s/:,@]+", host):
            raise ValueError(
                f"hosts contains {host!r}. Use a name without scheme and port, such as 'api.example.org' or '*.example.org', "
                "or a network such as '2001:db8::/32'"
            ) from None
    pattern = host.lower().rstrip(".")
    return f"*{pattern}" if pattern.startswith(".") else pattern  # as in NO_PROXY


@lru_cache(maxsize=1024)
def _is_own(host: str) -> bool:
    host = host.lower().rstrip(".")
    if any(fnmatchcase(host, pattern) for pattern in _patterns):
        return True
    if host in _METADATA_SERVERS:
        return False
    address = address_of(host)
    if address is None:
        return host.endswith(_INTERNAL_SUFFIXES) or _SERVICE_NAME.fullmatch(host) is not None
    return not (address.is_global or address.is_link_local) or any(address in network for network in _networks)
