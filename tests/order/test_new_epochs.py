"""Merged feeds and their windows, when some clocks start a new epoch."""

import pytest

from flocktime import EventBuffer
from flocktime.order import in_order
from tests.order.collector import chained, count_events, merged_events
from tests.order.virtual_time import VirtualTime, stamp_at


@pytest.mark.parametrize("fate", ["ends", "loses the epoch", "jumps ahead"])
def test_windows_close_after_the_last_feed_of_an_epoch(fate):
    """The query keeps counting the events of the old epoch, and closes their windows in time."""
    time = VirtualTime()
    lives = [time.producer("new", time.clock(), 5), time.producer("new", time.clock(epoch=1), 5)]
    if fate == "loses the epoch":
        lives.append(time.producer("new", time.clock(), 80, is_idle=True))
    elif fate == "jumps ahead":
        lives.append(time.producer("new", time.clock(3600, epoch=1), 80, is_idle=True))
    feeds = [time.producer("old", time.clock(-0.1), 90), chained(*lives)]
    counts = time.run(count_events(time, feeds, time.clock()))
    assert counts.counted == 200
    assert counts.delay < 3


def test_the_lead_of_a_new_epoch_does_not_move_the_collectors_time():
    """A clock that is 0.4 s fast starts an epoch. Later events still get all of ``max_wait``, and no more than ``max_lead``."""
    time = VirtualTime()

    async def feed(*events):
        for arrival, second, name in events:
            await time.wait(arrival - time.now())
            yield stamp_at(second, node=2, epoch=1), name

    fast = feed((0, 0.4, "first"), (0.01, 0.41, "second"), (5, 5.4, "effect"), (9, 9.8, "future"))
    delayed = feed((6.2, 5.3, "cause"))
    output = time.run(merged_events([fast, delayed], time.clock()))
    assert [each.event for each in output] == ["first", "second", "cause", "effect", "future"]
    assert [each.event for each in output if each.ahead] == ["future"]


def test_a_backlog_keeps_wrong_events_flagged():
    """Events from the future are ``ahead`` in each feed, although a new epoch follows them in the same batch."""
    time = VirtualTime()
    host = time.host(3600)
    clock = time.clock_on(host)
    buffers = [EventBuffer(10, clock=clock) for _ in range(2)]
    for buffer in buffers:
        buffer.push_many(["wrong"] * 5)
    host.set_wall(-3600)
    clock.advance_epoch("was an hour ahead", force=True)
    for buffer in buffers:
        buffer.push("right")
        buffer.close()
    flagged = [each.event for each in in_order(*buffers, clock=time.clock()) if each.ahead]
    assert flagged.count("wrong") == 10


def test_an_idle_start_in_a_later_epoch():
    """The collector's clock is set back before the first event. As in epoch 0, no event is ``ahead``."""
    time = VirtualTime()
    host = time.host()

    def feed():
        clock = time.clock(epoch=1)
        return chained(time.producer("web", clock, 100, is_idle=True), time.producer("web", clock, 10))

    output = time.run(merged_events([feed(), feed()], time.clock_on(host, epoch=1)), [(95, host.set_wall, -5)])
    assert [each.ahead for each in output] == [None] * 40


def test_an_old_epoch_from_the_future_closes_no_window():
    """All clocks are three hours ahead, and all but one step back into a new epoch. No event of the new epoch is rejected."""
    time = VirtualTime()
    host = time.host(10_800)
    collector = time.clock_on(host)
    stepped = time.clock_on(host)

    def step_back():
        host.set_wall(-10_800)
        collector.update(stepped.advance_epoch("three hours ahead", force=True))

    feeds = [time.producer("stepped", stepped, 30), time.producer("straggler", time.clock(10_800), 30)]
    counts = time.run(count_events(time, feeds, collector), [(10.05, step_back)])
    assert set(counts.rejected) == {("straggler", "future")}


def test_the_wrong_time_of_an_old_epoch_closes_no_window_in_a_replay():
    """The replay of the new epoch pauses, while a feed that was an hour ahead stays open. Every event is counted."""
    time = VirtualTime()

    async def stopped():
        yield stamp_at(-3600), {"from": "stopped"}
        await time.wait(20)

    async def repaired():
        for number in range(100):
            await time.wait(3 if number == 50 else 0.01)
            yield stamp_at(-7200 + 10 * number, node=2, epoch=1), {"from": "repaired"}

    counts = time.run(count_events(time, [stopped(), repaired()], time.clock(epoch=1)))
    assert counts.counted == 101
