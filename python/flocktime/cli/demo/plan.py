"""The scenario: five services with wrong clocks, drawn from a seed."""

from __future__ import annotations

from dataclasses import dataclass
from random import Random
from typing import Final

NAMES: Final = ("gateway", "orders", "stock", "payments", "ledger")
#: Processes of each service. They share one clock on a host page.
WORKERS: Final = 2
#: Seconds between two rounds of the flock: short, so that a short run sees enough of them.
ROUND_S: Final = 0.1

BEHIND_US: Final = -3_600_000_000
JUMP_YEAR: Final = 2051


@dataclass(frozen=True, slots=True)
class ServicePlan:
    """One service and its oscillator."""

    name: str  #: also in the process list
    offset_us: int  #: how far its wall clock is ahead at the start
    ppm: float  #: how much faster its oscillator runs, in parts per million


@dataclass(frozen=True, slots=True)
class Plan:
    """One demonstration."""

    seed: int  #: determines everything else, and the requests
    seconds: float  #: how long requests are sent at least
    services: tuple[ServicePlan, ...]
    runaway: str  #: the service whose oscillator jumps to the year 2051
    behind: str  #: the service whose wall clock is an hour behind
    restarted: str  #: the service that is stopped and started again


def make_plan(seed: int, seconds: float) -> Plan:
    """Draw the clocks: offsets within 200 ms and rates within 100 ppm, and three services with a special part."""
    draw = Random(seed)
    runaway, behind, restarted = draw.sample(NAMES, 3)
    places = draw.sample(range(-2, 3), len(NAMES))  # spread evenly, so that no two clocks agree by chance
    services = tuple(
        ServicePlan(
            name,
            BEHIND_US if name == behind else place * 80_000 + draw.randint(-30_000, 30_000),
            round(draw.uniform(-100, 100), 1),
        )
        for name, place in zip(NAMES, places, strict=True)
    )
    return Plan(seed, seconds, services, runaway, behind, restarted)
