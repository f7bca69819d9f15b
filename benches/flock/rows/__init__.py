"""The rows, by name."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from benches.flock.rows.chrony import chrony
from benches.flock.rows.cost import cost
from benches.flock.rows.faults import faults
from benches.flock.rows.flood import flood
from benches.flock.rows.forks import forks
from benches.flock.rows.intervals import intervals
from benches.flock.rows.liars import liars
from benches.flock.rows.partitions import partitions
from benches.flock.rows.skew import busy, headers, loopback, relayed
from benches.flock.rows.transit import transit
from benches.flock.rows.upgrade import upgrade
from benches.python.flock_speed import speed

if TYPE_CHECKING:
    from collections.abc import Callable

    from benches.flock.options import Options
    from tests.campaigns.common.figures import Table

__all__ = ["BY_NAME_ONLY", "DEFAULTS", "ROWS"]


def now(options: Options) -> Table:
    """Speed of now() and update() on a flock's clock, a plain clock and time.time_ns, in one run."""
    return speed(seed=options.seed, round_s=options.round_s)


ROWS: dict[str, Callable[[Options], Table]] = {
    "loopback": loopback,
    "busy": busy,
    "relay": relayed,
    "headers": headers,
    "liars": liars,
    "cost": cost,
    "flood": flood,
    "faults": faults,
    "partitions": partitions,
    "forks": forks,
    "transit": transit,
    "intervals": intervals,
    "now": now,
    "chrony": chrony,
    "upgrade": upgrade,
}

#: These rows need further programs or a second interpreter, so they are not part of ``all``.
BY_NAME_ONLY = ("chrony", "upgrade")

#: Defaults of single rows that differ from those in ``Options``.
DEFAULTS: dict[str, dict[str, Any]] = {
    "intervals": {"seconds": 600.0},
    "chrony": {"settle_s": 600.0, "seconds": 1200.0},
    "upgrade": {"settle_s": 30.0, "pause_s": 30.0},
}
