"""Helpers with which the parts of the catalogue describe their scenarios."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from flocktime.simulation._limits import EVERYWHERE
from flocktime.simulation._scenario import Limit, Scenario


def scenario(
    group: str,
    name: str,
    description: str,
    *limits: Limit,
    nodes: int = 64,
    seconds: float = 300,
    everywhere: tuple[Limit, ...] = EVERYWHERE,
    baseline: Mapping[str, Any] | None = None,
    needs_latencies: bool = False,
    is_large: bool = False,
    **fields: Any,
) -> Scenario:
    """A scenario of the catalogue. ``baseline`` has the fields that differ in its baseline."""
    data = {"name": name, "nodes": nodes, "seconds": seconds, **fields}
    return Scenario(
        name=name,
        description=description,
        data=data,
        limits=(*limits, *everywhere),
        baseline=None if baseline is None else {**data, **baseline},
        needs_latencies=needs_latencies,
        is_large=is_large,
        group=group,
    )


def fault(members: dict[str, Any], kind: Any, **when: float) -> dict[str, Any]:
    """An entry of a scenario's ``faults``. ``when`` contains ``from_s`` and ``to_s``."""
    return {"members": members, "kind": kind, **when}
