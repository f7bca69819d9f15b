"""``flocktime tail`` on 200 generated systems: its speed, and whether it names the right service.

Which service's slow calls cost most is known in each generated system, because its requests are calculated again without
them.

Takes 1 min. Needs rich.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from contextlib import redirect_stdout
from io import StringIO
from itertools import islice
from pathlib import Path
from random import Random
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

from benches.common.command import run
from benches.python.call_world import System
from tests.campaigns.common.figures import Table

from flocktime.cli.main import main as flocktime

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

__all__ = ["measure", "names_the_costliest"]

SPANS, MOST_S = 91_500, 5.0
#: If the costs of two services differ by less, either may be named.
CLEARLY = 1.1


def names_the_costliest(system: System, file: Path) -> bool | None:
    """Whether the command names the service whose slow calls cost most; ``None`` if two cost about the same."""
    costs_us = system.true_costs_us()
    first, *others = sorted(costs_us, key=lambda name: -costs_us[name])
    if others and costs_us[first] < CLEARLY * costs_us[others[0]]:
        return None
    _write(system.spans(), file)
    with redirect_stdout(StringIO()) as printed:
        flocktime(["tail", "--json", str(file)])
    return bool(json.loads(printed.getvalue())["costs_most"]["service"] == first)


def measure(*, seed: int, systems: int) -> Table:
    """Measure both bars."""
    table = Table("tail", "the cost of slow calls", {"seed": seed, "systems": systems})
    with TemporaryDirectory() as folder:
        file = Path(folder, "spans.json")
        worlds = (System(Random(f"{seed} {number}"), requests=60) for number in range(systems))
        clear = [named for world in worlds if (named := names_the_costliest(world, file)) is not None]
        table.add("systems in which one service costs 10 % more than the others", len(clear))
        table.add("of these, that service is named in", sum(clear), most=len(clear), least=len(clear))
        _write(islice(System(Random(seed), requests=SPANS // 3).spans(), SPANS), file)
        start = os.times()
        subprocess.run([sys.executable, "-m", "flocktime", "tail", file], check=True, stdout=subprocess.DEVNULL)
        end = os.times()
        seconds = end.children_user + end.children_system - start.children_user - start.children_system
        table.add(f"{SPANS:,} spans, processor time", seconds, "s", most=MOST_S)
    return table


def _write(spans: Iterable[dict[str, Any]], file: Path) -> None:
    file.write_text(json.dumps(list(spans)), encoding="utf-8")


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all bars. Returns the exit code."""
    return run("slow_calls", __doc__, measure, arguments, seed=1, systems=200)


if __name__ == "__main__":
    sys.exit(main())
