"""Triggers, which control when a window emits early results and corrections.

This module is internal. Its name has no underscore because stored pickles of queries contain that name.
"""

from __future__ import annotations

from dataclasses import dataclass

from flocktime._common.arguments import integer
from flocktime.stream.times import Duration, duration


@dataclass(frozen=True, slots=True)
class Count:
    """A trigger that emits a pane after every ``n`` records of a key and window.

    As the ``early`` trigger, it counts the records of an open window. As the ``late`` trigger, it counts the records that arrive
    after the window has closed.

    With ``collect`` and ``apply``, prefer ``Every``, because these folds read all values of the window for each pane.

    >>> Count(100)
    Count(n=100)
    """

    n: int

    def __post_init__(self) -> None:
        integer("n", self.n, 1, 2**63 - 1)


@dataclass(frozen=True, slots=True)
class Every:
    """A trigger that emits a pane for each changed window whenever the log clock (watermark) reaches a multiple of ``seconds``.

    A batch has no log clock, so the trigger has no effect there.

    >>> Every(60)
    Every(seconds=60)
    """

    seconds: Duration

    def __post_init__(self) -> None:
        object.__setattr__(self, "seconds", duration("seconds", self.seconds, 1e-6))
