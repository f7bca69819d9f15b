"""The join in SQL. DuckDB's result is the reference, and its speed is not measured."""

from __future__ import annotations

import json
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import duckdb

if TYPE_CHECKING:
    from benches.comparison.shop.workload import Event, Prices

JOIN = """
    SELECT orders.id, prices.cents
    FROM (FROM events WHERE kind = 'order') AS orders
    ASOF LEFT JOIN (FROM events WHERE kind = 'price') AS prices USING (product, flocktime)"""


def join(events: list[Event]) -> Prices:
    """Join by flocktime's timestamps, whose text sorts by time."""
    with TemporaryDirectory() as folder, duckdb.connect(config={"threads": 1}) as database:
        path = Path(folder, "events.json")
        path.write_text(json.dumps(events), encoding="utf-8")
        database.execute("CREATE TABLE events AS FROM read_json(?)", [str(path)])
        return dict(database.execute(JOIN).fetchall())
