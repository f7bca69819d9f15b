"""Timestamps: their forms, order and arithmetic."""

from __future__ import annotations

import copy
import json
import pickle
from datetime import UTC, datetime, timedelta, timezone

from flocktime import Timestamp
from tests.compatibility.programs import START_US, Results, at, attempt, attributes

EXAMPLE = Timestamp(START_US + 123_456, 7, node=0x0123456789AB)


def forms() -> Results:
    for label, timestamp in {"ordinary": EXAMPLE, "least": Timestamp.MIN, "greatest": Timestamp.MAX}.items():
        yield f"fields of {label}", attributes(timestamp, "physical_us logical node epoch")
        yield f"numbers of {label}", [timestamp.to_int(), int(timestamp), timestamp.to_bytes(), bytes(timestamp)]
        yield f"texts of {label}", [timestamp.to_hex(), timestamp.to_str(), timestamp.to_json(), f"{timestamp}"]
        yield f"datetime of {label}", timestamp.to_datetime()
        yield f"UUID of {label}", attempt(timestamp.to_uuid)
    yield "copies", [copy.copy(EXAMPLE), copy.deepcopy(EXAMPLE), pickle.loads(pickle.dumps(EXAMPLE))]
    yield "json.dumps", attempt(json.dumps, EXAMPLE)
    yield "json.dumps with a default", json.dumps([EXAMPLE], default=str)


def parsing() -> Results:
    for kind in (bytes, bytearray, memoryview):
        yield f"from {kind.__name__}", attempt(Timestamp.from_bytes, kind(EXAMPLE.to_bytes()))
    yield "15 bytes", attempt(Timestamp.from_bytes, bytes(15))
    yield "upper-case digits", attempt(Timestamp.from_hex, EXAMPLE.to_hex().upper())
    yield "digits as bytes", attempt(Timestamp.from_hex, EXAMPLE.to_hex().encode())
    yield "digits with a space", attempt(Timestamp.from_hex, " " + EXAMPLE.to_hex())
    yield "empty text", attempt(Timestamp.from_str, "")
    yield "negative integer", attempt(Timestamp.from_int, -1)
    yield "129 bits", attempt(Timestamp.from_int, 2**128)
    yield "UUID", Timestamp.from_uuid(EXAMPLE.to_uuid())
    yield "UUID of epoch 3", attempt(Timestamp.from_uuid, at(0, epoch=3).to_uuid())
    yield "UTC", Timestamp.from_datetime(datetime(2026, 3, 1, 12, tzinfo=UTC))
    yield "another zone", Timestamp.from_datetime(datetime(2026, 3, 1, 12, tzinfo=timezone(timedelta(hours=5.5))))
    yield "no zone", attempt(Timestamp.from_datetime, datetime(2026, 3, 1, 12))
    yield "float", attempt(Timestamp, 1.5)
    yield "logical too large", attempt(Timestamp, 0, 4096)


def order_and_arithmetic() -> Results:
    yield "sorted", sorted([at(0, epoch=1), at(1), at(0, node=3), at(0)])
    yield "as keys", len({at(0), at(0), at(1)})
    yield "equal to its integer", at(0) == int(at(0))
    yield "less than an integer", attempt(lambda: at(0) < 5)
    yield "truth of the least", bool(Timestamp.MIN)
    yield "plus a duration", attempt(lambda: EXAMPLE + timedelta(seconds=1.5))
    yield "minus a duration", attempt(lambda: EXAMPLE - timedelta(days=1))
    yield "difference", attempt(lambda: at(0) - at(2.5))
    yield "beyond the greatest", attempt(lambda: Timestamp.MAX + timedelta(days=1))
