"""The soak test, and its check of memory."""

from __future__ import annotations

import sys

import pytest

from tests.campaigns.common.figures import Table
from tests.campaigns.soak.soak import PARTS, judge_memory, soak


@pytest.mark.processes
@pytest.mark.skipif(sys.platform != "linux", reason="resident memory is read from /proc")
def test_a_soak_accounts_for_every_event(campaign: bool, seed: int) -> None:
    """No worker fails, and no event is lost or out of order. Only a campaign judges memory, which grows at first."""
    table = soak(seconds=600.0 if campaign else 2.0, seed=seed)
    missed = [figure.what for figure in table.missed if campaign or not figure.what.startswith(("samples", "farthest"))]
    assert missed == [], table.remarks
    events = {figure.what: figure.value for figure in table.figures if figure.what.endswith(": taken")}
    assert all(value > 0 for what, value in events.items() if not what.startswith("short lives")), events


@pytest.mark.parametrize(
    ("samples", "flat"),
    [
        ([100.0] * 50, True),
        ([100.0, 100.0, 103.0, 100.0, 97.0] * 10, True),  # varies around a constant value
        ([100.0 + 0.05 * number for number in range(50)], False),  # grows slowly
        ([100.0] * 45 + [97.0] * 5, False),  # decreases at the end
        ([100.0] * (PARTS - 1), False),  # too few to tell
        ([], False),
    ],
)
def test_constant_memory(samples: list[float], flat: bool) -> None:
    """Memory counts as constant if it stays within 1 %, in enough samples."""
    table = Table("soak", "", {})
    judge_memory(table, samples)
    assert (table.missed == []) is flat
