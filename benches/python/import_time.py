"""The CPU time of ``import flocktime``, and of ``flocktime --help``.

Starts interpreters with and without the import in turns. The bar applies to the median of the differences within pairs. The
exit code is 1 if it is missed. The file also runs as a script, without the other benchmarks.

Takes 10 s.
"""

from __future__ import annotations

import argparse
import os
import resource
import statistics
import subprocess
import sys
from collections.abc import Sequence

BAR_MS = 20.0
BARE, IMPORTING = "pass", "import flocktime"


def children_ms() -> float:
    """Return the CPU time of all child processes that have ended."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (usage.ru_utime + usage.ru_stime) * 1e3


def once_ms(*arguments: str) -> float:
    """Return the CPU time of a new interpreter. It caches bytecode, as in an installed package."""
    environment = os.environ | {"PYTHONDONTWRITEBYTECODE": ""}
    before_ms = children_ms()
    subprocess.run([sys.executable, *arguments], check=True, stdout=subprocess.DEVNULL, env=environment)
    return children_ms() - before_ms


def measure(runs: int) -> list[tuple[float, float]]:
    """Return pairs of times without and with the import, in milliseconds, without the first pair, which fills caches."""
    return [(once_ms("-c", BARE), once_ms("-c", IMPORTING)) for _ in range(runs + 1)][1:]


def help_ratio(runs: int) -> float:
    """Return the time of ``flocktime --help``, relative to a small command."""
    command = ("-m", "flocktime")
    return statistics.median(once_ms(*command, "--help") / once_ms(*command, "key", "new") for _ in range(runs))


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print the bar. Returns the exit code."""
    parser = argparse.ArgumentParser(
        prog="python -m benches import_time", description=(__doc__ or "").partition("\n")[0]
    )
    parser.add_argument("--check", action="store_true", help="no effect: the exit code is 1 without it as well")
    parser.add_argument("--runs", type=int, default=40, help="pairs of interpreters to start (default 40)")
    options = parser.parse_args(arguments)
    if options.runs < 1:
        parser.error(f"--runs must be at least 1, got {options.runs}")
    pairs = measure(options.runs)
    above = sorted(importing - bare for bare, importing in pairs)
    backend = subprocess.run(
        [sys.executable, "-c", "import flocktime; print(flocktime.BACKEND)"], check=True, capture_output=True, text=True
    ).stdout.strip()
    median = statistics.median(above)
    print(f"python      {sys.version.split()[0]}, {os.cpu_count()} processors, {backend} backend, {options.runs} pairs")
    print(f"bare        {statistics.median(bare for bare, _ in pairs):7.2f} ms")
    print(f"importing   {statistics.median(importing for _, importing in pairs):7.2f} ms")
    print(
        f"above bare  {median:7.2f} ms  (half of the pairs: {above[len(above) // 4]:.2f} to {above[len(above) * 3 // 4]:.2f})"
    )
    print(f"bar         {BAR_MS:7.2f} ms  {'met' if median <= BAR_MS else 'MISSED'}")
    print(f"--help      {help_ratio(options.runs):7.2f} times the time of flocktime key new")
    return 0 if median <= BAR_MS else 1


if __name__ == "__main__":
    sys.exit(main())
