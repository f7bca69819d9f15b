"""The pipeline benchmark runs, and notices wrong results."""

import asyncio
import sys
import time
from queue import SimpleQueue

import pytest
from benches.python.pipeline import __main__ as command
from benches.python.pipeline import with_stdlib, with_timeout, worker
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


def test_the_baseline_with_a_timeout_sorts_the_feeds():
    """An event waits for the earlier event of a slower feed."""
    now_ns = [100]
    sorter = with_timeout.Sorter(2, max_wait_s=1, time_ns=lambda: now_ns[0])
    sorter.add(20, 0, "effect")
    assert list(sorter.ready()) == []
    sorter.add(10, 1, "cause")
    assert list(sorter.ready()) == [(10, "cause")]
    now_ns[0] = 10**9 + 19
    assert list(sorter.ready()) == []
    now_ns[0] += 1
    assert list(sorter.ready()) == [(20, "effect")]


def test_an_idle_feed_does_not_stall_the_baseline_with_a_timeout():
    """The event is returned although the second feed sends nothing, with threads and with asyncio."""
    inbox = SimpleQueue()
    inbox.put((time.time_ns(), 0, "event"))
    assert next(with_timeout.merge(inbox, 2, max_wait_s=0.01))[1] == "event"

    async def first():
        inbox = asyncio.Queue()
        inbox.put_nowait((time.time_ns(), 0, "event"))
        return await anext(with_timeout.merge_async(inbox, 2, max_wait_s=0.01))

    assert asyncio.run(first())[1] == "event"
