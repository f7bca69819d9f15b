"""The benchmark of growing costs runs."""

from __future__ import annotations

import pytest
from benches.python import growth


def test_a_short_run_has_every_bar(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each figure is a ratio with a limit."""
    small = {what: (cost, few // 10, few, most) for what, (cost, few, _, most) in growth.COSTS.items()}
    monkeypatch.setattr(growth, "COSTS", small)
    figures = growth.growth(turns=1).figures
    assert len(figures) == len(small) + 2
    assert all(figure.value > 0 and figure.met is not None for figure in figures)
