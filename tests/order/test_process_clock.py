"""Buffers and merges share the process clock by default."""

import gc
import weakref
from datetime import timedelta

import pytest

import flocktime.stream as fs
from flocktime import Clock, EventBuffer, Timestamp, _process_clock
from flocktime.order import in_order
from flocktime.testing import SkewedSource
from tests.buffers import TIMEOUT_S, Running
from tests.stamps import NOW_US


@pytest.fixture
def service():
    """The process clock. Its drift limit exceeds the ``max_lead`` of a merge."""
    clock = Clock(max_drift=3600)
    _process_clock.replace_process_clock(clock, is_created=False)
    return clock


def ahead(seconds):
    return Clock(source=SkewedSource(seconds)).now()


def filled(*events):
    with EventBuffer(10) as buffer:
        buffer.push_many(events)
    return buffer


@pytest.mark.parametrize("threads", [1, 4])
@pytest.mark.parametrize("lead_s", [0, 0.4])
def test_a_cause_in_one_buffer_precedes_its_effect_in_another(threads, lead_s):
    """After a caller's lead, all timestamps share one microsecond."""
    placed, paid = EventBuffer(10_000), EventBuffer(10_000)
    placed.clock.update(ahead(lead_s))

    def produce(thread):
        for order in range(500):
            placed.push((thread, order))
            paid.push((thread, order))

    with placed, paid:
        for producer in [Running(lambda thread=thread: produce(thread)) for thread in range(threads)]:
            producer.result()
    feeds = {}
    for each in in_order(paid, placed, max_wait=TIMEOUT_S):
        feeds.setdefault(each.event, []).append(each.feed)
    assert list(feeds.values()) == [[1, 0]] * 500 * threads


def test_the_process_clock_ends_with_its_last_buffer():
    """So a test that has frozen the time in the future does not affect the next test."""
    clock = weakref.ref(EventBuffer(1).clock)
    gc.collect()
    assert clock() is None


def test_a_callers_lead_makes_no_reading_late(service):
    """The watermark of a buffer with ``max_delay`` trails the time, and not the timestamps that the service has merged."""
    buffer = EventBuffer(10, max_delay=600)
    service.update(ahead(3000))
    assert buffer.watermark < buffer.push("punctual", timestamp=Clock().now())


def test_a_new_epoch_makes_no_reading_late(service):
    """Timestamps that are made from a sensor's time stay in epoch 0."""
    buffer = EventBuffer(10, max_delay=600)
    service.advance_epoch("a test", force=True)
    assert buffer.watermark < buffer.push("punctual", timestamp=Clock().now())


def test_a_feed_does_not_change_the_epoch_of_the_service(service):
    """Only the private clock of the merge follows the feed."""
    [merged] = in_order([(Clock(epoch=100).now(), "shipped")])
    assert (merged.ahead, service.epoch) == (None, 0)


def test_own_events_are_never_ahead(service, caplog):
    """A query counts them all, and no warning blames the OS clock."""
    service.update(ahead(2000))
    merged = list(in_order(filled(1, 2), filled(3)))
    assert [(each.event, each.ahead) for each in merged] == [(1, None), (2, None), (3, None)]
    query = fs.Stream().window(fs.Tumbling(86_400)).agg(n=fs.count())
    assert [pane.value for pane in query.run(in_order(filled({}, {}), filled({})))] == [{"n": 3}]
    assert not caplog.messages


def test_own_events_do_not_excuse_a_wrong_feed(service):
    """A timestamp is ahead if it exceeds those of the process clock, or belongs to another epoch."""
    service.advance_epoch("a test", force=True)
    own = service.update(Timestamp(ahead(2000).physical_us, node=7, epoch=1))
    feed = [(Timestamp(own.physical_us), "old epoch")], [(own, "own"), (own + timedelta(seconds=1), "later")]
    assert {each.event for each in in_order(*feed) if each.ahead} == {"old epoch", "later"}


def test_live_windows_close_while_the_service_is_ahead(service):
    """The watermarks of its idle buffers count, although they exceed ``max_lead``."""
    service.update(ahead(2000))
    query = fs.Stream().window(fs.Tumbling(1)).agg(n=fs.count())
    with EventBuffer(10) as first, EventBuffer(10) as second:
        first.push({})
        service.update(ahead(2010))
        pane = Running(lambda: next(query.run(in_order(first, second)))).result()
    assert pane.value == {"n": 1}


def test_a_clock_with_a_given_source_is_no_default(service):
    """A test's clock must not reach the buffers of later tests."""
    _process_clock.replace_process_clock(Clock(source=lambda: NOW_US * 1000), is_created=False)
    assert EventBuffer(1).clock is service
