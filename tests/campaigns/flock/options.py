"""The options of all rows."""

from __future__ import annotations

import random
from dataclasses import dataclass
from typing import Any

__all__ = ["Options"]


@dataclass(frozen=True, slots=True)
class Options:
    """The bars are meant for the defaults.

    Attributes:
        members: size of the flock. seconds: duration of a measurement. settle_s: time before it.
        round_s: duration of a round. pause_s: how long a member is stopped or disconnected, or the time between restarts.
        flood: datagrams of each kind. rate: datagrams a second. seed: of all random values.
        other_python: an interpreter in which another version of flocktime is installed.
    """

    members: int = 16
    seconds: float = 60.0
    settle_s: float = 60.0
    round_s: float = 1.0
    pause_s: float = 60.0
    flood: int = 1_000_000
    rate: int = 10_000
    seed: int = 1
    other_python: str = ""

    def random(self) -> random.Random:
        return random.Random(self.seed)

    def settings(self, *names: str) -> dict[str, Any]:
        """Return the options that a row depends on, for its table."""
        return {name: getattr(self, name) for name in (*names, "round_s", "seed")}
