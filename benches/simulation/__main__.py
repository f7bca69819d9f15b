"""Simulated flocks in all scenarios, with the worst and the median of all seeds.

    python -m benches simulation --seeds 20 --latencies DIR
    python -m benches simulation --seeds 20 runaway-16 churn
    python -m benches simulation --seeds 3 --large lan-1000

Exit code: 0 if every limit is met, 1 if one is missed, 2 for wrong input. ``--json FILE`` keeps every number.

Takes 10 min.
"""

from __future__ import annotations

import argparse
import json
import sys
import time
from collections.abc import Sequence
from concurrent.futures import Future, ProcessPoolExecutor
from pathlib import Path

from benches.common import command
from benches.simulation.table import Finished, everywhere, markdown
from benches.simulation.work import Job, Result, work

from flocktime import BACKEND, FlockError, __version__
from flocktime.simulation import CATALOGUE, Scenario, find_scenario


def options(arguments: Sequence[str] | None = None) -> argparse.Namespace:
    """What is asked for."""
    parser = command.parser("simulation", __doc__, command.ALWAYS_CHECKED)
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help="default: all but the large ones")
    parser.add_argument("--seeds", type=int, default=20, metavar="K", help="seeds 1 to K (default: %(default)s)")
    parser.add_argument("--processes", type=int, default=2, metavar="N", help="at once (default: %(default)s)")
    parser.add_argument(
        "--latencies", metavar="DIR", help="measured round trips; scenarios that need them are skipped without"
    )
    parser.add_argument("--large", action="store_true", help="large flocks and long runs as well: minutes a seed")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write every value of every seed")
    found = parser.parse_args(arguments)
    if not 1 <= found.seeds <= 1000:
        parser.error(f"--seeds must be from 1 to 1000, got {found.seeds}")
    if not 1 <= found.processes <= 64:
        parser.error(f"--processes must be from 1 to 64, got {found.processes}")
    return found


def chosen(asked: argparse.Namespace) -> list[Scenario]:
    """The scenarios to run, in the order of the catalogue."""
    if asked.scenarios:
        return [find_scenario(name) for name in dict.fromkeys(asked.scenarios)]
    found = []
    for scenario in CATALOGUE.values():
        if scenario.needs_latencies and asked.latencies is None:
            print(f"skipped without --latencies: {scenario.name}", file=sys.stderr)
        elif not scenario.is_large or asked.large:
            found.append(scenario)
    return found


def main(arguments: Sequence[str] | None = None) -> int:
    """Run and print one scenario after the other."""
    asked = options(arguments)
    begun = time.monotonic()
    try:
        finished = _performed(chosen(asked), asked)
    except FlockError as error:
        print(f"benches.simulation: {error}", file=sys.stderr)
        return 2
    print(everywhere(finished))
    print(f"\nflocktime {__version__}, {BACKEND}; seeds 1 to {asked.seeds}; {time.monotonic() - begun:.0f} s in all.")
    if asked.json is not None:
        asked.json.write_text(json.dumps([each.as_data() for each in finished], indent=1) + "\n", encoding="utf-8")
    return int(any(each.missed for each in finished))


def _performed(scenarios: Sequence[Scenario], asked: argparse.Namespace) -> list[Finished]:
    seeds = range(1, asked.seeds + 1)
    finished = []
    with ProcessPoolExecutor(asked.processes) as pool:
        waiting: list[tuple[Scenario, list[Future[Result]]]] = [
            (each, [pool.submit(work, Job(each.name, seed, asked.latencies)) for seed in seeds]) for each in scenarios
        ]
        try:
            for scenario, futures in waiting:
                finished.append(Finished(scenario, tuple(future.result() for future in futures)))
                print(markdown(finished[-1], first=len(finished) == 1), flush=True)
        except BaseException:
            pool.shutdown(cancel_futures=True)
            raise
    return finished


if __name__ == "__main__":
    sys.exit(main())
