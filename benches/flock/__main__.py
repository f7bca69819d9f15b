"""Flocks of real processes: skew, faults, floods and cost.

Without a row, all rows are listed.

Takes 50 min. Needs root for two of its rows.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from benches.common.command import run_rows
from benches.python.flock_speed import speed
from tests.campaigns.flock.options import Options
from tests.campaigns.flock.rows import BY_NAME_ONLY, DEFAULTS, ROWS

if TYPE_CHECKING:
    from collections.abc import Sequence

    from tests.campaigns.common.figures import Table


def now(options: Options) -> Table:
    """Speed of now() and update() on a flock's clock, a plain clock and time.time_ns, in one run."""
    return speed(seed=options.seed, round_s=options.round_s)


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the rows one after another."""
    rows = {**ROWS, "now": now}
    return run_rows("flock", __doc__, rows, Options, arguments, defaults=DEFAULTS, by_name_only=BY_NAME_ONLY)


if __name__ == "__main__":
    sys.exit(main())
