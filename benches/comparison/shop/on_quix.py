"""The join on Quix Streams, with its default checkpoints to RocksDB and a changelog topic."""

from __future__ import annotations

from tempfile import TemporaryDirectory
from time import process_time
from typing import TYPE_CHECKING
from uuid import uuid4

from quixstreams import Application

if TYPE_CHECKING:
    from benches.comparison.shop.workload import Event, Prices


def on_kafka(address: str, order_topic: str, price_topic: str, orders: int) -> tuple[Prices, float]:
    """Join two topics by their message timestamps. Returns the prices of so many orders, and the CPU seconds."""
    found: Prices = {}

    def keep(order: Event) -> None:
        found[order["id"]] = order.get("cents")
        if len(found) == orders:
            app.stop()

    start = process_time()
    with TemporaryDirectory() as folder:
        app = Application(
            address,
            consumer_group=uuid4().hex,
            consumer_extra_config={"fetch.wait.max.ms": 20},  # The default of 500 ms delays the start.
            auto_offset_reset="earliest",
            state_dir=folder,
            loglevel="WARNING",
        )
        placed = app.dataframe(app.topic(order_topic))
        prices = app.dataframe(app.topic(price_topic))
        placed.join_asof(prices, how="left", on_merge="keep-left").update(keep)
        app.run()
    return found, process_time() - start
