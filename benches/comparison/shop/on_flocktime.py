"""The join on flocktime, with the recipes of the guide."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory
from time import process_time
from typing import TYPE_CHECKING
from uuid import uuid4

from benches.comparison.shop import recipes
from benches.comparison.shop.workload import of_kind

import flocktime.stream as fs
from flocktime import Timestamp
from flocktime.order import in_order

if TYPE_CHECKING:
    from benches.comparison.shop.workload import Event, Prices


def in_process(events: list[Event]) -> Prices:
    """Merge one feed per service, and look up the prices in a dictionary."""
    feeds = [
        [(Timestamp.from_str(event["flocktime"]), event) for event in of_kind(events, kind)]
        for kind in ("price", "order")
    ]
    merged = in_order(*feeds, max_wait=60)  # A busy machine must not make a feed late.
    return {each.event["id"]: each.event["cents"] for each in recipes.with_prices(merged, {})}


def on_kafka(address: str, topic: str, orders: int) -> tuple[Prices, float]:
    """Store a topic in an SQLite file until it has so many orders. Returns their prices, and the CPU seconds."""
    from flocktime.stream.kafka import results  # The other join must work without confluent-kafka.

    start = process_time()
    with TemporaryDirectory() as folder:
        recipe = recipes.tables(str(Path(folder, "shop.db")))
        config = {"bootstrap.servers": address, "group.id": uuid4().hex}
        query = recipe["stream"].window(fs.Tumbling(1), by="product").agg(rows=fs.collect(recipe["row"]))
        with closing(recipe["database"]) as database:
            for _, panes in results(query, config, topic, aside=recipe["store_late"]):
                recipe["store"](row for pane in panes for row in pane.value["rows"])
                [[stored]] = database.execute("SELECT count(*) FROM placed")
                if stored == orders:
                    break
            found = dict(database.execute("SELECT id, cents FROM orders"))
    return found, process_time() - start
