"""One clock for many processes: kills, power failures, full rate and gunicorn.

Each row measures one property, and prints a table with its limits, the seed and the machine. Without a row, all rows are listed.

Takes 10 min. Needs Linux and gunicorn.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from benches.common.command import run_rows
from tests.campaigns.host_page.options import Options
from tests.campaigns.host_page.rows import ROWS

if TYPE_CHECKING:
    from collections.abc import Sequence


def main(arguments: Sequence[str] | None = None) -> int:
    return run_rows("host_page", __doc__, ROWS, Options, arguments)


if __name__ == "__main__":
    sys.exit(main())
