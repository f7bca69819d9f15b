"""The joins that are compared. Each trial returns the prices that it has found, and its CPU seconds."""

from __future__ import annotations

import json
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from multiprocessing import get_context
from typing import TYPE_CHECKING

from benches.comparison.shop import on_flocktime, on_quix
from benches.comparison.shop.workload import Event, Prices, of_kind
from benches.comparison.timing import timed
from confluent_kafka import Producer
from tests.campaigns.common.processes import HarnessError
from tests.kafka.broker import until

if TYPE_CHECKING:
    from benches.comparison.bytewax_process import BytewaxProcess
    from tests.kafka.broker import Broker

Trial = Callable[[], tuple[Prices, float]]

ON_BYTEWAX = "benches.comparison.shop.on_bytewax"
LOOKUP = "flocktime, in process"
EXACT_BYTEWAX = "Bytewax, flocktime's timestamps"
TABLES = "flocktime, on Kafka"
#: The field for the message timestamps, and the topics of the orders and the prices. If two timestamps are equal, Quix Streams
#: first reads the topic whose name sorts first.
QUIX = {
    "Quix Streams, wall-clock time": ("wall_ms", "wall-2", "wall-1"),
    "Quix Streams, arrival time": ("arrival_ms", "arrival-2", "arrival-1"),
    "Quix Streams, flocktime's milliseconds": ("flocktime_ms", "stamped-2", "stamped-1"),
    "Quix Streams, the same with orders first": ("flocktime_ms", "swapped-1", "swapped-2"),
}


def in_process(events: list[Event], bytewax: BytewaxProcess) -> dict[str, Trial]:
    """Return the trials that read a list, by name."""
    return {
        LOOKUP: partial(timed, on_flocktime.in_process, events),
        EXACT_BYTEWAX: partial(bytewax.timed, f"{ON_BYTEWAX}:by_time", events, "flocktime_ms", "flocktime"),
        "Bytewax, wall-clock time": partial(bytewax.timed, f"{ON_BYTEWAX}:by_time", events, "wall_ms", "wall_ms"),
        "Bytewax, arrival time": partial(bytewax.timed, f"{ON_BYTEWAX}:by_arrival", events),
    }


def on_kafka(events: list[Event], broker: Broker) -> dict[str, Trial]:
    """Fill the topics, and return the trials that read them, by name."""
    orders = of_kind(events, "order")
    prices = of_kind(events, "price")
    trials: dict[str, Trial] = {}
    _fill_topic(broker, "events", events, "arrival_ms")
    trials[TABLES] = partial(_in_child, on_flocktime.on_kafka, broker.address, "events", len(orders))
    for name, (time, order_topic, price_topic) in QUIX.items():
        _fill_topic(broker, order_topic, orders, time)
        _fill_topic(broker, price_topic, prices, time)
        trials[name] = partial(_in_child, on_quix.on_kafka, broker.address, order_topic, price_topic, len(orders))
    return trials


def _in_child(collect: Callable[..., tuple[Prices, float]], *arguments: object) -> tuple[Prices, float]:
    """Use a new process, whose CPU time includes no threads of other Kafka clients."""
    with ProcessPoolExecutor(1, get_context("spawn")) as child:
        return child.submit(collect, *arguments).result()


def _fill_topic(broker: Broker, topic: str, events: list[Event], time: str) -> None:
    """Create a topic whose message timestamps are the field ``time``."""
    broker.create(topic, message_timestamp_after_max_ms="500")
    until(lambda: broker.leaders(topic) == {1}, broker.log)
    config = {"enable.idempotence": True, "max.in.flight": 1, "queue.buffering.max.messages": 0, "log_level": 0}
    producer = Producer({"bootstrap.servers": broker.address, **config})
    for event in events:
        producer.produce(topic, json.dumps(event), event["product"], timestamp=event[time])
    if unsent := producer.flush(300):
        raise HarnessError(f"Kafka did not accept {unsent} messages within 300 s")
