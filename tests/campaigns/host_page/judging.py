"""Checks the issued timestamps: unique, increasing, and above all earlier ones."""

from __future__ import annotations

from dataclasses import dataclass
from itertools import chain, islice
from operator import eq, ge
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Sequence

    from tests.campaigns.common.figures import Table

__all__ = ["Verdict"]


@dataclass(slots=True)
class Verdict:
    """Violations in all timestamps checked so far.

    Attributes:
        stamps: the number of timestamps. duplicates: timestamps that were issued twice. regressions: timestamps not above
            the previous one of their process. below: timestamps not above the floor of their process.
    """

    stamps: int = 0
    duplicates: int = 0
    regressions: int = 0
    below: int = 0

    def judge(self, sequences: Sequence[Sequence[bytes]], floors: Sequence[bytes] = ()) -> None:
        """Check the timestamps of each process. ``floors``: for each process, the latest timestamp recorded before its start."""
        for stamps, floor in zip(sequences, floors, strict=False):
            self.below += sum(stamp <= floor for stamp in (stamps if stamps and min(stamps) <= floor else ()))
        for stamps in sequences:
            self.stamps += len(stamps)
            self.regressions += sum(map(ge, stamps, islice(stamps, 1, None)))
        together = sorted(chain.from_iterable(sequences))  # fast, because each sequence is already sorted
        self.duplicates += sum(map(eq, together, islice(together, 1, None)))

    def add_to(self, table: Table) -> None:
        table.add("timestamps", self.stamps, least=1)
        table.add("duplicates", self.duplicates, most=0)
        table.add("regressions within a process", self.regressions, most=0)
