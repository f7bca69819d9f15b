"""Each path through a merge gives the same events, flags, deadlines and warnings for the same arrivals.

The reference applies all four rules in each pass. The general path skips rules 2 and 3 until the earliest deadline that it
remembers. The short path passes events of event buffers through, without holding them.
"""

import math
import queue
from collections.abc import Iterable
from itertools import count
from random import Random
from typing import NamedTuple

import pytest

from flocktime import Clock, EventBuffer, Timestamp
from flocktime.order import Watermark, _short_path
from flocktime.order import _feeds as feeds
from flocktime.order.merge import Merge
from flocktime.testing import ManualSource
from tests.reach import sometimes
from tests.stamps import NOW_US

#: All times are multiples of this unit. Each host adds its own number, so no two clocks ever read the same.
UNIT_US = 100
HOSTS = 3


class Step(NamedTuple):
    """The state of a merge after the arrivals of one moment."""

    events: list
    deadlines: list
    warnings: list
    #: How long the consumer may sleep.
    wait_s: float | None


class Reference(Merge):
    """A merge that remembers no deadline."""

    def _survey(self, now):
        complete = super()._survey(now)
        self._nothing_overdue_before = -math.inf
        return complete

    def due(self, now):
        deadlines = [feed.deadlines[0][0] for feed in self._feeds if feed.deadlines]
        if self.is_waiting and deadlines and min(deadlines) > now and min(self.rooms()) > 0:
            return min(deadlines)
        return super().due(now)


class World:
    """Hosts with wrong clocks send events and heartbeats to a merge. The last clock belongs to the merge."""

    def __init__(self, seed, has_buffers):
        self.chance = Random(seed)
        self.source = ManualSource(start_us=NOW_US)
        self.units = 0
        self.skews = [0] * (HOSTS + 1)
        self.clocks = [Clock(node=at + 1, source=lambda at=at: self.reading_ns(at)) for at in range(HOSTS + 1)]
        self.buffers = [EventBuffer(1000, clock=clock) for clock in self.clocks[:HOSTS]] if has_buffers else []
        self.numbers = count()
        self.weights = [self.chance.choice([1, 1, 0.05]) for _ in range(HOSTS)]
        self.max_items = self.chance.choice([HOSTS, 3 * HOSTS, 10_000, 10_000])

    def reading_ns(self, at):
        return self.source() + 1000 * (UNIT_US * self.skews[at] + at)

    def monotonic(self):
        return self.units * UNIT_US / 1e6

    def advance(self, units):
        self.units += units
        self.source.advance(units * UNIT_US)

    def step(self, inboxes):
        chance = self.chance
        self.advance(chance.choice([1, 7, 101, 307, 3001]))
        if chance.random() < 0.04:
            self.skews = [0] * (HOSTS + 1)
            self.skews[chance.randrange(HOSTS + 1)] = chance.choice([0, 1]) * chance.randrange(-20_000, 20_000)
        if chance.random() < 0.004:
            chance.choice(self.clocks[:HOSTS]).advance_epoch("test", force=True)
        for host in chance.choices(range(HOSTS), self.weights, k=chance.choice([0, 1, 1, 1, 1, 1, 4])):
            is_heartbeat, is_last = chance.random() < 0.3, chance.random() < 0.003
            if self.buffers:
                self.push(self.buffers[host], is_heartbeat, is_last)
            else:
                self.send(host, inboxes[host], is_heartbeat, is_last)
        self.advance(1)  # The consumer wakes a little later.
        for clock in self.clocks[:HOSTS]:
            clock.now()  # Reading a buffer's watermark does the same, so it does not matter which watermarks a path reads.

    def push(self, buffer, is_heartbeat, is_last):
        """An idle buffer's watermark advances by itself, so it needs no heartbeat."""
        if is_last:
            buffer.close()
        elif not is_heartbeat and not buffer.closed:
            buffer.push(next(self.numbers))

    def send(self, host, inbox, is_heartbeat, is_last):
        """These timestamps come straight from the host's wall clock, so they can go backwards."""
        if is_last:
            inbox.ended = True
        elif not inbox.ended and len(inbox.arrivals) < inbox.room:
            timestamp = Timestamp(self.reading_ns(host) // 1000, epoch=self.clocks[host].epoch)
            inbox.add(Watermark(timestamp) if is_heartbeat else (timestamp, next(self.numbers)))
            sometimes(is_heartbeat, "a heartbeat")


def take_events(merged):
    """The logical counters of the timestamps differ between the paths, so omit them."""
    return [(each.timestamp.physical_us, each.timestamp.epoch, *each[1:]) for each in merged.merge.ready]


def consume(merged, now, may_listen):
    """Do what a consumer does until it would sleep, and return the events."""
    events = []
    while True:
        if listening := merged.short_path.take():
            if listening.wakeups.empty():
                listening.pass_through(next(iter(merged.buffers)))  # This keeps the short path active.
                return events
            if listening.pass_through(listening.wakeups.get()):
                passed = take_events(merged)
                sometimes(passed, "an event takes the short path")
                events += passed
                continue
        released = merged.release(now)
        merged.report_ahead()
        merged.report_unsorted()
        events += take_events(merged)
        is_listening = may_listen and merged.listen(lambda _: queue.SimpleQueue(), now)
        if not released and not is_listening:
            with merged.waking(lambda: None) as has_input:
                if not has_input:
                    return events


def deadlines_of(merge):
    """Return the earliest deadline of each feed's waiting events."""
    pending = ([at for at, timestamp in feed.deadlines if timestamp > merge._released] for feed in merge._feeds)
    return [round(each[0], 6) for each in pending if each]


def history(seed, has_buffers, path, monkeypatch, caplog):
    """Return the steps of a seeded history on one path."""
    world = World(seed, has_buffers)
    monkeypatch.setattr(feeds, "monotonic", world.monotonic)
    monkeypatch.setattr(_short_path, "monotonic", world.monotonic)
    monkeypatch.setattr(feeds, "Merge", Reference if path == "reference" else Merge)
    inputs = tuple(world.buffers or [[]] * HOSTS)
    merged = feeds.Feeds(inputs, Iterable, clock=world.clocks[-1], max_wait=1, max_lead=0.5, max_items=world.max_items)
    steps = []
    for _ in range(200):
        caplog.clear()
        world.step(merged.inboxes)
        events = consume(merged, world.monotonic(), may_listen=path == "short")
        wait_s = merged.patience(world.monotonic())
        # A warning can contain a timestamp with its logical counter, so compare only the beginning.
        warnings = [message[:50] for message in caplog.messages]
        steps.append(Step(events, deadlines_of(merged.merge), warnings, wait_s and round(wait_s, 6)))
        note_outcomes(merged, world, events)
    merged.stop()
    return steps


def note_outcomes(merged, world, events):
    for _, epoch, _, feed, late, ahead, missing in events:
        sometimes(late, "a late event")
        sometimes(ahead, "an event that is too far ahead")
        sometimes(missing, "an event stops waiting")
        sometimes(epoch and not ahead, "an event of a new epoch")
        sometimes(world.skews[feed] and not late and not ahead, "a punctual event of a skewed clock")
    sometimes(merged.merge.lead.set_back, "the merge's clock is set back")
    sometimes(len(merged.merge.open_watermarks()) < HOSTS, "a feed has ended")
    sometimes(min(merged.merge.rooms()) <= 0, "max_items pauses a feed")


@pytest.mark.parametrize(
    ("has_buffers", "path"),
    [(False, "general"), (True, "general"), (True, "short")],
    ids=["iterables", "buffers", "short path"],
)
def test_each_path_agrees_with_the_reference(has_buffers, path, rng, campaign, monkeypatch, caplog):
    """The feeds have heartbeats, skewed clocks and new epochs, and some end. The merge's clock is set back."""
    # The fixed seeds reach each outcome, whatever the other seeds are.
    for seed in [*range(12), *(rng.getrandbits(32) for _ in range(300 if campaign else 4))]:
        found = history(seed, has_buffers, path, monkeypatch, caplog)
        expected = history(seed, has_buffers, "reference", monkeypatch, caplog)
        for number, (step, expected_step) in enumerate(zip(found, expected, strict=True)):
            assert step[:3] == expected_step[:3], f"history {seed}, step {number}"
            # The short path does not record when a feed has caught up, so its consumer can wake in vain at other times.
            assert step.wait_s == expected_step.wait_s or path == "short", f"history {seed}, step {number}"
            sometimes(step.warnings, "a warning")
