"""The rows of ``flocktime_asides`` that version 0.15.0 writes. Never edit the expected values.

If the id of an event changed, a replay after an upgrade would store that event again, and the user would bill it twice.
"""

from __future__ import annotations

import hashlib
import json

import pytest

import flocktime.stream as fs
from flocktime.stream._table.asides import Kept, OpenBatch
from flocktime.stream._table.progress import ProgressDetails
from flocktime.stream.redis._entries import identity_of

BAD = fs.Aside({"amount": "é"}, 7, "bad", error=KeyError("cents"))


@pytest.mark.parametrize(
    ("add", "identity"),
    [
        (
            lambda kept: kept.add_entry(BAD, "5-0", identity_of(("5-0", ["json", "\udcff"]))),
            r'3 ["5-0", "json", "\udcff"]',
        ),
        (lambda kept: kept.add_entry(BAD, "5-0", identity_of(("5-0", ["flocktime", "T"]))), '3 ["flocktime", "T"]'),
        (lambda kept: kept.add_message(BAD, 7), r'3 7 1 {"amount": "\u00e9"}'),
        (
            lambda kept: kept.add_without_record(fs.Aside(None, None, "bad", ((0, 60),), error=KeyError(1))),
            '3 [["0", "60"]] KeyError(1)',
        ),
    ],
)
def test_an_event_keeps_its_id(add, identity):
    """The id is the hash that ``docs/development/progress-format.md`` specifies."""
    kept = Kept(3)
    add(kept)
    [row], _ = kept.rows("results", "token")
    assert row["id"] == hashlib.sha256(identity.encode()).hexdigest()[:32]


def test_an_open_batch_keeps_its_form():
    """The next version must find the rows that a killed collector has left."""
    stored = '{"open_batch": ["0123456789abcdef-0", 12, "5-0", "9-1"]}'
    batch = ProgressDetails.parse(stored).open_batch
    assert batch == OpenBatch(name="0123456789abcdef-0", size=12, first="5-0", last="9-1")
    assert json.dumps({"open_batch": batch}) == stored
