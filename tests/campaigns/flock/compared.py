"""Repeated comparison of all members.

Only synchronised members are compared, so a member that loses synchronisation would improve the skew. Therefore rows also
limit the number of pairs that were left out, and require that all members are synchronised at the end.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from math import comb
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    import random
    from collections.abc import Iterable, Sequence

    from tests.campaigns.common.figures import Table
    from tests.campaigns.flock.cluster import Instant, TestCluster

__all__ = ["EVERY_S", "Compared", "add_synchronised", "compare"]

#: Mean time between two comparisons, seconds.
EVERY_S = 0.2
#: A 99th percentile ignores as many.
MAX_LEFT_OUT_PERCENT = 1.0
#: The part of the possible comparisons that must be made, even on a slow machine.
MIN_COMPARISONS = 0.5


@dataclass(slots=True)
class Compared:
    """The pairwise skews of synchronised members, nanoseconds.

    Attributes:
        pairs: in each comparison, if all members are synchronised. seconds: the duration. errors_ns: the measurement error
        of each comparison.
    """

    pairs: int
    seconds: float
    ns: list[int] = field(default_factory=list)
    errors_ns: list[float] = field(default_factory=list)

    @classmethod
    def of(cls, count: int, seconds: float) -> Compared:
        """Start without comparisons, for this number of members."""
        return cls(comb(count, 2), seconds)

    @classmethod
    def merge(cls, parts: Sequence[Compared]) -> Compared:
        """Merge several windows of the same members."""
        whole = cls(parts[0].pairs, sum(one.seconds for one in parts))
        for one in parts:
            whole.ns += one.ns
            whole.errors_ns += one.errors_ns
        return whole

    @property
    def least_comparisons(self) -> int:
        return max(1, int(MIN_COMPARISONS * self.seconds / EVERY_S))

    @property
    def left_out_percent(self) -> float:
        """Pairs with a member that was not synchronised. NaN without a comparison, which meets no bar."""
        whole = self.pairs * len(self.errors_ns)
        return 100.0 * (whole - len(self.ns)) / whole if whole else float("nan")

    def add(self, instant: Instant, names: Sequence[str] | None = None) -> None:
        self.ns += instant.pairs_ns(names)
        self.errors_ns.append(instant.error_ns)

    def add_to(self, table: Table, where: str = "", most_left_out: float = MAX_LEFT_OUT_PERCENT) -> None:
        """Add the numbers of pairs that were compared and left out, with their bars."""
        table.add(f"{where}pairs compared", len(self.ns), "", least=self.least_comparisons * self.pairs)
        table.add(f"{where}pairs left out, not synchronised", self.left_out_percent, "%", most=most_left_out)


def compare(cluster: TestCluster, seconds: float, rng: random.Random) -> Compared:
    """Compare all members at irregular instants for this time."""
    found = Compared.of(len(cluster.members), seconds)
    for instant in cluster.instants(seconds, EVERY_S, rng, least=found.least_comparisons):
        found.add(instant)
    return found


def add_synchronised(table: Table, states: Iterable[str], count: int, where: str = "") -> None:
    """Add the number of synchronised members, which must be all."""
    synchronised = sum(one == "synchronised" for one in states)
    table.add(f"{where}synchronised at the end", synchronised, "", least=count, most=count)
