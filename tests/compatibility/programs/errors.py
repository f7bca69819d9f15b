"""Errors that the tests of a program create themselves, for example as the ``side_effect`` of a mock."""

from __future__ import annotations

import flocktime
from flocktime import events, flock
from tests.compatibility.programs import Results, at, attributes

EVIDENCE = {
    flocktime.DriftError: {"remote": at(1), "offset": 1.0, "limit": 0.5},
    flocktime.EpochError: {"remote": at(1), "epoch": 0, "proposed": 2},
    flocktime.ForkedClock: {"node": 1},
    flocktime.InvalidTimestamp: {"form": "hex", "position": 3, "reason": "no digit"},
    flocktime.LeaseExpired: {"path": "host.page", "errno": 28},
    flocktime.NodeCollision: {"remote": at(1), "last": at(0)},
    flocktime.WaitTimeout: {"left": 0.5},
    events.BufferEmpty: {"waited": 0.5},
    events.BufferFull: {"capacity": 2},
    events.LateEvent: {"timestamp": at(0), "watermark": at(1)},
    flock.HeaderError: {"reason": "forged"},
}


def created_by_a_test() -> Results:
    for kind, evidence in EVIDENCE.items():
        names = " ".join(evidence)
        yield f"{kind.__name__} with evidence", attributes(kind("a test", **evidence), names)
        yield f"{kind.__name__} without evidence", attributes(kind("a test"), names)
