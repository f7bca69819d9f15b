"""Values of all usual types arrive unchanged, between both ORMs and all engines."""

from __future__ import annotations

import json
import math
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from itertools import product
from pathlib import Path
from uuid import UUID

import pytest

from flocktime import Timestamp
from flocktime.integrations.replication import ReplicationError
from tests.orms.conftest import ENGINES
from tests.orms.sites import SITES

#: A batch of format 1, written by hand. Every later version must read it.
STORED = Path(__file__).with_name("batch.json")
VALUES = {
    "id": UUID("3f2b8c1e-7d4a-4b6e-9c2d-5a1e8f7b3c90"),
    "whole": -(2**63),
    "real": 0.1 + 0.2,
    "money": Decimal("-123456789.125"),
    "flag": False,
    "words": "100 % “🕰” '\\",
    "colour": "green",
    "data": bytes([0, 255, 39]),
    "moment": datetime(2026, 3, 29, 1, 30, 0, 123456, UTC),
    "day": date(1999, 12, 31),
    "hour": time(23, 59, 59, 999999),
    "span": timedelta(days=-3, seconds=5),
    "tree": {"list": [1, 2.5, None, "ü"], "empty": {}},
    "at": Timestamp(5, 6, node=7, epoch=8),
}


def rows_of(site):
    """The rows as a batch has them. Only the notation of UTC may differ between databases."""
    rows = site.changes(model="Sample")["rows"]
    return sorted(
        ({**row, "moment": row["moment"] and row["moment"].removesuffix("+00:00")} for row in rows),
        key=lambda row: row["id"],
    )


def test_a_chain_of_all_orms_and_engines(open_site, rng) -> None:
    """Each site writes a full row and an empty one. All end with the same rows, and a generated column is not sent."""
    sites = [open_site(orm, engine) for engine, orm in product(ENGINES, SITES)]
    for site in sites:
        site.save("Sample", **VALUES | {"id": UUID(int=rng.getrandbits(128), version=4)})
        site.save("Sample", id=UUID(int=rng.getrandbits(128), version=4))
    for receiver, sender in [*zip(sites[1:], sites, strict=False), *((site, sites[-1]) for site in sites[:-1])]:
        receiver.pull(sender, "Sample")
    expected = rows_of(sites[0])
    assert len({json.dumps({**row, "id": 0, "sync_version": 0}, sort_keys=True) for row in expected}) == 2
    for site in sites:
        assert rows_of(site) == expected, site.url


def test_the_stored_batch(new_site) -> None:
    """A batch of format 1 is read as it was written, and is sent on unchanged."""
    stored = json.loads(STORED.read_text(encoding="utf-8"))
    site = new_site()
    site.apply(stored, "eu", "Sample")
    assert site.cursor("eu", "Sample") == stored["cursor"]
    assert rows_of(site) == [{**row, "moment": row["moment"].removesuffix("+00:00")} for row in stored["rows"]]
    model = site.model("Sample")
    with site.transaction():
        row = site.session.query(model).one() if hasattr(site, "session") else model.objects.using(site.alias).get()
        loaded = {name: getattr(row, name) for name in VALUES}
    loaded["colour"] = getattr(loaded["colour"], "name", loaded["colour"])
    loaded["moment"] = loaded["moment"] if loaded["moment"].tzinfo else loaded["moment"].replace(tzinfo=UTC)
    assert loaded == VALUES


@pytest.mark.parametrize("value", [math.inf, -math.inf, math.nan])
def test_floats_that_json_lacks(open_site, orm, value) -> None:
    """They travel as text."""
    sender, receiver = open_site(orm, "postgresql"), open_site(orm, "postgresql")
    sender.save("Sample", real=value)
    receiver.pull(sender, "Sample")
    assert str(receiver.sql('SELECT "real" FROM samples')[0][0]) == str(value)


@pytest.mark.parametrize(
    ("column", "value"),
    [
        *(
            ("order", 2**64),
            ("order", 1.5),
            ("order", True),
            ("real", "1"),
            ("real", 10**400),
            ("money", "much"),
            ("money", 1.5),
        ),
        *(("data", "no base64"), ("id", "7"), ("day", "2026-02-30"), ("span", 10**30), ("tree", math.nan), ("at", 5)),
        ("moment", "0001-01-01T00:00:00+01:00"),
    ],
    ids=lambda each: str(each)[:20],
)
def test_wrong_values(open_site, orm, column, value) -> None:
    """The error names the column."""
    site = open_site(orm, "sqlite")
    batch = json.loads(STORED.read_text(encoding="utf-8"))
    batch["rows"][0][column] = value
    with pytest.raises(ReplicationError, match=f"samples.{column} cannot be"):
        site.apply(batch, model="Sample")
