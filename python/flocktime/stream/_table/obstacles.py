"""``ObstaclePredictor``: predicts whether the checks of the next commit's ``Shortcut`` will find an obstacle.

An obstacle, such as a stored row or a trigger, rules out the shortcut. A wrong prediction costs only time, never correctness.
"""

from __future__ import annotations

import math
from typing import Final

from flocktime._process.monotonic import monotonic
from flocktime.stream._table.progress import Progress

#: PostgreSQL logs a cancelled request with all its rows. So after an unexpected obstacle, commits await their checks this long.
CAUTION_S: Final = 3600.0


class ObstaclePredictor:
    """The prediction for one collector. Each partition keeps its own part in ``Progress.expects_obstacle``.

    Attributes:
        had_obstacle: Whether the checks of the latest shortcut have found an obstacle.
    """

    def __init__(self) -> None:
        self.had_obstacle = False
        self._cautious_until = -math.inf

    def is_cautious(self, partitions: list[Progress]) -> bool:
        """Whether a commit of these partitions should await its checks before it sends the rows."""
        return monotonic() < self._cautious_until or _expects_obstacle(partitions)

    def note_checks(self, partitions: list[Progress], *, has_obstacle: bool) -> None:
        """Record the result of a shortcut's checks, which predicts the result for the next commit of these partitions."""
        if has_obstacle and not _expects_obstacle(partitions):
            self._cautious_until = monotonic() + CAUTION_S
        self.had_obstacle = has_obstacle
        for progress in partitions:
            # The checks prove nothing about a partition that only sends a heartbeat.
            if progress.pending:
                progress.expects_obstacle = has_obstacle


def _expects_obstacle(partitions: list[Progress]) -> bool:
    return any(progress.expects_obstacle for progress in partitions if progress.pending)
