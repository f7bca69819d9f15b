"""A scan that collects the ids of events in a basket for each key, and the plain loop that it must equal."""

from __future__ import annotations

import flocktime.stream as fs
from flocktime import Timestamp
from tests.reach import sometimes

START_US = 1_800_000_000_000_000
SECOND_US = 1_000_000
#: A state with this text is large enough to stay unpickled between windows.
LARGE = "x" * 1_100


def make_event(number, key, at, arrival_us, *, is_broken=False, is_last=False, padding=""):
    return {
        "id": number,
        "key": key,
        "at": at,
        "arrival_us": arrival_us,
        "received": Timestamp(arrival_us).to_datetime(),
        "tags": [number],
        "is_broken": is_broken,
        "is_last": is_last,
        "padding": padding,
    }


def add_to_basket(basket, event):
    """Modify the state and the record before the failure, and let the output share the state."""
    basket = basket or {"ids": []}
    basket["ids"].append(event["tags"].pop())
    basket["padding"] = event["padding"]
    if event["is_broken"]:
        raise ValueError("broken")
    output = (event["id"], basket["ids"]) if event["id"] % 4 else None
    return (None if event["is_last"] else basket), output


def plain_loop(events, expire_s, late=()):
    """Return the outputs for each key, and the reason for each rejected event. ``late`` contains the ids to omit."""
    baskets, latest_us, outputs, rejected = {}, {}, {}, {}
    for event in sorted(events, key=lambda event: event["at"]):
        key, time_us = event["key"], event["at"].physical_us
        if event["id"] in late:
            rejected[event["id"]] = "late"
            continue
        if event["is_broken"]:
            rejected[event["id"]] = "bad"
            continue
        has_expired = key in baskets and expire_s and time_us - latest_us[key] >= expire_s * SECOND_US
        sometimes(has_expired, "a state expires")
        if has_expired:
            del baskets[key]
        baskets[key] = [*baskets.get(key, []), event["id"]]
        latest_us[key] = time_us
        if event["id"] % 4:
            outputs.setdefault(key, []).append((event["id"], baskets[key]))
        if event["is_last"]:
            del baskets[key]
    return outputs, rejected


def panes_of(outcomes):
    return [each for each in outcomes if isinstance(each, fs.Pane)]


def summary(outcomes):
    """Return the outcomes of a run in the form of ``plain_loop``."""
    outputs = {}
    for pane in panes_of(outcomes):
        outputs.setdefault(pane.key, []).extend(pane.value["outputs"])
    rejected = [(aside.record["id"], aside.reason) for aside in outcomes if isinstance(aside, fs.Aside)]
    assert len(rejected) == len(dict(rejected))
    return outputs, dict(rejected)


def run_undisturbed(query, events):
    run = query.start()
    return run.feed(events) + run.finish()


def run_with_ticks_and_restores(query, events, random, share):
    """Return the outcomes and the report. About this share of the events follows a tick, and precedes a restore."""
    run, found, previous_us = query.start(), [], events[0]["arrival_us"]
    for event in events:
        if query.windowed.stream.arrival and random.random() < share:
            tick_us = random.choice([event["arrival_us"], random.randint(previous_us, event["arrival_us"])])
            found += run.tick(Timestamp(tick_us).to_datetime())
            if random.random() < share:
                run = query.start(state=run.save())
        found += run.feed([event])
        previous_us = event["arrival_us"]
        if random.random() < share:
            run = query.start(state=run.save())
    found += run.finish()
    return found, run.report()
