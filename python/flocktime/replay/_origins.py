"""Identifies the origin of spans: the name of each process, and the machine whose clock it reads."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from flocktime.replay._recording import MAX_PROCESSES, LogError
from flocktime.replay._skew.evidence import Evidence

_LOOPBACK: Final = re.compile(r"localhost\b|127\.|::1$|0\.0\.0\.0$")


class Origin(NamedTuple):
    """The identity of a process. A field is normally empty if the spans do not report it.

    Attributes:
        address: usually the host name or IP address. In a container, this identifies the container instead of the machine.
        node: the Kubernetes node.
        host_id: the id of the machine.
        session: the session id of a browser or phone, if ``Sessions`` treats the session as a separate clock.
    """

    service: str
    address: str = ""
    node: str = ""
    host_id: str = ""
    session: str = ""


def clock_at(address: str) -> str:
    """Return the name of the clock that the processes at an address share, or "" if the address identifies no host.

    Services on one host share its clock. A loopback address is ignored, because every host has it.

    >>> clock_at("10.0.0.7"), clock_at("127.0.0.1")
    ('10.0.0.7', '')
    """
    return "" if _LOOPBACK.match(address) else address


def process_names(origins: Iterable[Origin]) -> dict[Origin, str]:
    """Return a name for each process.

    The name starts with the service, if it is known. The address is added if the service is unknown or has several processes.
    The machine and session are added if the name is still ambiguous.

    Raises:
        LogError: there are too many processes.
    """
    distinct = dict.fromkeys(origins)
    if len(distinct) > MAX_PROCESSES:
        raise LogError(
            f"more than {MAX_PROCESSES} processes: the traces contain {len(distinct)}. "
            "Pass fewer files at once, or export the traces of a shorter period or of fewer services"
        )
    of_service = Counter(origin.service for origin in distinct)
    at_address = Counter(origin[:2] for origin in distinct)
    names = {}
    for origin in distinct:
        parts = [origin.service]
        if of_service[origin.service] > 1 or not origin.service:
            parts += filter(None, origin[1:] if at_address[origin[:2]] > 1 else (origin.address,))
        names[origin] = "@".join(parts) or "(unnamed)"
    return names


def assign_clocks(evidence: Evidence, names: Mapping[Origin, str]) -> None:
    """Set the clock of each process in ``evidence``, using its node, its host id or its address, in order of preference.

    Libraries differ in what they report. A process that reports no machine inherits the machine of the other processes at its
    address. This does not apply at a loopback address, or if those processes report different machines.
    """
    nodes = _unambiguous((origin.host_id, origin.node) for origin in names)
    machines = {origin: origin.node or nodes.get(origin.host_id) or origin.host_id for origin in names}
    machine_at = _unambiguous((clock_at(origin.address), machine) for origin, machine in machines.items())
    all_nodes = {origin.node for origin in names}
    for origin, name in names.items():
        if process := evidence.processes.get(name):
            process.clock = machines[origin] or machine_at.get(origin.address) or clock_at(origin.address)
            process.node = process.clock if process.clock in all_nodes else ""
            process.aliases = tuple(filter(None, origin))
            process.is_session = bool(origin.session)


def _unambiguous(pairs: Iterable[tuple[str, str]]) -> dict[str, str]:
    """Map each name that occurs with exactly one value to that value. Empty names and values are ignored."""
    values: dict[str, set[str]] = defaultdict(set)
    for name, value in pairs:
        if name and value:
            values[name].add(value)
    return {name: min(found) for name, found in values.items() if len(found) == 1}
