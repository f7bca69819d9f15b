"""Other packages that issue timestamps: their speed.

Needs exactly the package versions in ``requirements.txt``.

Takes 10 s. Needs benches/comparison/requirements.txt.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path
from textwrap import fill
from typing import TYPE_CHECKING

from benches.common import command
from benches.comparison.pins import pinned
from benches.python import peers
from tests.campaigns.common import timing
from tests.campaigns.common.timing import print_figures

from flocktime import Clock
from flocktime._backend import pure_backend

if TYPE_CHECKING:
    from collections.abc import Sequence

REQUIREMENTS = Path(__file__).with_name("requirements.txt")
BUDGET_S = 120.0


def main(arguments: Sequence[str] | None = None) -> int:
    """Time flocktime and every peer in interleaved blocks. Returns the exit code."""
    parser = command.parser("comparison.compare", __doc__, command.NO_LIMITS)
    parser.add_argument("--blocks", type=int, default=60, help="interleaved blocks, %(default)s by default")
    parser.add_argument("--seed", type=int, default=1, help="of the order within the blocks, %(default)s by default")
    parser.add_argument("--json", action="store_true", help="print JSON instead of text")
    options = parser.parse_args(arguments)
    if options.blocks < timing.MIN_BLOCKS:
        parser.error(f"--blocks must be at least {timing.MIN_BLOCKS}, got {options.blocks}")
    found = peers.find()
    wrong = _deviations(found)
    if wrong:
        print("\n".join([*wrong, f"pip install -r {REQUIREMENTS}"]), file=sys.stderr)
        return 2
    timed = [
        timing.TIME_NS,
        *timing.of_clock(timing.FLOCKTIME, Clock),
        *timing.of_clock(timing.PURE, pure_backend().Clock),
        *(subject for one in found for subject in one.subjects),
    ]
    measured = timing.measure(timed, blocks=options.blocks, budget_s=BUDGET_S, seed=options.seed)
    data = timing.as_data(measured, timed) | {"seed": measured.seed, "peers": peers.as_data(found)}
    if options.json:
        print(json.dumps(data, indent=2))
        return 0
    print_figures(measured, timed, data["machine"])
    print("", *(fill(line, 110) for line in map(peers.remark, found)), sep="\n")
    return 0


def _deviations(found: Sequence[peers.Found]) -> list[str]:
    """Return the differences between this environment and ``requirements.txt``."""
    versions = pinned(REQUIREMENTS)
    wrong = []
    for one in found:
        name, wanted = one.peer.distribution, versions.get(one.peer.distribution)
        if wanted is None:
            wrong.append(f"{name} is not pinned in {REQUIREMENTS.name}")
        elif one.version != wanted:
            wrong.append(f"{name} {wanted} is needed, {one.version or 'nothing'} is installed")
        elif one.failure is not None:
            wrong.append(f"{name} {wanted} cannot be timed: {one.failure}")
    return wrong


if __name__ == "__main__":
    sys.exit(main())
