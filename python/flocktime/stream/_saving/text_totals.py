"""Saves and restores the exact totals that ``sum`` and ``mean`` keep for numeric strings.

The saved state of the fold contains the nearest float, which every version can read. The exact total is saved as text, in the
run's separate entry ``text_totals``.
"""

from __future__ import annotations

from typing import Any

from flocktime.stream._definition import QueryDefinition
from flocktime.stream._saving.changed_aggregates import fold_states
from flocktime.stream.folds._decimal_text import TextTotal
from flocktime.stream.folds._sums import _Mean, _Sum

#: A total's index in ``fold_states``, the index of its aggregate, and its digits.
SavedTotal = tuple[int, int, str]


def detach_text_totals(windows: dict[str, Any], query: QueryDefinition) -> list[SavedTotal]:
    """Replace each ``TextTotal`` in the saved windows with a float, and return the exact totals."""
    found = []
    for index, (_, fold) in enumerate(query.folds):
        if not isinstance(fold, _Sum):
            continue
        is_mean = isinstance(fold, _Mean)
        for row, states in enumerate(fold_states(windows)):
            state = states[index]
            total = state[1] if is_mean and type(state) is tuple else state  # The state can also be ``UNKNOWN``.
            if type(total) is TextTotal:
                found.append((row, index, str(total)))
                states[index] = _with_total(state, float(total))
    return found


def attach_text_totals(windows: dict[str, Any], totals: list[SavedTotal]) -> None:
    """The inverse of ``detach_text_totals``."""
    rows = fold_states(windows)
    for row, index, digits in totals:
        rows[row][index] = _with_total(rows[row][index], TextTotal(digits))


def _with_total(state: Any, total: object) -> object:
    """Replace the total in the state of a ``sum``, or in the pair ``(count, total)`` of a ``mean``."""
    return (state[0], total) if isinstance(state, tuple) else total
