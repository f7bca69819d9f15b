"""Flocks of real processes: skew, faults, floods and cost.

Without a row, all rows are listed.

Takes 50 min. Needs root for two of its rows.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from benches.common.command import run_rows
from benches.flock.options import Options
from benches.flock.rows import BY_NAME_ONLY, DEFAULTS, ROWS

if TYPE_CHECKING:
    from collections.abc import Sequence


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the rows one after another."""
    return run_rows("flock", __doc__, ROWS, Options, arguments, defaults=DEFAULTS, by_name_only=BY_NAME_ONLY)


if __name__ == "__main__":
    sys.exit(main())
