"""Timers give the outputs of a plain loop over the sorted events, whatever happens to their run."""

import math
import sys
from contextlib import suppress
from copy import deepcopy
from random import Random

import pytest

import flocktime.stream as fs
from flocktime.stream._scan.closings import RECONNECT_S
from tests.reach import sometimes
from tests.stream.baskets import LARGE, panes_of
from tests.stream.interrupted import TimeLimit, interrupt_like_a_handler
from tests.tracing import interrupters

MAX_DELAY_MS = 2000
REPEAT_MS = 700


def step(state, event):
    """Each output depends on the key's whole history. The state is modified before a failure."""
    state = state or {"sum": 0}
    state["sum"] = (31 * state["sum"] + event["id"]) % 1_000_003
    state["padding"] = event["padding"]
    output = event["id"], state["sum"]
    match event["action"]:
        case "fail":
            raise KeyError("step")
        case "keep":
            return state, output
        case "cancel":
            return state, output, None
        case "finish":
            return None, output, None
    state["repeats"], state["fails"] = event["repeats"], event["action"] == "set a failing timer"
    return state, output, event["wait_ms"] / 1000


def on_timer(state, time):
    state["sum"] = (37 * state["sum"] + round(time)) % 1_000_003
    if state["fails"]:
        raise KeyError("timer")
    state["repeats"] -= 1
    return state, ("timer", time, state["sum"]), REPEAT_MS / 1000 if state["repeats"] >= 0 else None


def make_events(random, count):
    """All times are multiples of 100 ms, so there are many ties."""
    delayed_share, large_share = random.choice([0, 0.05, 0.4]), random.choice([0, 0, 0.9])
    events, now = [], 1_800_000_000_000
    for number in range(count):
        now += random.choice([0, 0, 100, 100, 500, 1000, 9000])
        delay = 100 * (random.randrange(300) if random.random() < delayed_share else random.randrange(-5, 20))
        [action] = random.choices(
            ["keep", "set", "cancel", "finish", "fail", "set a failing timer"], [8, 8, 1, 1, 1, 1]
        )
        events.append(
            {
                "id": number,
                "at": now - delay,
                "received": now,
                "key": random.choice("abcd"),
                "action": action,
                "wait_ms": random.choice([100, 500, 1000, 3000, 20_000]),
                "repeats": random.choice([0, 0, 1, 5]),
                "padding": LARGE if random.random() < large_share else "",
            }
        )
    return events


def plain_loop(events, expire_ms):
    """Return the outputs of one key's events, and its failures."""
    state, timer, latest, outputs, failures = None, None, -math.inf, [], []
    for event in [*sorted(events, key=lambda event: event["at"]), {"at": math.inf}]:
        while timer is not None and timer < event["at"]:
            latest, timer = timer, None
            try:
                state, output, again = on_timer(deepcopy(state), latest)
            except KeyError:
                failures.append(latest)
                continue
            outputs.append(output)
            timer = again and latest + REPEAT_MS
        if "id" not in event:
            break
        has_expired = timer is None and event["at"] - latest >= expire_ms
        try:
            state, output, *wait = step(None if has_expired else deepcopy(state), event)
        except KeyError:
            failures.append(event["id"])
            continue
        outputs.append(output)
        latest = event["at"]
        if wait:
            timer = wait[0] and latest + event["wait_ms"]
    return outputs, sorted(failures)


def summary(outcomes, key):
    outputs = [each for pane in panes_of(outcomes) if pane.key == key for each in pane.value["outputs"]]
    bad = [each.record for each in outcomes if isinstance(each, fs.Aside) and each.reason == "bad"]
    return outputs, sorted(record.get("id", record.get("timer")) for record in bad if record["key"] == key)


def late_ids(outcomes):
    return {each.record["id"] for each in outcomes if isinstance(each, fs.Aside) and each.reason == "late"}


def query_of(expire_s, every_s, *, is_batch=False):
    times = {} if is_batch else {"arrival": "received", "max_delay": MAX_DELAY_MS / 1000}
    return fs.Stream(time="at", unit="ms", **times).scan(
        step, by="key", expire=expire_s, every=every_s, on_timer=on_timer
    )


def outcomes_of(query, events, random, share, gaps=()):
    """About this share of the events follows a tick, and precedes a restore."""

    def start(state=None):
        run = query.start(state=state)
        for gap in gaps:
            run._engine.windows.closings.distrust(*gap)
        return run

    run, found, previous = start(), [], events[0]["received"]
    for event in events:
        if query.windowed.stream.arrival and random.random() < share:
            found += run.tick(random.randint(previous, event["received"]))
        found += run.feed([event])
        previous = event["received"]
        if random.random() < share:
            run = start(run.save())
    return found + run.finish()


def assert_equals_plain_loop(outcomes, events, expire_s, seed):
    late = late_ids(outcomes)
    for key in "abcd":
        own = [event for event in events if event["key"] == key and event["id"] not in late]
        assert summary(outcomes, key) == plain_loop(own, 1000 * (expire_s or math.inf)), f"seed {seed}"


def test_seeded_histories(campaign):
    """Ties, failures, delayed records, large states, ticks and restores change no output and no pane."""
    for seed in range(2000 if campaign else 60):
        random = Random(seed)
        events, expire_s = make_events(random, 80), random.choice([None, 1, 4])
        query = query_of(expire_s, random.choice([0.1, 1, 5]), is_batch=seed % 4 == 0)
        found = outcomes_of(query, events, random, 0.2)
        assert_equals_plain_loop(found, events, expire_s, seed)
        assert panes_of(found) == panes_of(outcomes_of(query, events, random, 0)), f"seed {seed}"
        is_delayed = {event["id"] for event in events if event["received"] - event["at"] > MAX_DELAY_MS}
        assert late_ids(found) <= is_delayed, f"seed {seed}"
        sometimes(late_ids(found), "a record is late")
        fired = {(key, each[1]) for key in "abcd" for each in summary(found, key)[0] if each[0] == "timer"}
        sometimes(any((event["key"], event["at"]) in fired for event in events), "a record has the time of a timer")
        sometimes(is_delayed - late_ids(found), "a delayed record is accepted")


def test_an_outage_within_a_gap_fires_no_timer_early(campaign):
    """The collector has not watched the broker from before the outage until any later time. No record is late."""
    for seed in range(1000 if campaign else 30):
        random = Random(seed)
        events = [event | {"at": event["received"]} for event in make_events(random, 80)]
        begins = random.choice(events)["at"]
        ends = begins + random.choice([3000, 30_000, 5_000_000])
        returns = [ends + random.randrange(1000 * RECONNECT_S) for _ in range(3)]
        for event in events:
            if event["at"] > begins:
                event["received"] = max(event["at"], returns[ord(event["key"]) % 3])
        events.sort(key=lambda event: event["received"])
        watched_from = max(events[-1]["received"] if seed % 2 else 0, ends)
        gaps = [(begins - random.choice([0, 60_000]), watched_from + MAX_DELAY_MS + 1000 * RECONNECT_S)]
        query = query_of(4, 1)
        found = outcomes_of(query, events, random, 0.2, gaps)
        assert not late_ids(found), f"seed {seed}"
        assert_equals_plain_loop(found, events, 4, seed)
        assert panes_of(found) == panes_of(outcomes_of(query, events, random, 0, gaps)), f"seed {seed}"
        sometimes(late_ids(outcomes_of(query, events, random, 0)), "without the gap, a timer fires early")


@pytest.mark.slow
@pytest.mark.parametrize("is_saved", [False, True])
@pytest.mark.parametrize("is_batch", [False, True])
def test_an_interruption_loses_and_repeats_no_timer(is_batch, is_saved, campaign):
    """At any point, whether the program then continues the run, or saves and restores it."""
    events = make_events(Random(5), 10)
    query = query_of(4, 1, is_batch=is_batch)
    for interrupter in interrupters("/", interrupt_like_a_handler, least=300, step=1 if campaign else 61):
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
        assert not late_ids(found)
        assert_equals_plain_loop(found, events, 4, 5)
