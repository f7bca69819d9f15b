"""Recordings of other systems, and what they contain."""

from __future__ import annotations

import os
from dataclasses import dataclass
from pathlib import Path

import pytest

#: Recordings of other systems, which are not part of this repository.
TRACES = Path(os.environ.get("FLOCKTIME_TRACES", ""))
needs_traces = pytest.mark.skipif(
    not os.environ.get("FLOCKTIME_TRACES"), reason="FLOCKTIME_TRACES does not name a folder with recordings"
)


@dataclass(frozen=True)
class Expected:
    """The contents of a file. ``inverted`` counts edges by wall time, or by the order of lines if it has no times."""

    name: str
    processes: int
    events: int
    messages: int
    inverted: int


SOUND = [
    Expected("spans/messaging-kafka.json", 2, 56, 3, 3),
    Expected("spans/skew.json", 2, 8, 2, 1),
    Expected("spans/smartthings-mobile-web-install.json", 136, 1915, 609, 17),
    Expected("spans/smartthings-oauth-authorization.json", 41, 340, 112, 3),
    Expected("spans/yelp.json", 6, 33, 10, 0),
    Expected("vector-clocks/chord.log", 8, 1235, 541, 484),
    Expected("vector-clocks/facebook.log", 4, 47, 23, 1),
    Expected("vector-clocks/reliable-broadcast.log", 4, 116, 48, 0),
    Expected("vector-clocks/simpledb.log", 5, 509, 95, 72),
    Expected("vector-clocks/voldemort.log", 20, 864, 34, 0),
]


def path_of(name: str) -> Path:
    path = TRACES / name
    if not path.is_file():
        pytest.skip(f"{name} is not among the traces at {TRACES}")
    return path
