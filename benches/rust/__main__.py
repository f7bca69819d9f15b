"""The Rust clock and the Rust event buffer, beside other crates.

This module runs both programs with Cargo, and collects their figures. For the quartiles, run the programs yourself.

Takes 3 min. Needs Rust and two cores.
"""

from __future__ import annotations

import re
import subprocess
import sys
from typing import TYPE_CHECKING

from benches.common import command
from tests.campaigns.common.figures import Table
from tests.campaigns.common.processes import HarnessError

if TYPE_CHECKING:
    from collections.abc import Sequence

#: The lines of the programs that contain a figure or a title.
CALL = re.compile(r"^test (?P<name>.+) \.\.\. bench: +(?P<ns>[\d,]+) ns/iter", re.MULTILINE)
TITLE = re.compile(r"(?P<title>.+) \(\d+ interleaved blocks\)")
RATIO = re.compile(r"(?P<ours>.+?) +against (?P<theirs>.+?) +(?P<speed>[\d.]+) \(\S+\) (?:>= (?P<least>[\d.]+))?")
MEMORY = re.compile(r"flocktime.* (?P<mib>[\d.]+) MiB <= (?P<most>[\d.]+)")


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print all figures. Returns the exit code."""
    return command.run("rust", __doc__, measure, arguments, blocks=21, items=500_000, seconds=3)


def measure(blocks: int, items: int, seconds: int) -> Table:
    """Time each call of a clock for ``seconds``, and pass ``items`` events through each queue in each block."""
    table = Table("rust", "the core beside other crates", {"blocks": blocks, "items": items, "seconds": seconds})
    timing = ["--warm-up-time=0.5", f"--measurement-time={seconds}", "--nresamples=1001", "--output-format=bencher"]
    for call in CALL.finditer(_bench("clock", *timing)):
        table.add(call["name"], int(call["ns"].replace(",", "")), "ns")
    _add_queues(table, _bench("buffer", "--blocks", str(blocks), "--items", str(items)))
    return table


def _add_queues(table: Table, printed: str) -> None:
    title = ""
    for line in printed.splitlines():
        if found := TITLE.match(line):
            title = found["title"]
        elif found := RATIO.match(line):
            least = float(found["least"]) if found["least"] else None
            name = f"{title}: speed of {found['ours']}, relative to {found['theirs']}"
            table.add(name, float(found["speed"]), "x", least=least)
        elif found := MEMORY.match(line):
            table.add("memory of a full buffer", float(found["mib"]), "MiB", most=float(found["most"]))


def _bench(program: str, *options: str) -> str:
    cargo = ["cargo", "bench", "--quiet", "--package", "flocktime-benches", "--bench", program, "--", *options]
    done = subprocess.run(cargo, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        raise HarnessError(f"the program {program!r} failed with exit code {done.returncode}")
    return done.stdout


if __name__ == "__main__":
    sys.exit(main())
