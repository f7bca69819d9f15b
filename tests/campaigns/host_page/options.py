"""The options of all rows."""

from __future__ import annotations

import random
from dataclasses import dataclass
from typing import Any

__all__ = ["Options"]


@dataclass(frozen=True, slots=True)
class Options:
    """The limits apply to the defaults.

    Attributes:
        processes: that use one page at the same time. kills: the number of kills, each of one process or of all.
        life_s: the maximum time before a kill, which is random. stamps: timestamps of each process.
        trials: kills of the writer, for each lease. requests: to the server. blocks: interleaved blocks of timings.
        seed: of all random choices. directory: for the pages; a temporary one by default.
    """

    processes: int = 4
    kills: int = 1_000
    life_s: float = 0.03
    stamps: int = 1_000_000
    trials: int = 20
    requests: int = 100_000
    blocks: int = 60
    seed: int = 1
    directory: str = ""

    def random(self) -> random.Random:
        return random.Random(self.seed)

    def settings(self, *names: str) -> dict[str, Any]:
        """The named options and the seed, for the table of a row."""
        return {name: getattr(self, name) for name in (*names, "seed")}
