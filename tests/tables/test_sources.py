"""The objects that ``results`` and ``results_async`` return behave like the generators that they wrap."""

import asyncio
import gc
import weakref
from collections.abc import AsyncGenerator, Generator
from contextlib import aclosing

import pytest

import flocktime.stream as fs
from flocktime.stream._table.sources import AsyncSource, Source


class Collector:
    def __init__(self, log):
        self._log = log

    def panes(self):
        try:
            yield from (1, 2)
        finally:
            self._log.append("left")

    async def panes_async(self):
        try:
            yield 1
        finally:
            self._log.append("left")


@pytest.fixture
def without_garbage_collector():
    gc.disable()
    yield
    gc.enable()


@pytest.mark.usefixtures("without_garbage_collector")
@pytest.mark.parametrize("ending", ["drop", "close", "throw", "exhaust"])
def test_a_source_cleans_up_and_frees_its_collector_at_once(ending):
    """A standby waits for that cleanup, and the collector holds all open windows."""
    log = []
    collector = Collector(log)
    source = Source(collector.panes(), "run", collector)
    reference = weakref.ref(collector)
    del collector
    assert isinstance(source, Generator)
    assert source.send(None) == 1
    if ending == "drop":
        del source
    elif ending == "close":
        source.close()
    elif ending == "throw":
        with pytest.raises(KeyError):
            source.throw(KeyError())
    else:
        assert list(source) == [2]
    assert log == ["left"]
    assert ending == "throw" or reference() is None  # The traceback refers to the collector.


def test_aclosing_cleans_up_an_asynchronous_source():
    """``anext`` also works as a task, as it does for a generator."""
    log = []

    async def main():
        collector = Collector(log)
        source = AsyncSource(collector.panes_async(), "run", collector)
        assert isinstance(source, AsyncGenerator)
        async with aclosing(source):
            assert await asyncio.ensure_future(anext(source)) == 1
        assert log == ["left"]

    asyncio.run(main())


@pytest.mark.parametrize("use", [next, Source.close])
def test_follow_refuses_a_source_that_was_used(use):
    """It would otherwise return at once, or miss the first result."""
    collector = Collector([])
    source = Source(collector.panes(), "run", collector)
    use(source)
    with fs.Table(":memory:", "results") as table, pytest.raises(TypeError, match="before any result was fetched"):
        table.follow(source)
