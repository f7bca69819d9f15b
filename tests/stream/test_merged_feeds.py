"""A query reads ``in_order`` as it reads an event buffer."""

from __future__ import annotations

import asyncio
import threading
from itertools import islice

import pytest

import flocktime.stream as fs
from flocktime import Clock, EventBuffer, Timestamp
from flocktime.order import Watermark, in_order, in_order_async
from flocktime.testing import ManualSource, SkewedSource
from tests.stream.results import awaited

QUERY = fs.Stream().window(fs.Tumbling(10)).agg(seconds=fs.collect("at"))
EXPECTED = [list(range(start, start + 10)) for start in (0, 10, 20)]


def at(second):
    return Timestamp((1_700_000_000 + second) * 10**6)


def feeds():
    return [[(at(second), {"at": second}) for second in range(first, 30, 2)] for first in (0, 1)]


def seconds(panes):
    return [pane.value["seconds"] for pane in panes]


def test_a_fast_clock_makes_nothing_late() -> None:
    """Its event is an aside with its lead, with threads, with asyncio, and with ``feed``."""
    inputs = *feeds(), [(Clock(source=SkewedSource(3600)).now(), {"at": "wrong"})]
    asides = []

    async def main():
        merged = in_order_async(*map(awaited, inputs), max_wait=600)
        return [pane async for pane in QUERY.run_async(merged, aside=asides.append)]

    assert seconds(asyncio.run(main())) == EXPECTED
    assert seconds(QUERY.run(in_order(*inputs, max_wait=600), aside=asides.append)) == EXPECTED
    assert [(each.record, each.reason, each.lead > 3000) for each in asides] == [({"at": "wrong"}, "future", True)] * 2
    run = QUERY.start(stamped=True)
    run.feed(in_order(*inputs, max_wait=600))
    assert (run.report().counted, run.report().future) == (30, 1)


def test_heartbeats_close_idle_windows() -> None:
    """The pane arrives while the feeds are open. A feed that promises to send nothing more does not finish the run."""
    done = threading.Event()

    def feed(*items):
        yield from items
        assert done.wait(60)

    merged = in_order(feed((at(1), {"at": 1}), Watermark(at(10))), feed(Watermark(Timestamp.MAX)), max_wait=600)
    assert seconds(islice(QUERY.run(merged), 1)) == [[1]]
    done.set()


def test_idle_buffers_close_windows_in_asyncio() -> None:
    """The watermarks of empty event buffers are heartbeats too."""
    source = ManualSource()
    clock = Clock(source=source)
    buffers = [EventBuffer(10, clock=clock) for _ in range(2)]
    buffers[0].push({"at": 0})

    async def main():
        asyncio.get_running_loop().call_later(0.01, source.advance, 10_000_000)
        return await asyncio.wait_for(anext(QUERY.run_async(in_order_async(*buffers, clock=clock))), 60)

    assert seconds([asyncio.run(main())]) == [[0]]


@pytest.mark.parametrize("max_items", [2, 100])
def test_leaving_the_loop_loses_no_event(max_items) -> None:
    """A run that is saved and restored after each pane continues with the same merge."""
    merged, state, panes = in_order(*feeds(), max_wait=600, max_items=max_items), None, []
    for _ in EXPECTED:
        run = QUERY.start(stamped=True, state=state)
        panes += islice(run.panes(merged), 1)
        state = run.save()
    assert seconds(panes) == EXPECTED


def test_a_time_column_is_read_from_the_event() -> None:
    """The merged timestamp is then the arrival."""
    query = fs.Stream(time="at", max_delay=5).window(fs.Tumbling(10)).agg(n=fs.count())
    events, asides = [(at(arrival), {"at": at(9)}) for arrival in (9, 14, 15)], []
    assert [pane.value for pane in query.run(in_order(events), aside=asides.append)] == [{"n": 2}]
    assert [each.reason for each in asides] == ["late"]


def test_a_time_function_receives_ordered_tuples() -> None:
    """Such a query needs no ``max_delay``, and can read the number of the feed."""
    windowed = fs.Stream(time=lambda each: each.timestamp).window(fs.Tumbling(3600), by=lambda each: each.feed)
    panes = windowed.agg(n=fs.count()).run(in_order(*feeds()))
    assert {pane.key: pane.value["n"] for pane in panes} == {0: 15, 1: 15}


def test_a_wrong_connection_names_the_right_one() -> None:
    """Threads and asyncio do not mix, and a run must know that it receives timestamps."""

    async def main():
        with pytest.raises(TypeError, match="run_async"):
            QUERY.run(in_order_async())
        with pytest.raises(TypeError, match="in_order_async"):
            await anext(QUERY.run_async(in_order()))

    asyncio.run(main())
    for stream in (fs.Stream(), fs.Stream(time="at")):
        with pytest.raises(ValueError, match="stamped=True"):
            stream.window(fs.Tumbling(10)).agg(n=fs.count()).start().panes(in_order())
