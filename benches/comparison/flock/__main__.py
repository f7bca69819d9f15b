"""Alternatives to a flock, simulated.

Takes 3 min. Needs matplotlib for the plot.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from itertools import product
from pathlib import Path
from statistics import median

from benches.common import command
from benches.comparison.flock.measuring import Result, curve, measure
from benches.comparison.flock.worlds import CONTESTANTS, NODES, QUIET, SECONDS, WORLDS

from flocktime import FlockError


def main(arguments: Sequence[str] | None = None) -> int:
    """Simulate all worlds and print a Markdown table. Returns the exit code."""
    parser = command.parser("comparison.flock", __doc__, command.NO_LIMITS)
    parser.add_argument("--seeds", type=int, default=20, metavar="K", help="seeds 1 to K (default: %(default)s)")
    parser.add_argument("--processes", type=int, default=2, metavar="N", help="at once (default: %(default)s)")
    parser.add_argument("--plot", type=Path, metavar="FILE", help="draw the first seed, as SVG")
    options = parser.parse_args(arguments)
    if not (1 <= options.seeds <= 1000 and 1 <= options.processes <= 64):
        parser.error(f"--seeds must be from 1 to 1000, --processes to 64, got {options.seeds} and {options.processes}")
    jobs = list(product(range(len(CONTESTANTS)), range(1, options.seeds + 1)))
    try:
        with ProcessPoolExecutor(options.processes) as pool:
            results = [each for found in pool.map(measure, *zip(*jobs, strict=True)) for each in found]
            if options.plot is not None:
                _draw(pool, options.plot)
    except FlockError as error:
        print(f"benches.comparison.flock: {error}", file=sys.stderr)
        return 2
    print(table(results))
    print(f"\n{NODES} members, {SECONDS:g} s, local network; seeds 1 to {options.seeds}; worst of all seeds (median).")
    return 0


def _draw(pool: ProcessPoolExecutor, path: Path) -> None:
    """Draw the results of the first seed."""
    from benches.comparison.flock.picture import SHOWN, draw

    lines = list(product(range(len(CONTESTANTS)), range(SHOWN)))
    curves = pool.map(curve, *zip(*lines, strict=True), [1] * len(lines))
    draw(dict(zip(lines, curves, strict=True)), path)


def table(results: Sequence[Result]) -> str:
    """Return a Markdown table with a block of lines for each world."""
    lines = ["| world | | timestamp skew | shift |", "|---|---|---:|---:|"]
    for number, world in enumerate(WORLDS):
        for contestant, way in enumerate(CONTESTANTS):
            cell = [each for each in results if (each.contestant, each.world) == (contestant, number)]
            shift = "" if world is QUIET else _spread([each.shift_us for each in cell])
            title = "" if contestant else world.name
            lines.append(f"| {title} | {way.name} | {_spread([each.skew_us for each in cell])} | {shift} |")
    return "\n".join(lines)


def _spread(values_us: Sequence[float]) -> str:
    return f"{_length(max(values_us))} ({_length(median(values_us))})"


def _length(us: float) -> str:
    for unit, size in (("years", 3.15576e13), ("h", 3.6e9), ("min", 6e7), ("s", 1e6), ("ms", 1e3)):
        if us >= 0.995 * size:
            return f"{us / size:.3g} {unit}"
    return f"{us:.3g} µs"


if __name__ == "__main__":
    sys.exit(main())
