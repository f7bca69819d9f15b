"""Merged feeds, when the clock of the collector or of a producer is wrong."""

from flocktime import EventBuffer
from flocktime.order import in_order_async
from tests.order.collector import chained, count_events, merged_events
from tests.order.virtual_time import VirtualTime, second_of, stamp_at


def test_a_fast_host_is_named_as_a_cause(caplog):
    """The collector and its own buffer jump an hour ahead. The warning does not blame only the healthy feed, which is late."""
    time = VirtualTime()
    host = time.host()
    own = EventBuffer(10, clock=time.clock_on(host))
    feeds = [own, time.producer("remote", time.clock(), 10)]
    actions = [(2, host.set_wall, 3600), (3, own.push, {"from": "own"}), (10, own.close)]
    counts = time.run(count_events(time, feeds, time.clock_on(host)), actions)
    assert set(counts.rejected) == {("remote", "late")}
    assert "whether this host's clock is or was ahead" in caplog.text


def test_sparse_feeds_do_not_confirm_a_clock_that_was_set_back():
    """Between two events, each feed agrees by chance with a clock that is a second behind. Every event is still counted."""
    time = VirtualTime()
    host = time.host()

    async def feed(start):
        await time.wait(start)
        async for item in time.producer("web", time.clock(), 150, every=1.5):
            yield item

    counts = time.run(count_events(time, [feed(0.6), feed(0.8)], time.clock_on(host)), [(5, host.set_wall, -1)])
    assert counts.counted == 200


def test_a_clock_that_stays_set_back_marks_nothing_ahead():
    """Neither five silent minutes nor delayed events that agree with the wrong clock make the merge trust that clock."""
    time = VirtualTime()
    host = time.host()
    seconds = [*range(10), *range(310, 500)]

    async def feed(node):
        for second in seconds:
            arrival = second
            if second >= 400:  # The network stops for 8 s.
                arrival = max(second, 408 + (second - 400) / 10)
            await time.wait(arrival + 0.01 - time.now())
            yield stamp_at(second, node), second

    output = time.run(merged_events([feed(1), feed(2)], time.clock_on(host)), [(5, host.set_wall, -5)])
    assert [each.ahead for each in output] == [None] * 2 * len(seconds)


def test_a_fast_feed_delays_nobody():
    """Events do not wait for a sparse feed without heartbeats whose clock is an hour ahead."""
    time = VirtualTime()
    feeds = [time.producer("healthy", time.clock(), 10), time.producer("fast", time.clock(3600), 10, every=2)]

    async def waits():
        merged = in_order_async(*feeds, clock=time.clock())
        return [time.now() - second_of(each.timestamp) async for each in merged if each.feed == 0]

    assert max(time.run(waits())) < 0.3


def test_feeds_cannot_outvote_the_collector():
    """All producers are an hour ahead, and restart with the right time. Their later events are counted."""
    time = VirtualTime()

    def worker():
        return chained(time.producer("before", time.clock(3600), 20), time.producer("after", time.clock(), 20))

    counts = time.run(count_events(time, [worker(), worker()], time.clock()))
    assert counts.rejected == {("before", "future"): 80}
    assert counts.counted == 80


def test_no_event_is_doubled_after_a_correction():
    """After the collector's fast clock is corrected, an event can be behind the output and in the future. It is returned once."""
    time = VirtualTime()
    host = time.host(3600)
    restarting = chained(
        time.producer("web", time.clock(3600), 5),
        time.producer("web", time.clock(), 300),
        time.producer("web", time.clock(60), 5),
    )
    feeds = [restarting, time.producer("mail", time.clock(), 310)]
    output = time.run(merged_events(feeds, time.clock_on(host)), [(5, host.set_wall, -3600)])
    assert len(output) == len({each.timestamp for each in output}) == 1240
