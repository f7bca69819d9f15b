"""Timing of calls in interleaved blocks, with the tools of ``flocktime bench``. No other benchmark imports its modules."""

from __future__ import annotations

from typing import TYPE_CHECKING

from flocktime.cli.bench.command import (
    FLOCKTIME,
    OPERATIONS,
    PURE,
    TIME_NS,
    as_data,
    describe_machine,
    of_clock,
    of_round_trips,
    of_timestamps,
    spread,
)
from flocktime.cli.bench.timer import (
    EMPTY,
    MIN_BLOCKS,
    TIMED_BY,
    Loop,
    Measurement,
    Spread,
    Subject,
    clock_ns,
    loop_of,
    measure,
)

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

__all__ = [
    "EMPTY",
    "FLOCKTIME",
    "MIN_BLOCKS",
    "OPERATIONS",
    "PURE",
    "TIMED_BY",
    "TIME_NS",
    "Loop",
    "Measurement",
    "Spread",
    "Subject",
    "as_data",
    "clock_ns",
    "describe_machine",
    "loop_of",
    "measure",
    "of_clock",
    "of_round_trips",
    "of_timestamps",
    "print_figures",
    "spread",
]


def print_figures(measured: Measurement, timed: Sequence[Subject], machine: Mapping[str, str | int]) -> None:
    """Print the machine, the method, and a line for each subject, grouped by operation."""
    loops = f"loops of {measured.loop_s * 1e3:.2f} ms, {TIMED_BY}"
    print(", ".join(f"{name} {value}" for name, value in machine.items()))
    print(f"{measured.blocks} interleaved blocks, {loops}, seed {measured.seed}")
    print(f"empty loop: {measured.ns(EMPTY).median:.1f} ns, contained in every figure below\n")
    print(f"{'call':16} {'whose':24} {'ns':>9} {'quartiles':>17} {'x time_ns':>10}")
    for subject in sorted(timed, key=lambda one: list(OPERATIONS).index(one.operation)):
        ns, ratio = measured.ns(subject), measured.ratio(subject, TIME_NS)
        quartiles = f"{ns.lower:.1f}-{ns.upper:.1f}"
        print(f"{subject.operation:16} {subject.owner:24} {ns.median:9.1f} {quartiles:>17} {ratio.median:10.2f}")
