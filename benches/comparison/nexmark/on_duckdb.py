"""The queries in SQL. DuckDB's results are the reference for both engines, and its speed is not measured."""

from __future__ import annotations

import json
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

import duckdb
from benches.comparison.nexmark.workload import DAY_MS, HIGH, LOW

if TYPE_CHECKING:
    from benches.comparison.nexmark.workload import Record, Row


def _by_price(aggregate: str) -> str:
    """An aggregate of all bids, and of the low, middle and high bids."""
    conditions = ["true", f"price < {LOW}", f"price >= {LOW} AND price < {HIGH}", f"price >= {HIGH}"]
    return ", ".join(f"{aggregate} FILTER ({condition})" for condition in conditions)


TEN_SECONDS = "ms // 10000 * 10000"
DAY = f"ms // {DAY_MS} * {DAY_MS}"
BIDS = _by_price("count(*)")
VISITORS = f"{_by_price('count(DISTINCT bidder)')}, {_by_price('count(DISTINCT auction)')}"
WINNERS = """
    SELECT auction, item.category, bid.price, bid.ms
    FROM records AS item JOIN records AS bid USING (auction)
    WHERE item.kind = 'auction' AND bid.kind = 'bid' AND bid.ms BETWEEN item.ms AND item.expires
    QUALIFY row_number() OVER (PARTITION BY auction ORDER BY bid.price DESC, bid.ms) = 1"""

QUERIES = {
    "q4": f"SELECT category, sum(price) / count(*) FROM ({WINNERS}) GROUP BY 1",
    "q5": """
        SELECT auction, (ms // 2000 - back) * 2000 AS start, count(*) AS bids
        FROM records, range(5) AS slices(back)
        GROUP BY 1, 2 QUALIFY bids = max(bids) OVER (PARTITION BY start)""",
    "q7": f"SELECT NULL, {TEN_SECONDS}, max((price, auction, bidder)) FROM records GROUP BY 2",
    "q8": f"""
        SELECT person, {TEN_SECONDS} FROM records WHERE kind = 'person'
        INTERSECT SELECT person, {TEN_SECONDS} FROM records WHERE kind = 'auction'""",
    "q9": WINNERS,
    "q11": """
        WITH gaps AS (SELECT *, ms - lag(ms, 1, 0) OVER (PARTITION BY bidder ORDER BY ms) AS gap FROM records),
        visits AS (SELECT *, count_if(gap >= 10000) OVER (PARTITION BY bidder ORDER BY ms) AS visit FROM gaps)
        SELECT bidder, min(ms), count(*) FROM visits GROUP BY bidder, visit""",
    "q12": f"SELECT bidder, {TEN_SECONDS}, count(*) FROM records GROUP BY 1, 2",
    "q15": f"SELECT NULL, {DAY}, {BIDS}, {VISITORS} FROM records GROUP BY 2",
    "q16": f"""
        SELECT channel, {DAY}, max(strftime(epoch_ms(ms), '%H:%M')), {BIDS}, {VISITORS}
        FROM records GROUP BY 1, 2""",
    "q17": f"""
        SELECT auction, {DAY}, {BIDS}, min(price), max(price), sum(price) / count(*), sum(price)
        FROM records GROUP BY 1, 2""",
    "yahoo": f"""
        SELECT 'campaign-' || ad[4:]::INT // 10, {TEN_SECONDS}, count(*)
        FROM records WHERE kind = 'view' GROUP BY 1, 2""",
}


def run(query: str, records: list[Record]) -> list[Row]:
    """Return the result of a query."""
    with TemporaryDirectory() as folder, duckdb.connect(config={"threads": 1}) as database:
        path = Path(folder, "records.json")
        path.write_text(json.dumps(records), encoding="utf-8")
        database.execute('CREATE TABLE records AS SELECT *, "at"::BIGINT AS ms FROM read_json(?)', [str(path)])
        return database.execute(QUERIES[query]).fetchall()
