"""``flocktime tail`` on 200 generated systems: its speed, and whether it names the right service.

Which service's slow calls cost most is known in each generated system, because its requests are calculated again without
them.

Takes 1 min. Needs rich.
"""

from __future__ import annotations

import os
import subprocess
import sys
from itertools import islice
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from benches.common.command import run
from tests.campaigns.common.figures import Table
from tests.cli.call_world import System
from tests.cli.costliest import names_the_costliest, write_spans

if TYPE_CHECKING:
    from collections.abc import Sequence

__all__ = ["measure"]

SPANS, MOST_S = 91_500, 5.0


def measure(*, seed: int, systems: int) -> Table:
    """Measure both bars."""
    table = Table("tail", "the cost of slow calls", {"seed": seed, "systems": systems})
    with TemporaryDirectory() as folder:
        file = Path(folder, "spans.json")
        worlds = (System(Random(f"{seed} {number}"), requests=60) for number in range(systems))
        clear = [named for world in worlds if (named := names_the_costliest(world, file)) is not None]
        table.add("systems in which one service costs 10 % more than the others", len(clear))
        table.add("of these, that service is named in", sum(clear), most=len(clear), least=len(clear))
        write_spans(islice(System(Random(seed), requests=SPANS // 3).spans(), SPANS), file)
        start = os.times()
        subprocess.run([sys.executable, "-m", "flocktime", "tail", file], check=True, stdout=subprocess.DEVNULL)
        end = os.times()
        seconds = end.children_user + end.children_system - start.children_user - start.children_system
        table.add(f"{SPANS:,} spans, processor time", seconds, "s", most=MOST_S)
    return table


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    return run("slow_calls", __doc__, measure, arguments, seed=1, systems=200)


if __name__ == "__main__":
    sys.exit(main())
