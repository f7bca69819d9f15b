"""``Pace``: sizes the batches of the reader's loop, so that each batch (a *step*) takes only a short time."""

from __future__ import annotations

from typing import Final

#: The number of items in the first step, and the most items in any step.
FIRST: Final = 32
MOST: Final = 10_000
#: The initial time budget of a step. It is short, so that a stop is noticed soon. ``Pace.took`` can raise the budget.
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
        """Record the duration of a step, and adjust ``size`` so that a full step takes about half of the time budget."""
        if self._has_shrunk and seconds > self._budget_s:
            # The step was too slow even after shrinking, so its cost is mostly a fixed overhead per call. Raise the budget,
            # because even smaller steps would only pay that overhead more often.
            self._budget_s = min(4 * seconds, self._limit_s)
        self._has_shrunk = seconds > self._budget_s
        if self._has_shrunk or (items >= self.size and 2 * seconds < self._budget_s):
            fitting = items * self._budget_s / 2 / max(seconds, 1e-6)
            self.size = max(1, min(round(fitting), MOST))
