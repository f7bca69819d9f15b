"""``sum`` and ``mean`` of ``Decimal`` and ``timedelta`` values."""

from __future__ import annotations

from datetime import timedelta
from decimal import Decimal, localcontext

import pytest

import flocktime.stream as fs

QUERY = fs.Stream(time="at", unit="s").window(fs.Tumbling(60)).agg(total=fs.sum("value"), mean=fs.mean("value"))


@pytest.mark.parametrize(
    ("values", "total", "mean"),
    [
        ([Decimal("1000.01"), Decimal("NaN"), None, Decimal("0.03")], Decimal("1000.04"), 500.02),
        ([timedelta(seconds=1), None, timedelta(seconds=2)], timedelta(seconds=3), timedelta(seconds=1.5)),
    ],
)
def test_totals_are_exact_and_skip_missing_values(values, total, mean) -> None:
    """The program's precision does not round a total, and NaN does not become the total."""
    run = QUERY.start()
    with localcontext(prec=3):
        run.feed([{"at": 1_800_000_000, "value": value} for value in values])
    [pane] = run.finish()
    assert pane.value == {"total": total, "mean": mean}
