"""Runs measurements of ``tests/campaigns`` as tests: shortened, or in full with ``--campaign``."""

from __future__ import annotations

from collections.abc import Mapping

from tests.campaigns.common.figures import Table, print_table
from tests.campaigns.flock.options import Options

__all__ = ["STRICT", "assert_limits", "options_for"]

#: All limits as they are.
STRICT: Mapping[str, float] = {}


def options_for(campaign: bool, seed: int, **short: float) -> Options:
    """The options of the full measurement, or of a short one with rounds of a fraction of a second."""
    if campaign:
        return Options(seed=seed)
    chosen = {"members": 5, "round_s": 0.05, "settle_s": 0.5, "seconds": 1.0, "pause_s": 1.0}
    return Options(**{**chosen, "flood": 10_000, "seed": seed, **short})  # type: ignore[arg-type]


def assert_limits(table: Table, factors: Mapping[str, float] = STRICT) -> None:
    """Check that all figures are within their limits.

    ``factors`` widens the limits of figures whose names begin with a key. A short run on a busy machine needs that.
    """
    print_table(table)
    assert any(figure.met is not None for figure in table.figures), "no figure has a limit"
    for figure in table.missed:
        factor = max((times for begin, times in factors.items() if figure.what.startswith(begin)), default=1.0)
        within = (figure.most is None or figure.value <= factor * figure.most) and (
            figure.least is None or figure.value >= figure.least / factor
        )
        assert within, (
            f"{figure.what}: {figure.value} {figure.unit}, and the limit is {figure.bar}, here times {factor:g}"
        )
