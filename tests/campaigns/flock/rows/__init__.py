"""The rows, by name."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from tests.campaigns.flock.rows.chrony import chrony
from tests.campaigns.flock.rows.cost import cost
from tests.campaigns.flock.rows.faults import faults
from tests.campaigns.flock.rows.flood import flood
from tests.campaigns.flock.rows.forks import forks
from tests.campaigns.flock.rows.intervals import intervals
from tests.campaigns.flock.rows.liars import liars
from tests.campaigns.flock.rows.partitions import partitions
from tests.campaigns.flock.rows.skew import busy, headers, loopback, relayed
from tests.campaigns.flock.rows.transit import transit
from tests.campaigns.flock.rows.upgrade import upgrade

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.campaigns.common.figures import Table
    from tests.campaigns.flock.options import Options

__all__ = ["BY_NAME_ONLY", "DEFAULTS", "ROWS"]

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
