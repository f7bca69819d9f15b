"""``Stream.scan`` gives the outputs of a plain loop over the sorted events, whatever happens to its run."""

import sys
from contextlib import suppress
from dataclasses import dataclass
from random import Random

import pytest

import flocktime.stream as fs
from flocktime import Clock, Timestamp
from flocktime.testing import ManualSource
from tests.reach import sometimes
from tests.stream.baskets import (
    LARGE,
    SECOND_US,
    START_US,
    add_to_basket,
    make_event,
    panes_of,
    plain_loop,
    run_undisturbed,
    run_with_ticks_and_restores,
    summary,
)
from tests.stream.interrupted import TimeLimit, interrupt_like_a_handler
from tests.tracing import interrupters

MAX_DELAY_US = 2 * SECOND_US
HORIZON_US = 3600 * SECOND_US


def make_events(random, count, keys):
    """Return the events of three services with skewed clocks, in the order of their arrival. Each reacts to the one before."""
    skews = [random.randrange(-200_000, 200_000) for _ in range(3)]
    sources = [ManualSource(START_US + skew) for skew in skews]
    clocks = [Clock(source=source, node=number + 1) for number, source in enumerate(sources)]
    delayed_share, last_share, large_share = (random.choice(each) for each in ([0.03, 0.4, 0.8], [0, 0.2], [0, 0.8, 1]))
    pauses_us = random.choice([[0, 0, 1_000, 300_000, 900_000, 4_000_000], [0, 1_000, 300_000, 600_000]])
    delays_s = random.choice([[9], [1, 3, 9, 9, 30, 3_000, 3_601, 5_000]])
    now_us, latest, events = START_US, None, []
    for number in range(count):
        pause_us = HORIZON_US * 2 // 3 if random.random() < 0.03 else random.choice(pauses_us)
        now_us += pause_us
        for source in sources:
            source.advance(pause_us)
        clock = random.choice(clocks)
        latest = clock.now() if latest is None else clock.update(latest)
        delay_us = random.randrange(1_500_000)
        if random.random() < delayed_share:
            delay_us += random.choice(delays_s) * SECOND_US
        event = make_event(
            number,
            random.choice(keys),
            latest,
            now_us + delay_us,
            is_broken=random.random() < 0.1,
            is_last=random.random() < last_share,
            padding=LARGE if random.random() < large_share else "",
        )
        events.append(event)
    return sorted(events, key=lambda event: event["arrival_us"])


class Lateness:
    """The rule for late records, without the engine's shortcuts: it keeps every window and every key for ever."""

    def __init__(self, every_s, expire_s):
        self.expire_s = expire_s
        self.size_us = every_s * SECOND_US
        self.waiting, self.closes_us, self.stepped = {}, {}, []
        self.last_closed = 0
        self.previous_us = None
        self.wary_until_us = 0

    def due_us(self, window):
        return (window + 1) * self.size_us + MAX_DELAY_US

    def is_open(self, window, now_us):
        waits_for_another = any(other <= window for other in self.waiting)
        return window > self.last_closed and (now_us < self.due_us(window) or waits_for_another)

    def close_windows(self, now_us):
        while self.waiting and self.closes_us[min(self.waiting)] <= now_us:
            self.last_closed = min(self.waiting)
            self.stepped += [event for event in self.waiting.pop(self.last_closed) if not event["is_broken"]]

    def accepts(self, event):
        now_us, window = event["arrival_us"], event["at"].physical_us // self.size_us
        self.close_windows(now_us)
        is_delayed = not self.is_open(window, now_us)
        is_too_old = now_us >= self.due_us(window) + HORIZON_US
        is_passed = any(other["key"] == event["key"] and other["at"] > event["at"] for other in self.stepped)
        is_passed = is_passed or (is_delayed and self.needs_dropped_state(event))
        sometimes(is_delayed and not is_passed and not is_too_old, "a delayed record is accepted")
        sometimes(is_passed and not is_too_old, "a key has moved past a record")
        sometimes(is_too_old and not is_passed, "a record is beyond the horizon")
        if is_too_old:
            return False
        while not self.is_open(window, now_us):
            window += 1
        if not is_passed:
            self.waiting.setdefault(window, []).append(event)
        if window in self.waiting:
            self.postpone(window, event, now_us)
        return not is_passed

    def needs_dropped_state(self, event):
        own = [other for other in self.stepped if other["key"] == event["key"]]
        latest = max(own, key=lambda other: other["at"], default=None)
        if latest is None or latest["is_last"] or not self.expire_s:
            return False
        expires_us = latest["at"].physical_us + self.expire_s * SECOND_US
        dropped_us = expires_us + self.size_us + 5 * MAX_DELAY_US + 300 * SECOND_US
        is_needed = event["at"].physical_us < expires_us and dropped_us <= event["arrival_us"]
        sometimes(is_needed, "a record needs a dropped state")
        return is_needed

    def postpone(self, window, event, now_us):
        due_us = self.due_us(window)
        self.closes_us.setdefault(window, due_us)
        if self.previous_us is not None and now_us // SECOND_US - self.previous_us // SECOND_US > 1:
            self.wary_until_us = now_us + MAX_DELAY_US
        self.previous_us = now_us
        if now_us < self.wary_until_us or now_us - event["at"].physical_us > MAX_DELAY_US:
            longest_us = due_us + 4 * MAX_DELAY_US
            sometimes(now_us + MAX_DELAY_US > longest_us, "a pause reaches its limit")
            self.closes_us[window] = min(max(due_us, now_us + MAX_DELAY_US), longest_us)


def query_of(expire_s, every_s):
    """Without ``every_s``, the query is a batch."""
    times = {"arrival": "received", "max_delay": MAX_DELAY_US / SECOND_US} if every_s else {}
    stream = fs.Stream(time="at", **times)
    return stream.scan(add_to_basket, by="key", expire=expire_s, every=every_s or 1)


def test_seeded_histories(campaign):
    """Skewed clocks, delays, failing steps, expiry, finished keys, ticks and saves at any record change no output."""
    for seed in range(10_000 if campaign else 100):
        random = Random(seed)
        events = make_events(random, 60, random.choice(["abc", "abcdefghij"]))
        expire_s, every_s = random.choice([None, 1, 6, 20, 3_000]), random.choice([None, 1, 1, 5, 60])
        query = query_of(expire_s, every_s)
        late = set()
        if every_s:
            lateness = Lateness(every_s, expire_s)
            late = {event["id"] for event in events if not lateness.accepts(event)}
        outputs, rejected = plain_loop(events, expire_s, late)
        found, report = run_with_ticks_and_restores(query, events, random, share=0.2)
        assert summary(found) == (outputs, rejected), f"seed {seed}"
        assert panes_of(found) == panes_of(run_undisturbed(query, events)), f"seed {seed}"
        expected = len(events) - len(rejected), len(late), len(rejected) - len(late)
        assert (report.counted, report.late, report.bad) == expected, f"seed {seed}"
        assert all(events[aside.position] == aside.record for aside in found if isinstance(aside, fs.Aside))


@dataclass(frozen=True)
class Customer:
    """A key that is compared in Python, so that a signal handler can also interrupt the use of a dictionary."""

    name: str

    def __hash__(self):
        return hash(self.name)


def eventful_history():
    """Return events that reach each kind of state change. With windows of 1 s, the events 8 and 9 are late."""
    rows = [
        # the key, the event time and the arrival in seconds, and what is special
        ("large", 0, 0, {"padding": LARGE}),
        ("order", 0, 0, {}),
        ("large", 1, 1, {"padding": LARGE}),
        ("order", 2, 2, {"is_last": True}),
        ("large", 3, 3, {"padding": LARGE}),
        ("large", 3, 3, {"is_broken": True}),
        ("large", 4, 4, {"padding": LARGE}),
        ("new", 3, 20, {}),  # This delayed event starts a pause.
        ("order", 1, 20, {}),
        ("large", 2, 21, {}),
        ("large", 5, 21, {"padding": LARGE}),  # The state has expired on arrival, but not at the event time.
        ("order", 21, 21, {"is_last": True}),
        ("order", 22, 22, {}),  # This event waits while its key finishes.
        ("large", 22, 22, {"padding": LARGE, "is_last": True}),
        ("new", 5_000, 5_000, {}),  # The other keys are forgotten.
    ]
    return [
        make_event(
            number,
            Customer(key),
            Timestamp(START_US + time_s * SECOND_US + number),
            START_US + arrival_s * SECOND_US + number,
            **special,
        )
        for number, (key, time_s, arrival_s, special) in enumerate(rows)
    ]


@pytest.mark.slow
@pytest.mark.parametrize("is_saved", [False, True])
@pytest.mark.parametrize(("every_s", "late"), [(None, ()), (1, (8, 9))])
def test_an_interruption_loses_and_repeats_no_record(every_s, late, is_saved, campaign):
    """At any point, whether the program then continues the run, or saves and restores it."""
    events = eventful_history()
    query = query_of(6, every_s)
    undisturbed = query.start()
    expected = undisturbed.feed(events) + undisturbed.finish()
    assert summary(expected) == plain_loop(events, 6, late)
    for interrupter in interrupters("/", interrupt_like_a_handler, least=300, step=1 if campaign else 197):
        run, source, found = query.start(), iter(events), []
        with suppress(TimeLimit):
            sys.settrace(interrupter)
            found += run.feed(source)
            found += run.finish()
            sys.settrace(None)
        sys.settrace(None)
        if is_saved:
            run = query.start(state=run.save())
        found += run.feed(source) + run.finish()
        assert summary(found) == summary(expected)
        if every_s:  # A batch sorts its panes at its end, so an interruption can change their order.
            assert panes_of(found) == panes_of(expected)
        assert run.report() == undisturbed.report()
