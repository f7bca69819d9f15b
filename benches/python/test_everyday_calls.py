"""The benchmark of everyday calls runs."""

from __future__ import annotations

from benches.python.everyday_calls import everyday_calls


def test_a_short_run_has_every_bar() -> None:
    """Each figure is a ratio with a limit."""
    figures = everyday_calls(records=300, seconds=0.1, turns=1).figures
    assert len(figures) == 11
    assert all(figure.value > 0 and figure.met is not None for figure in figures)
