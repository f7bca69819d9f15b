"""``Pace``: how much work fits into one step."""

from __future__ import annotations

from typing import Final

#: The number of items in the first step, and the most items in any step.
FIRST: Final = 32
MOST: Final = 10_000
#: A step should take at most this long, so that a stop is noticed soon.
BUDGET_S: Final = 0.5


class Pace:
    """Chooses the number of items of each step from the durations of the earlier steps.

    Args:
        limit_s: The longest time that a step may take.

    Attributes:
        size: The number of items for the next step.
    """

    def __init__(self, limit_s: float) -> None:
        self.size = FIRST
        self._limit_s = limit_s
        self._budget_s = min(BUDGET_S, limit_s)
        self._has_shrunk = False

    def took(self, seconds: float, items: int) -> None:
        """Note the duration of a step. The next full step aims at half of the budget."""
        if self._has_shrunk and seconds > self._budget_s:
            # A smaller step has not helped, so each call has a fixed cost. Tiny steps would only multiply that cost.
            self._budget_s = min(4 * seconds, self._limit_s)
        self._has_shrunk = seconds > self._budget_s
        if self._has_shrunk or (items >= self.size and 2 * seconds < self._budget_s):
            fitting = items * self._budget_s / 2 / max(seconds, 1e-6)
            self.size = max(1, min(round(fitting), MOST))
