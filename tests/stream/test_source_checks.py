"""A query warns or raises if it does not fit its source, and only then."""

import asyncio
from datetime import timedelta

import pytest

import flocktime.stream as fs
from flocktime import Clock, EventBuffer
from flocktime.order import in_order, in_order_async
from flocktime.testing import ManualSource

RECORDS = [{"at": 1}, {"at": 100}]
STAMPED = fs.Stream().window(fs.Tumbling(10)).agg(n=fs.count())


def counts(max_delay=None, arrival=None, **options):
    stream = fs.Stream(time="at", arrival=arrival, unit="s", max_delay=max_delay)
    return stream.window(fs.Tumbling(10), **options).agg(n=fs.count())


def total(panes):
    return sum(pane.value["n"] for pane in panes)


async def total_async(panes):
    return total([pane async for pane in panes])


async def subscription():
    for record in RECORDS:
        yield record


@pytest.mark.parametrize("options", [{"max_delay": 5}, {"max_delay": 0}, {"lateness": 5}, {"early": fs.Every(1)}])
def test_a_batch_with_live_settings_warns_once(options, caplog):
    """Each run over a source without a length warns before it reads a record, and has the same results as over a list."""
    query = counts(**options)
    expected = list(query.run(RECORDS))
    assert not caplog.messages
    run = query.start()
    panes = run.panes(iter(RECORDS[:1]), finish=False)
    assert "Stream(arrival=...)" in caplog.text
    assert [*panes, *run.panes(iter(RECORDS[1:]))] == expected
    assert len(caplog.messages) == 1
    assert asyncio.run(total_async(query.run_async(subscription()))) == 2
    assert len(caplog.messages) == 2


@pytest.mark.parametrize(
    "options", [{}, {"lateness": timedelta(0)}, {"early": fs.Count(5)}, {"arrival": "at", "max_delay": 5}]
)
def test_plain_batches_and_live_queries_do_not_warn(options, caplog):
    """A generator alone is no reason for a warning."""
    assert total(counts(**options).run(iter(RECORDS))) == 2
    assert not caplog.messages


def test_a_batch_over_merged_feeds_names_stamped(caplog):
    """A ``time`` function still receives ``Ordered`` tuples, and the remedy ends the warning."""

    def feed():
        with EventBuffer(1) as buffer:
            buffer.push(buffer.clock.now())
        return buffer

    live = fs.Stream(time=lambda event: event, max_delay=3600).window(fs.Tumbling(10)).agg(n=fs.count())
    assert total(live.start(stamped=True).panes(in_order(feed()))) == 1
    assert not caplog.messages
    batch = fs.Stream(time=lambda each: each.timestamp).window(fs.Tumbling(10)).agg(n=fs.count())
    assert total(batch.run(in_order(feed()))) == 1

    async def merged():
        return await total_async(batch.run_async(in_order_async(feed())))

    assert asyncio.run(merged()) == 1
    assert ["start(stamped=True)" in message for message in caplog.messages] == [True, True]


@pytest.mark.parametrize("before", [0, 2])
def test_a_buffer_is_accepted_after_a_reset_of_its_clock(before):
    """The clock's new node id does not make the buffer's own timestamps count as given timestamps."""
    source = ManualSource()
    with EventBuffer(10, clock=Clock(source=source)) as buffer:
        buffer.push_many(range(before))
        buffer.clock.reset("test")
        source.advance(1)
        buffer.push("after")
    assert total(STAMPED.run(buffer)) == before + 1


@pytest.mark.parametrize("max_delay", [None, 0, 5])
def test_given_timestamps_are_refused_until_the_buffer_is_finished(max_delay):
    """The buffer's mode decides, even if the timestamps are from its own clock."""
    with EventBuffer(10, max_delay=max_delay) as buffer:
        buffer.push("event", buffer.clock.now())
    with pytest.raises(ValueError, match="given timestamps"):
        STAMPED.run(buffer)
    buffer.drain()
    assert list(STAMPED.run(buffer)) == []


def test_a_buffer_with_max_delay_is_refused_with_any_node_id():
    """The node id 0 is no exception."""
    with EventBuffer(9, clock=Clock(node=0), max_delay=1) as buffer:
        buffer.push("event")
    with pytest.raises(ValueError, match="a buffer with given timestamps"):
        total(STAMPED.run(buffer))


def test_the_error_for_an_async_generator_names_the_async_calls():
    """A source that supports both kinds of iteration, such as a Django queryset, is still read."""

    class Both(list):
        def __aiter__(self):
            return subscription()

    for call in (counts().run, counts().start().panes):
        with pytest.raises(TypeError, match="async_generator need asyncio: use run_async or panes_async"):
            call(subscription())
        assert total(call(Both(RECORDS))) == 2


def test_only_an_unfinished_run_accepts_further_records():
    """They could not join the closed windows, so ``panes_async`` raises, as ``panes`` does."""
    run = counts().start()
    asyncio.run(total_async(run.panes_async(subscription(), finish=False)))
    asyncio.run(total_async(run.panes_async(subscription())))
    with pytest.raises(ValueError, match="the run is finished.*pass finish=False"):
        asyncio.run(total_async(run.panes_async(subscription())))
