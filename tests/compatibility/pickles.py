"""Records pickles that later versions load, but the previous release need not: deliveries, statuses and simulated outcomes."""

from __future__ import annotations

import json
import pickle
from contextlib import ExitStack
from dataclasses import asdict
from pathlib import Path
from typing import Any

from flocktime import Flock
from flocktime.flock import JointStep, RefusedSender, StateChange, Suspect, UtcEstimate
from flocktime.order import CausalBuffer, Delivery, VersionVector
from flocktime.simulation import simulate
from tests.compatibility.scenario import ONE_LIAR
from tests.waiting import until


def attributes(value: Any) -> dict[str, Any]:
    """The public attributes of a recorded object, as JSON has them."""
    if isinstance(value, Delivery):
        found = {name: getattr(value, name) for name in ("message", "log", "position", "late")}
        return found | {"missing": dict(value.missing), "past": dict(value.past)}
    return json.loads(json.dumps(asdict(value)))


def _deliveries() -> dict[str, object]:
    overdue = CausalBuffer(max_wait=0)
    overdue.push("paid", "payments/0", 1, after=VersionVector({"orders/3": 7}))
    # A delivery refers to the later messages of its log, so this pickle also contains a held message.
    lanes = CausalBuffer(max_wait=3600)
    lanes.push("created", "orders#17", 1)
    lanes.push("shipped", "orders#18", 2, after=VersionVector({"stock": 4}))
    return {"overdue delivery": overdue.pop(), "delivery with lanes": lanes.pop()}


def _statuses() -> dict[str, object]:
    with ExitStack() as stack:
        members = [stack.enter_context(Flock("127.0.0.1:0", name=f"member-{at}", round=0.1)) for at in range(3)]
        for member in members:
            member.set_peers([other.address for other in members if other is not member])
        status = until(lambda: (found := members[0].status()).state == "synchronised" and found.reference and found)
    # A healthy flock has none of these parts.
    suspect = Suspect("member-2", 7, 1500.0, 2500.0)
    return {
        "status": status,
        "state change": StateChange(3, "degraded", (suspect,)),
        "refused sender": RefusedSender("127.0.0.1:7001", "unknown_key", 12, 2),
        "UTC estimate": UtcEstimate(40.0, 90.0),
        "joint step": JointStep(1_772_366_400_000_000, -300_000, True, False),
    }


def record_pickles(folder: Path) -> None:
    """Write a pickle of each object, and its attributes beside it."""
    objects = {**_deliveries(), **_statuses(), "outcome": simulate(ONE_LIAR)}
    (folder / "pickles").mkdir()
    for name, value in objects.items():
        path = folder / "pickles" / name.lower().replace(" ", "_")
        path.with_suffix(".pickle").write_bytes(pickle.dumps(value, 4))
        path.with_suffix(".json").write_text(json.dumps(attributes(value)) + "\n")
