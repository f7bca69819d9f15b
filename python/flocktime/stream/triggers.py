"""Triggers: when a window emits a pane before it closes, or after a late record."""

from __future__ import annotations

from dataclasses import dataclass

from flocktime._common.arguments import integer
from flocktime.stream.times import Duration, duration

__all__ = ["Count", "Every"]


@dataclass(frozen=True, slots=True)
class Count:
    """Emit a pane for each ``n`` records of a key and window.

    >>> Count(100)
    Count(n=100)
    """

    n: int

    def __post_init__(self) -> None:
        integer("n", self.n, 1, 2**63 - 1)


@dataclass(frozen=True, slots=True)
class Every:
    """Emit panes of all changed windows whenever the log clock reaches a multiple of ``seconds``.

    >>> Every(60)
    Every(seconds=60)
    """

    seconds: Duration

    def __post_init__(self) -> None:
        object.__setattr__(self, "seconds", duration("seconds", self.seconds, 1e-6))
