"""Adds a ``Counter`` to a total, in a time that does not depend on the number of items in the total."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from typing import Any


def is_counter(value: object) -> bool:
    """Whether ``value`` is a ``Counter``, or a subclass that is added in the same way."""
    return isinstance(value, Counter) and type(value).__add__ is Counter.__add__


@dataclass(slots=True)
class CounterTotal:
    """A sum of ``Counter`` objects. Successive states share ``counts``.

    Another fold can still reject the latest record, and the previous state must then be valid. So the new counts of that
    record's items wait in ``latest`` until the next record is added. Applying them twice does no harm.
    """

    counts: Counter[Any]
    latest: dict[Any, Any]

    def plus(self, value: Counter[Any]) -> CounterTotal:
        counts = self._applied_to(self.counts)
        latest = {}
        for item, count in value.items():
            total = counts[item] + count
            latest[item] = total if total > 0 else None  # Like ``Counter.__add__``, keep only positive counts.
        return CounterTotal(counts, latest)

    def counter(self) -> Counter[Any]:
        """Return the sum as a new ``Counter``."""
        return self._applied_to(self.counts.copy())

    def _applied_to(self, counts: Counter[Any]) -> Counter[Any]:
        for item, count in self.latest.items():
            if count is None:
                counts.pop(item, None)
            else:
                counts[item] = count
        return counts
