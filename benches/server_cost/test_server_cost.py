"""A short run of the benchmark of a real server."""

from __future__ import annotations

from benches.server_cost.__main__ import measure
from benches.server_cost.app import WORK_NS


def test_each_application_is_measured() -> None:
    """The server answers all variants, and its CPU time includes the work of a handler."""
    alone = [figure.value for figure in measure(blocks=2, seed=1).figures if "without" in figure.what]
    assert len(alone) == 3
    assert alone[-1] >= WORK_NS / 1e3
