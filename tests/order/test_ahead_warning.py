"""The warning about events that are ``ahead``. A slow or failing log handler must not harm the other events."""

import logging
from contextlib import closing, contextmanager

import pytest

from flocktime.order import Watermark, in_order, in_order_async
from tests.order.collector import merged_events
from tests.order.live_feed import Live
from tests.order.virtual_time import VirtualTime, stamp_at
from tests.waiting import until


@contextmanager
def log_handler(action, words="Such events are not sorted"):
    """Within the block, call ``action`` for the warning."""

    class Handler(logging.Handler):
        def emit(self, record):
            if words in record.getMessage():
                action()

    handler = Handler()
    logging.root.addHandler(handler)
    try:
        yield
    finally:
        logging.root.removeHandler(handler)


@pytest.mark.parametrize(("error", "warnings"), [(-0.7, 1), (-0.4, 0)])
def test_a_slow_collector_warns_once(error, warnings, caplog):
    """If the collector's clock is more than ``max_lead`` behind, one warning names the feed, its lead and this host's clock."""
    time = VirtualTime()
    feeds = [time.producer("idle", time.clock(), 5, is_idle=True), time.producer("web", time.clock(), 5)]
    time.run(merged_events(feeds, time.clock(error)))
    assert caplog.text.count("an event of feed 1 is 0.690 s ahead") == warnings
    assert caplog.text.count("check this host's clock") == warnings


def test_a_rejected_epoch_is_named(caplog):
    """The warning reports no lead for an event whose epoch the clock rejects."""
    list(in_order([(stamp_at(0, epoch=60_000), "event")], clock=VirtualTime().clock()))
    assert "feed 0 is in an epoch that the clock rejects" in caplog.text


def test_a_handler_that_fails_at_a_new_epoch_loses_no_event():
    """The merge logs the new epoch of its clock once, and only after it has finished its step."""

    def fail():
        raise OSError

    feed = [(stamp_at(0, node=9), "old"), (stamp_at(0, node=9, epoch=1), "new")]
    with (
        log_handler(fail, "moved from epoch 0 to epoch 1"),
        closing(in_order(feed, clock=VirtualTime().clock())) as merged,
    ):
        events = []
        with pytest.raises(OSError):
            events.extend(merged)
        events.extend(merged)
    assert [each.event for each in events] == ["old", "new"]


@pytest.mark.parametrize("error", [None, OSError, KeyboardInterrupt])
def test_a_handler_that_blocks_the_event_loop_makes_nothing_late(error):
    """An effect waits for its cause, which arrives while the handler takes three times ``max_wait``."""
    time = VirtualTime()
    raised = []

    def handle():
        time.advance(3)
        if error:
            raise error

    async def feed(name, second, arrival):
        await time.wait(arrival)
        yield stamp_at(second), name

    async def read():
        feeds = [feed("cause", 0, 0.4), feed("effect", 0.1, 0.1), feed("wrong", 3600, 0.2)]
        merged = in_order_async(*feeds, clock=time.clock())
        try:
            return [each async for each in merged]
        except (OSError, KeyboardInterrupt) as caught:
            raised.append(type(caught))
            return [each async for each in merged]

    with log_handler(handle):
        output = time.run(read())
    assert [(each.event, each.late) for each in output] == [("wrong", False), ("cause", False), ("effect", False)]
    assert raised == ([error] if error else [])


@pytest.mark.parametrize("error", [OSError, KeyboardInterrupt])
def test_a_paused_feed_resumes_before_the_handler_runs(error):
    """A feed's thread reads on while the handler is busy, and the handler's exception loses no event."""
    time = VirtualTime()
    live = Live()
    live.sent.put((stamp_at(3600), "wrong"))
    live.sent.put(Watermark(stamp_at(0)))  # This fills the feed's share.
    live.sent.put((stamp_at(0.1), "punctual"))
    live.sent.put(None)

    def handle():
        live.wait_until_asked(3)
        raise error

    with log_handler(handle), closing(in_order(live, clock=time.clock(), max_items=2)) as merged:
        until(lambda: merged._reading.readers)
        with pytest.raises(error):
            next(merged)
        assert [(each.event, each.late) for each in merged] == [("wrong", False), ("punctual", False)]
