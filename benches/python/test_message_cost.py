"""A short run of the benchmark of messages."""

from __future__ import annotations

from benches.python import message_cost

from flocktime import BACKEND


def test_each_row_has_a_time_and_a_ratio() -> None:
    """Every call runs, and six ratios have a limit on the compiled backend. The feed's limit applies to both."""
    figures = message_cost.measure(seed=1, blocks=5).figures
    times, ratios = figures[::2], figures[1::2]
    assert {"extract", "inject", "ASGI middleware", "pop_async that waits"} <= {figure.what for figure in times}
    assert all("relative to" in figure.what for figure in ratios)
    assert sum(figure.most is not None for figure in ratios) == (6 if BACKEND == "compiled" else 1)
