"""Scans whose states are recorded, their events, and a plain loop that calculates the outputs of an uninterrupted scan.

Each output describes the key's whole state with its types, so a state that has changed while it was stored changes an output.
Recorded files refer to this module's classes and functions. Never move or rename them, and never change the events.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterable
from copy import deepcopy
from dataclasses import dataclass, field, is_dataclass
from decimal import Decimal
from enum import Enum
from typing import Any

import flocktime.stream as fs
from flocktime import Timestamp
from tests.compatibility.formats.common import describe
from tests.compatibility.redis_job import START_MS

EXPIRE_S = 60
SINCE_S = 5


class Tier(Enum):
    NEW = 1
    REGULAR = 2


@dataclass
class Account:
    cents: int = 0
    tier: Tier = Tier.NEW
    items: list[str] = field(default_factory=list)


#: The argument ``classes`` on Redis.
CLASSES = [Account, Tier]


def _update_dict(state: dict[str, Any], event: dict[str, Any]) -> dict[str, Any]:
    state["total"] += Decimal(event["cents"]) / 100
    state["items"][event["item"]] += 1
    state["recent"].append(event["cents"])
    state["seen"] = (*state["seen"], timestamp_of(event), timestamp_of(event).to_datetime())
    return state


def _update_account(account: Account, event: dict[str, Any]) -> Account:
    account.cents += event["cents"]
    account.tier = Tier.REGULAR if account.items else Tier.NEW
    account.items.append(event["item"])
    return account


#: For each kind of state: its first value, and a function that returns its next value.
KINDS = {
    "int": (0, lambda total, event: total + event["cents"]),
    "float": (0.0, lambda average, event: 0.9 * average + 0.1 * event["cents"]),
    "text": ("", lambda items, event: items + event["item"]),
    "bytes": (b"", lambda items, event: items + event["item"].encode()),
    "set": (set(), lambda items, event: items | {event["item"]}),
    "dict": ({"total": Decimal(0), "items": Counter(), "recent": deque(maxlen=3), "seen": ()}, _update_dict),
    "dataclass": (Account(), _update_account),
}


def step(state: Any, event: dict[str, Any]) -> tuple[Any, str]:
    """The key's ``kind`` selects the type of its state. An event without ``cents`` fails."""
    if event["cents"] is None:
        raise ValueError("the event has no amount")
    first, update = KINDS[event["kind"]]
    state = update(deepcopy(first) if state is None else state, event)
    if is_dataclass(state):
        return state, f"{type(state).__name__}({state.cents}, {state.tier}, {state.items})"
    if isinstance(state, dict):
        return state, describe(state | {"recent": (list(state["recent"]), state["recent"].maxlen)})
    return state, describe(state)


def at(second: float, logical: int = 0) -> Timestamp:
    return Timestamp(1000 * START_MS + round(1_000_000 * second), logical, node=2)


def timestamp_of(event: dict[str, Any]) -> Timestamp:
    return Timestamp.from_str(event["flocktime"])


def _events(*rows: tuple[float, Timestamp, str, str, int | None]) -> list[dict[str, Any]]:
    """An event for each row and each kind of state. ``arrival`` is in seconds after ``START_MS``."""
    return [
        {"arrival": arrival, "flocktime": str(time), "user": user, "kind": kind, "item": item, "cents": cents}
        for arrival, time, user, item, cents in rows
        for kind in KINDS
    ]


STREAM = fs.Stream(time="flocktime", max_delay=10, max_lead=5)
QUERY = STREAM.scan(step, by=("user", "kind"), expire=EXPIRE_S, since=at(SINCE_S))

#: The events before the scan is saved.
BEFORE = _events(
    (1, at(1), "ann", "before since", 1),
    (10, at(10), "ann", "tea", 300),
    (10, at(10), "bob", "jam", 450),
    (11, at(10.5), "bob", "fails", None),
    (12, at(12), "cy", "rye", 210),
    (20, at(20), "ann", "crème", 125),
    (21, at(19), "ann", "oil", 799),
    # These events still wait for their windows to close. The first two differ only in their logical counters.
    (40, at(38, 2), "ann", "refund", -125),
    (40, at(38, 1), "ann", "tea", 300),
    (41, at(41), "di", "egg", 60),
)
#: The events after the scan is restored.
AFTER = _events(
    (42, at(38), "ann", "precedes the waiting events", 5),
    (43, at(2), "bob", "before since", 1),
    (45, at(45), "di", "egg", 60),
    (50, at(50), "ann", "fig", 90),
    (69, at(69), "bob", "just before the expiry", 7),
    (73, at(73), "cy", "just after the expiry", 9),
)
#: This event closes the windows of all earlier events. Its own window stays open.
CLOSING = _events((500, at(500), "closing", "", 0))[:1]

#: The outputs of each key, in order.
Outputs = dict[tuple[str, str], list[str]]


def plain_loop(events: list[dict[str, Any]]) -> Outputs:
    """Calculate the outputs without a scan."""
    outputs: Outputs = {}
    states, latest_us = {}, {}
    for event in sorted(events, key=timestamp_of):
        key, now_us = (event["user"], event["kind"]), timestamp_of(event).physical_us
        if event["cents"] is None or timestamp_of(event) < at(SINCE_S):
            continue
        if key in states and now_us - latest_us[key] >= EXPIRE_S * 1_000_000:
            del states[key]
        states[key], output = step(states.get(key), event)
        latest_us[key] = now_us
        outputs.setdefault(key, []).append(output)
    return outputs


def outputs_in(results: Iterable[tuple[Any, dict[str, Any]]]) -> Outputs:
    """Combine the keys and values of panes or rows."""
    outputs: Outputs = {}
    for key, value in results:
        outputs.setdefault(tuple(key), []).extend(value["outputs"])
    return outputs
