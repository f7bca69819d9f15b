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
from tests.stream.interrupted import TimeLimit
from tests.tracing import interrupters

START_US = 1_800_000_000_000_000
MAX_DELAY_S = 2


def add_to_basket(basket, event):
    """Modify the state and the record before the failure, and let the output share the state."""
    basket.append(event["tags"].pop())
    if event["is_broken"]:
        raise ValueError("broken")
    return basket, (event["id"], basket) if event["id"] % 4 else None


def make_events(random, count, keys):
    """Return the events of three services with skewed clocks, in the order of their arrival. Each reacts to the one before."""
    skews = [random.randrange(-200_000, 200_000) for _ in range(3)]
    sources = [ManualSource(START_US + skew) for skew in skews]
    clocks = [Clock(source=source, node=number + 1) for number, source in enumerate(sources)]
    now_us, latest, events = START_US, None, []
    for number in range(count):
        pause_us = random.choice([0, 0, 1_000, 300_000, 900_000, 4_000_000])
        now_us += pause_us
        for source in sources:
            source.advance(pause_us)
        clock = random.choice(clocks)
        latest = clock.now() if latest is None else clock.update(latest)
        delay_us = 9_000_000 if random.random() < 0.03 else random.randrange(1_500_000)
        events.append(
            {
                "id": number,
                "at": latest,
                "received": Timestamp(now_us + delay_us).to_datetime(),
                "key": random.choice(keys),
                "tags": [number],
                "is_broken": random.random() < 0.1,
            }
        )
    return sorted(events, key=lambda event: event["received"])


def plain_loop(events, expire_s, every_s):
    """Return the sorted outputs, and the reason for each rejected event. Without ``every_s``, no event is late."""
    baskets, latest_us, outputs, rejected = {}, {}, [], {}
    for event in sorted(events, key=lambda event: event["id"]):  # This is the causal order.
        key, time_us = event["key"], event["at"].physical_us
        if every_s and event["received"].timestamp() >= (time_us // (every_s * 10**6) + 1) * every_s + MAX_DELAY_S:
            rejected[event["id"]] = "late"
        elif event["is_broken"]:
            rejected[event["id"]] = "bad"
        else:
            has_expired = key not in baskets or (expire_s and time_us - latest_us[key] >= expire_s * 10**6)
            sometimes(has_expired and key in baskets, "a state expires")
            baskets[key] = [*([] if has_expired else baskets[key]), event["id"]]
            latest_us[key] = time_us
            if event["id"] % 4:
                outputs.append((event["id"], baskets[key]))
    return outputs, rejected


def summary(outcomes):
    outputs = [each for pane in outcomes if isinstance(pane, fs.Pane) for each in pane.value["outputs"]]
    rejected = [(aside.record["id"], aside.reason) for aside in outcomes if isinstance(aside, fs.Aside)]
    assert len(rejected) == len(dict(rejected))
    return sorted(outputs), dict(rejected)


def query_of(expire_s, every_s):
    """Without ``every_s``, the query is a batch."""
    times = {"arrival": "received", "max_delay": MAX_DELAY_S} if every_s else {}
    stream = fs.Stream(time="at", **times)
    return stream.scan(add_to_basket, by="key", initial=[], expire=expire_s, every=every_s or 1)


def test_seeded_histories(campaign):
    """Skewed clocks, failing steps, expiry, ticks and saves at any record change no output."""
    for seed in range(10_000 if campaign else 300):
        random = Random(seed)
        events = make_events(random, 60, "abc")
        expire_s, every_s = random.choice([None, 1, 6, 20]), random.choice([None, 1, 1, 5, 60])
        query = query_of(expire_s, every_s)
        run, found = query.start(), []
        for event in events:
            if every_s and random.random() < 0.2:
                found += run.tick(event["received"])
            found += run.feed([event])
            if random.random() < 0.2:
                run = query.start(state=run.save())
        found += run.finish()
        outputs, rejected = plain_loop(events, expire_s, every_s)
        assert summary(found) == (outputs, rejected), f"seed {seed}"
        report, reasons = run.report(), list(rejected.values())
        expected = len(events) - len(reasons), reasons.count("late"), reasons.count("bad")
        assert (report.counted, report.late, report.bad) == expected, f"seed {seed}"
        assert all(events[aside.position] == aside.record for aside in found if isinstance(aside, fs.Aside))
        sometimes(report.late, "a record is late")


@dataclass(frozen=True)
class Customer:
    """A key that is compared in Python, so that a signal handler can also interrupt the use of a dictionary."""

    name: str

    def __hash__(self):
        return hash(self.name)


def time_limit(_signal=None, _frame=None):
    raise TimeLimit


def interrupt_like_a_handler():
    """``raise_interrupt`` recognises a handler by its argument, the frame that calls it."""
    time_limit(0, sys._getframe())


@pytest.mark.slow
@pytest.mark.parametrize("is_saved", [False, True])
@pytest.mark.parametrize("every_s", [None, 5])
def test_an_interruption_loses_and_repeats_no_record(every_s, is_saved, campaign):
    """At any point, whether the program then continues the run, or saves and restores it."""
    events = make_events(Random(6), 10, [Customer("a"), Customer("b")])
    query = query_of(1, every_s)
    undisturbed = query.start()
    expected = undisturbed.feed(events) + undisturbed.finish()
    assert summary(expected) == plain_loop(events, 1, every_s)
    assert undisturbed.report().bad
    for interrupter in interrupters("/", interrupt_like_a_handler, least=300, step=1 if campaign else 23):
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
        assert run.report() == undisturbed.report()
