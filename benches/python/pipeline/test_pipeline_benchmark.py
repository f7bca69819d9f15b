"""The pipeline benchmark runs, and notices wrong results."""

import sys

import pytest
from benches.python.pipeline import __main__ as command
from benches.python.pipeline import with_stdlib, worker
from benches.python.pipeline.job import check_counts, sources
from tests.campaigns.common.figures import Table


@pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
def test_the_table():
    """All subjects return correct results, and the table contains the limits for CPU time and memory."""
    table = Table("pipeline", "", {})
    command._add_cpu(table, events=100, turns=1, seed=1)
    for case in command.CASES:
        if case.backend == "compiled":
            command._add_case(table, case, events=30, turns=1, seed=1)
    command._add_idle(table, "compiled", seconds=0.01)
    command._add_save(table, windows=10, turns=1)
    command._add_memory(table, "compiled", "threads", events=100, seed=1)
    assert [figure.most for figure in table.figures if figure.most] == [3.2, 1.0, 3.0, 3.2, 4.2, 0.8, 1.1]


def test_a_lost_result():
    """A subject that loses events gets no figure."""
    results = worker.with_threads(with_stdlib, sources(100, seed=1))
    with pytest.raises(ValueError, match="the counts differ"):
        check_counts(results[1:], 100, seed=1)


def test_a_different_quantile(monkeypatch):
    """Both sides must calculate the same values."""
    monkeypatch.setattr(with_stdlib, "QUANTILE", 0.9)
    with pytest.raises(ValueError, match="the results differ"):
        worker.check_windows(300, seed=1)
