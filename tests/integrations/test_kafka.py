"""The documented programs for Kafka, with a broker that librdkafka simulates on a real socket."""

# pytest: slow

from __future__ import annotations

import asyncio
from typing import Any

import pytest
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

from flocktime import Timestamp
from flocktime.integrations.headers import HEADER, extract, inject
from tests.docs.pages import recipe
from tests.integrations.conformance import check_hostile_headers, check_order, clocks

pytestmark = pytest.mark.processes


def test_confluent_kafka(broker: str, caplog: pytest.LogCaptureFixture) -> None:
    """It does what every integration must do. A message without headers has ``None`` instead of a list."""
    soon = ('"earliest"', '"earliest", "fetch.wait.max.ms": 10')  # the simulated broker always waits for that time
    names = recipe("../examples/integrations/README.md", "confluent_kafka", ("localhost:9092", broker), soon)
    sender, receiver = clocks()

    def receive() -> Timestamp:
        names["clock"] = receiver
        assert names["receive"]() == b"paper"
        return receiver.now()

    def send(headers: Any) -> Timestamp:
        names["producer"].produce("orders", b"paper", headers=headers)
        return receive()

    def exchange() -> Timestamp:
        names["clock"] = sender
        names["send"](b"paper")
        return receive()

    check_hostile_headers(receiver, send, caplog)
    check_order(sender, exchange, answers=False)
    names["consumer"].close()
    names.clear()  # the producer would miss the broker


def test_aiokafka(broker: str, caplog: pytest.LogCaptureFixture) -> None:
    """It does what every integration must do, also with a message that is sent on."""
    sender, receiver = clocks()
    names = recipe(
        "../examples/integrations/README.md",
        "getone",
        AIOKafkaProducer=AIOKafkaProducer,
        AIOKafkaConsumer=AIOKafkaConsumer,
        extract=extract,
    )

    async def receive() -> Timestamp:
        names["clock"] = receiver
        assert await names["receive"](consumer) == b"paper"
        return receiver.now()

    async def send(headers: Any) -> Timestamp:
        await producer.send_and_wait("orders", b"paper", headers=[(name, value.encode()) for name, value in headers])
        return await receive()

    async def exchange() -> Timestamp:
        names["clock"] = sender
        await names["send"](producer, b"paper")
        return await receive()

    async def send_on() -> Timestamp:
        await producer.send_and_wait("orders", b"paper", headers=[("retry", None), (HEADER, b"old")])
        headers = list((await consumer.getone()).headers)
        inject(sender, headers)
        await producer.send_and_wait("orders", b"paper", headers=headers)
        return await receive()

    async def start() -> tuple[AIOKafkaProducer, AIOKafkaConsumer]:
        producer = AIOKafkaProducer(bootstrap_servers=broker)
        consumer = AIOKafkaConsumer("orders", bootstrap_servers=broker, auto_offset_reset="earliest")
        await producer.start()
        await consumer.start()
        return producer, consumer

    with asyncio.Runner() as runner:
        producer, consumer = runner.run(start())
        try:
            check_hostile_headers(receiver, lambda headers: runner.run(send(headers)), caplog)
            check_order(sender, lambda: runner.run(exchange()), answers=False)
            check_order(sender, lambda: runner.run(send_on()), answers=False)
        finally:
            runner.run(consumer.stop())
            runner.run(producer.stop())
