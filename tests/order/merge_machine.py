"""A state machine of Hypothesis that compares ``Merge`` with the oracle."""

from __future__ import annotations

from datetime import timedelta
from itertools import count, islice
from typing import Any

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, precondition, rule

from flocktime import Clock, Timestamp
from flocktime.order import Ordered, merge
from flocktime.testing import ManualSource
from tests.order.oracle import TICK_S, TICK_US, Oracle
from tests.stamps import NOW_US, stamp

MAX_WAIT = 8 * TICK_S
#: Ticks by which an event is ahead of the clock: mostly behind it, sometimes too far ahead.
OFFSETS = st.one_of(st.integers(-12, 0), st.integers(-3, 6), st.just(1000))
FEEDS = st.integers(0, 3)


class MergeAgainstOracle(RuleBasedStateMachine):
    """Feeds go back, repeat events, pause, end and are silent. Events are numbered."""

    module: Any = merge  # or a copy with a mistake
    merge: merge.Merge
    oracle: Oracle

    @initialize(feeds=st.integers(1, 4), share=st.sampled_from([1, 2, 3, 50]))
    def start(self, feeds: int, share: int) -> None:
        self.feeds, self.now = feeds, 0.0
        self.source = ManualSource(start_us=NOW_US)
        self.clock = Clock(node=1, source=self.source)
        self.set_back_us = 0
        lead = timedelta(microseconds=4 * TICK_US)
        self.merge = self.module.Merge(feeds, self.clock, max_wait=MAX_WAIT, max_lead=lead, share=share, now=0.0)
        self.oracle = Oracle(feeds, MAX_WAIT, lead, share)
        self.knows_time = False  # from the first event on that is not too far ahead
        self.ended: set[int] = set()
        self.numbers = count(1)
        self.read: list[int] = []
        self.released: list[int] = []

    def stamped(self, offset: int) -> Timestamp:
        return stamp(self.source() // 1000 + self.set_back_us + offset * TICK_US)

    @rule(feed=FEEDS, offsets=st.lists(st.tuples(OFFSETS, st.booleans()), min_size=1, max_size=4))
    def events_arrive(self, feed: int, offsets: list[tuple[int, bool]]) -> None:
        feed %= self.feeds
        if feed in self.ended:
            return
        items = []
        for offset, is_event in offsets[: max(0, self.merge.room(feed))]:
            event = next(self.numbers) if is_event else None
            items.append((self.stamped(offset), event, timedelta(microseconds=offset * TICK_US)))
            self.knows_time |= is_event and offset <= 4
        inbox = [(at, self.module.QUIET if event is None else event, feed, False, None, ()) for at, event, _ in items]
        self.merge.take(feed, inbox, self.now)  # type: ignore[arg-type]
        assert inbox == []
        lead = timedelta(microseconds=4 * TICK_US)
        usable = [offset for _, event, offset in items if event is not None and offset <= lead]
        if usable and (behind := max(usable) + timedelta(microseconds=self.set_back_us)) > lead:
            assert self.merge.lead.set_back == behind
        self.oracle.take(feed, items, self.now)
        self.read += [event for _, event, _ in items if event is not None]

    @precondition(lambda self: len(self.read) > 30)
    @rule(feed=FEEDS)
    def feed_ends(self, feed: int) -> None:
        feed %= self.feeds
        self.ended.add(feed)
        self.merge.end(feed)
        self.oracle.connections[feed].reached = Timestamp.MAX

    @rule(ticks=st.integers(1, 9))
    def time_passes(self, ticks: int) -> None:
        self.now += ticks * TICK_S
        self.source.advance(ticks * TICK_US)

    @precondition(lambda self: self.knows_time)
    @rule(ticks=st.integers(1, 99))
    def clock_is_set_back(self, ticks: int) -> None:
        """Time goes on, and so do the timestamps of others."""
        self.set_back_us += ticks * TICK_US
        self.source.step_back(ticks * TICK_US)

    @rule(silent=FEEDS, offset=st.integers(-12, -6))
    def consumer_is_busy(self, silent: int, offset: int) -> None:
        """Shares fill up while the feeds are not read for longer than ``max_wait``. One of them has nothing to send."""
        for _ in range(2):
            for feed in range(self.feeds):
                if feed != silent % self.feeds:
                    self.events_arrive(feed, [(offset + feed, True)] * 4)
            self.release()
            self.time_passes(9)
            while self.release():
                pass

    @rule(lagging=FEEDS, gain=st.integers(0, 3))
    def feed_lags(self, lagging: int, gain: int) -> None:
        """One feed delivers steadily from far behind, and keeps its distance or catches up. The other feeds are busy."""
        for step in range(6):
            for feed in range(self.feeds):
                is_lagging = feed == lagging % self.feeds
                self.events_arrive(feed, [(-40 + gain * step, True)] if is_lagging else [(-9, True)] * 4)
            self.time_passes(3)
            while self.release():
                pass

    @rule(feeds=st.sets(FEEDS))
    def buffers_fill(self, feeds: set[int]) -> None:
        """These feeds are near overflow from now on, and the other feeds are not."""
        self.merge.near_overflow = [feed for feed in range(self.feeds) if feed in feeds]
        for feed, connection in enumerate(self.oracle.connections):
            connection.is_near_overflow = feed in feeds

    @rule()
    def events_leave(self) -> None:
        self.release()

    def release(self) -> list[Ordered]:
        """The same events with the same flags, in the same order; and the same room for more."""
        some = self.merge.release(self.now)
        found, expected = list(self.merge.ready), self.oracle.release(self.now, self.stamped(0))
        assert found == expected
        assert some == bool(expected)
        assert [self.merge.room(feed) for feed in range(self.feeds)] == [each.room for each in self.oracle.connections]
        assert self.merge.is_waiting == bool(self.oracle.waiting)
        if not found:
            self.check_due()
        self.released += [each.event for each in found]
        return found

    def check_due(self) -> None:
        """A consumer that sleeps until ``due`` neither spins nor misses an overdue event."""
        due = self.merge.due(self.now)
        assert (due is None) == (not self.oracle.waiting)
        if due is not None:
            assert due > self.now
            early = round((due - self.now) / TICK_S) - 1
            first = min(self.oracle.waiting, key=lambda each: each.timestamp)
            assert not self.oracle.is_overdue(first, self.now + early * TICK_S, self.stamped(early))

    @rule()
    def sleep_until_due(self) -> None:
        """Nothing can be released before ``due``, and without it nothing waits."""
        if self.release():
            return
        due = self.merge.due(self.now)
        if due is None:
            assert self.oracle.waiting == []
            return
        if (early := round((due - self.now) / TICK_S) - 1) > 0:
            self.time_passes(early)
            assert self.release() == []
        self.time_passes(round((due - self.now) / TICK_S))

    @precondition(lambda self: len(self.read) > 10)
    @rule(given=st.integers(0, 3))
    def close(self, given: int) -> None:
        """What was read and not released comes back, each event once, and with the feeds that have not reached it."""
        self.oracle.release(self.now, self.stamped(0))
        self.merge.release(self.now)
        self.released += [each.event for each in islice(self.merge.ready, given)]
        rest = self.merge.take_all()
        assert sorted(self.released + [each.event for each in rest]) == self.read
        missing = {each.event: each.missing for each in rest}
        assert all(missing.get(each.event) == self.oracle.missing(each) for each in self.oracle.waiting)
        self.start(self.feeds, self.oracle.share)
