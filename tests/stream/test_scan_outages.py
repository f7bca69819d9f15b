"""An outage of the broker makes no record of a scan late, if the writers reconnect within ``max_delay`` of each other."""

from dataclasses import dataclass
from random import Random

import flocktime.stream as fs
from flocktime import Clock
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

OUTAGE_US = START_US + 6 * SECOND_US
#: A clock is at most this far ahead or behind. Twice this skew, plus the latency, is below every ``max_delay``.
SKEW_US = 200_000
LATENCY_US = 50_000


@dataclass
class Writer:
    source: ManualSource
    clock: Clock
    skew_us: int
    #: The writer sends its backlog between these two times.
    reconnects_us: int
    drained_us: int


@dataclass
class History:
    events: list
    max_delay_s: float
    every_s: float
    expire_s: float | None

    def query(self, any_order):
        stream = fs.Stream(time="at", arrival="received", max_delay=self.max_delay_s)
        return stream.scan(add_to_basket, by="key", expire=self.expire_s, every=self.every_s, any_order=any_order)


def make_writer(random, number, returns_us, max_delay_us):
    skew_us = random.randrange(-SKEW_US, SKEW_US)
    source = ManualSource(START_US + skew_us)
    reconnects_us = returns_us + random.choice([0, random.randrange(max_delay_us), max_delay_us - 1])
    drained_us = reconnects_us + random.choice([0, max_delay_us // 10, max_delay_us * 5 // 2])
    return Writer(source, Clock(source=source, node=number + 1), skew_us, reconnects_us, drained_us)


def arrivals(writer, sent_us, max_delay_us):
    """Return the arrival of each event, given its arrival without the outage. A writer's events stay in order."""
    backlog = [time_us for time_us in sent_us if OUTAGE_US <= time_us < writer.reconnects_us]
    gap_us = min((writer.drained_us - writer.reconnects_us) // (len(backlog) + 1), max_delay_us // 4)
    found, free_us = [], writer.reconnects_us
    for time_us in sent_us:
        if time_us < OUTAGE_US:
            found.append(time_us)
            continue
        found.append(max(time_us, free_us))
        free_us = found[-1] + (gap_us if time_us < writer.reconnects_us else 0)
    return found


def make_history(random, *, is_causal):
    """With ``is_causal``, a writer receives the latest timestamp of a key before it writes, and all latencies are equal."""
    max_delay_s = random.choice([0.5, 1, 2, 2, 5, 10])
    max_delay_us = int(max_delay_s * SECOND_US)
    returns_us = OUTAGE_US + random.randrange(3 * SECOND_US, 30 * SECOND_US)
    writers = [make_writer(random, number, returns_us, max_delay_us) for number in range(random.randint(1, 8))]
    weights = [random.choice([1, 1, 20]) for _ in writers]
    key_count, last_share, large_share = (random.choice(each) for each in ([1, 4, 40], [0, 0.1, 0.5], [0, 0.9, 1]))
    end_us = returns_us + 5 * max_delay_us
    times_us = [
        START_US,  # A scan notices a silence only between two records.
        *random.sample(range(OUTAGE_US - SKEW_US, OUTAGE_US + SKEW_US), random.choice([0, 20, 20])),
        *random.sample(range(START_US, end_us), random.choice([10, 40, 150, 400])),
    ]
    latest, written = {}, [[] for _ in writers]
    for number, now_us in enumerate(sorted(times_us)):
        [index], key = random.choices(range(len(writers)), weights), random.randrange(key_count)
        writer = writers[index]
        writer.source.set(now_us + writer.skew_us)
        latest[key] = writer.clock.update(latest[key]) if is_causal and key in latest else writer.clock.now()
        written[index].append((number, key, latest[key], now_us))
    events = []
    for writer, own in zip(writers, written, strict=True):
        latency_us = LATENCY_US if is_causal else random.randrange(LATENCY_US)
        arrivals_us = arrivals(writer, [now_us + latency_us for *_, now_us in own], max_delay_us)
        for (number, key, at, _), arrival_us in zip(own, arrivals_us, strict=True):
            padding = LARGE if random.random() < large_share else ""
            is_broken, is_last = random.random() < 0.03, random.random() < last_share
            events.append(
                make_event(number, key, at, arrival_us, is_broken=is_broken, is_last=is_last, padding=padding)
            )
    events.sort(key=lambda event: event["arrival_us"])
    return History(events, max_delay_s, random.choice([0.1, 1, 1, 5, 60]), random.choice([None, 1, 4, 20]))


def outcomes_of(history, any_order, random, seed):
    """Return the summary of a run, and check that ticks and restores change neither its panes nor its asides."""
    query = history.query(any_order)
    expected = run_undisturbed(query, history.events)
    share = 15 / len(history.events)  # A short history is restored at every record.
    found, _ = run_with_ticks_and_restores(query, history.events, random, share)
    assert panes_of(found) == panes_of(expected), f"seed {seed}"
    assert summary(found) == summary(expected), f"seed {seed}"
    return summary(found)


def test_an_outage_makes_no_record_late(campaign):
    """Each state equals a plain loop over the sorted records, also with ``any_order``."""
    for seed in range(500 if campaign else 25):
        random = Random(seed)
        history = make_history(random, is_causal=True)
        any_order = random.random() < 0.3
        found = outcomes_of(history, any_order, random, seed)
        assert found == plain_loop(history.events, history.expire_s), f"seed {seed}"
        longest_us = max(event["arrival_us"] - event["at"].physical_us for event in history.events)
        sometimes(longest_us > (history.every_s + history.max_delay_s) * SECOND_US, "a record misses its window")


def overtaken_before_the_outage(events):
    """Return the ids of the delayed events that precede an event of their key that has arrived before the outage."""
    punctual = [event for event in events if event["arrival_us"] < OUTAGE_US]
    return {
        event["id"]
        for event in events[len(punctual) :]
        if any(other["key"] == event["key"] and other["at"] > event["at"] for other in punctual)
    }


def test_unrelated_writers_lose_only_records_that_were_overtaken_before_the_outage(campaign):
    """A clock that is ahead can move a key past the first events of the outage. With ``any_order``, those count too."""
    for seed in range(300 if campaign else 10):
        random = Random(seed)
        history = make_history(random, is_causal=False)
        outputs, rejected = outcomes_of(history, False, random, seed)
        late = {number for number, reason in rejected.items() if reason == "late"}
        sometimes(late, "a record was overtaken")
        assert late <= overtaken_before_the_outage(history.events), f"seed {seed}"
        assert (outputs, rejected) == plain_loop(history.events, history.expire_s, late), f"seed {seed}"

        outputs, rejected = summary(run_undisturbed(history.query(any_order=True), history.events))
        all_outputs, broken = plain_loop(history.events, history.expire_s)
        assert rejected == broken, f"seed {seed}"
        assert ids_of(outputs) == ids_of(all_outputs), f"seed {seed}"


def ids_of(outputs):
    return sorted(number for own in outputs.values() for number, _ in own)
