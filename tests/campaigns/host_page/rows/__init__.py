"""All rows, by name."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.campaigns.host_page.rows.kills import kills, reboots
from tests.campaigns.host_page.rows.prefork import prefork
from tests.campaigns.host_page.rows.speed import speed
from tests.campaigns.host_page.rows.takeover import takeover
from tests.campaigns.host_page.rows.throughput import throughput

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.campaigns.common.figures import Table
    from tests.campaigns.host_page.options import Options

__all__ = ["ROWS"]

ROWS: dict[str, Callable[[Options], Table]] = {
    "kills": kills,
    "reboots": reboots,
    "throughput": throughput,
    "takeover": takeover,
    "speed": speed,
    "prefork": prefork,
}
