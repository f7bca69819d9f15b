"""A scan with timers, and the plain loop that its tables must equal. Times are in milliseconds.

Each output depends on its key's whole history, so a lost, repeated or misplaced event shows in all later outputs.
"""

import json
import math
from collections import defaultdict
from typing import NamedTuple

import flocktime.stream as fs

MAX_DELAY_MS = 2000
REPEAT_MS = 700
_ACTIONS = {"keep": 8, "set": 8, "cancel": 2, "finish": 1, "fail": 1, "set a failing timer": 1}


def step(state, event):
    """The state is modified before a failure, which must undo that."""
    state = state or {"sum": 0}
    state["sum"] = (31 * state["sum"] + event["id"]) % 1_000_003
    output = ["event", event["id"], state["sum"]]
    match event["action"]:
        case "fail":
            raise KeyError("step")
        case "keep":
            return state, output
        case "cancel":
            return state, output, None
        case "finish":
            return None, output, None
    state["repeats"] = event["repeats"]
    state["fails"] = event["action"] == "set a failing timer"
    return state, output, event["wait_ms"] / 1000


def on_timer(state, time):
    state["sum"] = (37 * state["sum"] + round(time)) % 1_000_003
    if state["fails"]:
        raise KeyError("timer")
    output = ["timer", round(time), state["sum"]]
    if state["repeats"] == 0:
        return state, output, None
    state["repeats"] -= 1
    return state, output, REPEAT_MS / 1000


def timed_scan(expire_s=None):
    stream = fs.Stream(time="at", unit="ms", max_delay=MAX_DELAY_MS / 1000, max_lead=1)
    return stream.scan(step, by="key", expire=expire_s, on_timer=on_timer)


def random_event(random, number, at, waits_ms=(100, 500, 1000, 3000)):
    """Partitions cannot order a tie, so the caller must give each event its own time."""
    [action] = random.choices(list(_ACTIONS), list(_ACTIONS.values()))
    return {
        "id": number,
        "at": at,
        "key": f"k{random.randrange(12)}",
        "action": action,
        "wait_ms": random.choice(waits_ms),
        "repeats": random.choice([0, 0, 1, 3]),
    }


class Outcomes(NamedTuple):
    """Both fields are lists by key. A failure is the id of an event, or the time of a timer, and the failures are sorted."""

    outputs: dict[str, list]
    failures: dict[str, list[int]]

    def count(self):
        return sum(map(len, [*self.outputs.values(), *self.failures.values()]))


def plain_loop(events, expire_s=None):
    """The outcomes after all timers have fired."""
    by_key = defaultdict(list)
    for event in sorted(events, key=lambda event: event["at"]):
        by_key[event["key"]].append(event)
    found = Outcomes({}, {})
    for key, own in by_key.items():
        outputs, failures = _one_key(own, 1000 * (expire_s or math.inf))
        if outputs:
            found.outputs[key] = outputs
        if failures:
            found.failures[key] = sorted(failures)
    return found


def _one_key(events, expire_ms):
    state, timer, latest = None, None, -math.inf
    outputs, failures = [], []
    for event in [*events, {"at": math.inf}]:
        while timer is not None and timer < event["at"]:
            latest, timer = timer, None
            try:
                state, output, wait_s = on_timer(dict(state), latest)
            except KeyError:
                failures.append(latest)
                continue
            outputs.append(output)
            timer = _timer_after(latest, wait_s)
        if event["at"] == math.inf:
            break
        has_expired = timer is None and event["at"] - latest >= expire_ms
        try:
            state, output, *rest = step({} if has_expired else dict(state or {}), event)
        except KeyError:
            failures.append(event["id"])
            continue
        outputs.append(output)
        latest = event["at"]
        if rest:
            timer = _timer_after(latest, rest[0])
    return outputs, failures


def _timer_after(time, wait_s):
    return None if wait_s is None else time + round(1000 * wait_s)


class Stored(NamedTuple):
    """What the tables contain. ``late`` and ``future`` are the sorted ids of the events in such asides."""

    outcomes: Outcomes
    late: list[int]
    future: list[int]


def selects(table):
    """The statements whose results ``parse_stored`` takes. They work in SQLite and in PostgreSQL."""
    return (
        f"SELECT key, CAST(value AS text) FROM {table} ORDER BY window_start",
        f"SELECT reason, record FROM flocktime_asides WHERE table_name = '{table}'",
    )


def parse_stored(rows, asides):
    found = Stored(Outcomes({}, {}), [], [])
    for key, value in rows:
        found.outcomes.outputs.setdefault(key, []).extend(json.loads(value)["outputs"])
    for reason, text in asides:
        record = json.loads(text)
        if reason == "bad":
            failure = record["timer"] if "timer" in record else record["id"]
            found.outcomes.failures.setdefault(record["key"], []).append(failure)
        else:
            {"late": found.late, "future": found.future}[reason].append(record["id"])
    for numbers in (found.late, found.future, *found.outcomes.failures.values()):
        numbers.sort()
    return found


def expected_outcomes(events, stored, expire_s=None):
    """The plain loop over the events that were not reported as late, or as coming from the future."""
    rejected = {*stored.late, *stored.future}
    return plain_loop([event for event in events if event["id"] not in rejected], expire_s)
