"""The states of scans in ``Run.save`` and in a pickled ``Run``, and a pickled query of a scan."""

from __future__ import annotations

import pickle
from pathlib import Path
from typing import Any

import flocktime.stream as fs
from flocktime import Timestamp
from tests.compatibility.formats.common import Results
from tests.compatibility.scan_job import AFTER, BEFORE, EXPIRE_S, SINCE_S, at, step, timestamp_of

COUNTS = ("records", "late", "future", "bad")


def add_to_cart(cart: dict[str, int], event: dict[str, Any]) -> tuple[dict[str, int], dict[str, int]]:
    cart[event["item"]] = cart.get(event["item"], 0) + 1
    return cart, cart


def reserve(item: str | None, event: dict[str, Any]) -> tuple[str | None, str]:
    """Every second event takes the key's state back to ``None``."""
    return (event["item"] if item is None else None), f"was {item}"


def with_arrivals(events: list[dict[str, Any]]) -> list[dict[str, Any]]:
    return [event | {"received": at(event["arrival"])} for event in events]


def _in_seconds(events: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """One kind of state, with times in seconds."""
    times = (timestamp_of(event).physical_us - at(0).physical_us for event in events)
    return [event | {"at": us / 1e6} for event, us in zip(events, times, strict=True) if event["kind"] == "int"]


def _in_epoch_1(events: list[dict[str, Any]]) -> list[dict[str, Any]]:
    def moved(time: Timestamp) -> Timestamp:
        return Timestamp(time.physical_us, time.logical, node=time.node, epoch=1)

    return [
        event | {"flocktime": str(moved(timestamp_of(event))), "received": moved(at(event["arrival"]))}
        for event in events
        if event["kind"] == "int"
    ]


LIVE = fs.Stream(time="flocktime", arrival="received", max_delay=10, max_lead=5)
QUERY = LIVE.scan(step, by=("user", "kind"), expire=EXPIRE_S, since=at(SINCE_S))
_IN_SECONDS = fs.Stream(time="at", arrival="arrival", unit="s", max_delay=10)
#: Without ``since``, these events would be late.
_AFTER_SINCE = [event for event in AFTER if timestamp_of(event) >= at(SINCE_S)]
_BEFORE_S, _AFTER_S = _in_seconds(BEFORE), _in_seconds(_AFTER_SINCE)
#: Each scan's query, and its events before and after it is saved.
SCANS = {
    "kinds": (QUERY, with_arrivals(BEFORE), with_arrivals(AFTER)),
    "epoch": (LIVE.scan(step, by="user", expire=EXPIRE_S), _in_epoch_1(BEFORE), _in_epoch_1(_AFTER_SINCE)),
    "initial": (
        _IN_SECONDS.scan(add_to_cart, by="user", initial={"bag": 1}, expire=None, every=5),
        _BEFORE_S,
        _AFTER_S,
    ),
    "none": (_IN_SECONDS.scan(reserve, by="user", expire=None), _BEFORE_S, _AFTER_S),
    # The state includes a later event than the first event after the restore, which is therefore late.
    "keyless": (_IN_SECONDS.scan(step, expire=None), _BEFORE_S, [_AFTER_S[0] | {"at": 15}, *_AFTER_S]),
}


def write(folder: Path) -> None:
    for name, (query, before, _) in SCANS.items():
        run = query.start()
        run.feed(before)
        (folder / f"{name}.state").write_bytes(run.save())
        if name == "initial":
            (folder / "run.pickle").write_bytes(pickle.dumps(run, 4))
    (folder / "queries.pickle").write_bytes(pickle.dumps({name: SCANS[name][0] for name in ("kinds", "initial")}, 4))


def _continued(run: fs.Run, events: list[dict[str, Any]]) -> list[object]:
    outcomes = [*run.feed(events), *run.finish()]
    panes = [each for each in outcomes if isinstance(each, fs.Pane)]
    asides = [(each.position, each.reason) for each in outcomes if isinstance(each, fs.Aside)]
    return [[(pane.key, pane.start, pane.end, pane.epoch, pane.value) for pane in panes], asides]


def read(folder: Path) -> Results:
    for name, (query, _, after) in SCANS.items():
        run = query.start(state=(folder / f"{name}.state").read_bytes())
        yield f"{name}: continued", _continued(run, after)
        yield f"{name}: report", {count: getattr(run.report(), count) for count in COUNTS}

    yield "pickled run: continued", _continued(pickle.loads((folder / "run.pickle").read_bytes()), SCANS["initial"][2])
    for name, query in pickle.loads((folder / "queries.pickle").read_bytes()).items():
        _, before, after = SCANS[name]
        yield f"pickled query {name}: results", _continued(query.start(), before + after)
