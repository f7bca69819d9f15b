"""Event buffers under mixed load: constant memory, the right order, and no event lost.

Producers and consumers use buffers of all overflow policies at full speed: with issued and given timestamps, single events and
batches, threads that wait with and without a timeout, an event loop with cancelled tasks, and buffers that are dropped with
events inside. The exit code is 1 if memory grows or shrinks after a warm-up, if an event is not accounted for, or if one is out
of order.

Takes 10 min. Needs Linux.
"""

from __future__ import annotations

import json
import sys
from typing import TYPE_CHECKING

from benches.common import command
from tests.campaigns.common.figures import print_table
from tests.campaigns.soak.soak import LEAST_S, soak

if TYPE_CHECKING:
    from collections.abc import Sequence


def main(arguments: Sequence[str] | None = None) -> int:
    parser = command.parser("soak", __doc__, command.ALWAYS_CHECKED)
    parser.add_argument("--seconds", type=float, default=600.0, help="duration with warm-up, %(default)g by default")
    parser.add_argument("--seed", type=int, default=1, help="of random delays, %(default)s by default")
    parser.add_argument("--json", action="store_true", help="print JSON instead of text")
    options = parser.parse_args(arguments)
    if not LEAST_S <= options.seconds <= 1e6:
        parser.error(f"--seconds must be from {LEAST_S:g} to 1000000, got {options.seconds:g}")
    table = soak(seconds=options.seconds, seed=options.seed)
    if options.json:
        print(json.dumps(table.as_data(), indent=2))
    else:
        print_table(table)
    return 1 if table.missed else 0


if __name__ == "__main__":
    sys.exit(main())
