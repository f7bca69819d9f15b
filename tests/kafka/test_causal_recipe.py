"""The documented consumer of two topics on Apache Kafka, with backlogs, deployments and recreated topics."""

from __future__ import annotations

from uuid import uuid4

import pytest
from confluent_kafka import Producer

from flocktime.order import VersionVector
from tests.docs.pages import source
from tests.order.billing import Billing

pytestmark = pytest.mark.processes

PARTITIONS = 2
SLOW_HANDLER = ("def handle(delivery):\n", "def handle(delivery):\n    time.sleep(0.005)\n")


class Shop:
    """The two topics of a test, which have default settings."""

    def __init__(self, broker, folder):
        self.broker, self.folder, self.name = broker, folder, uuid4().hex
        self.orders, self.payments = f"orders-{self.name}", f"payments-{self.name}"
        for topic in (self.orders, self.payments):
            broker.create(topic, PARTITIONS)

    def billing(self, *changes):
        names = [
            ("localhost:9092", self.broker.address),
            ('["orders", "payments"]', repr([self.orders, self.payments])),
            ('"group.id": "billing"', f'"group.id": "{self.name}"'),
        ]
        return Billing(self.folder, source("../examples/order/README.md", "def save_partitions", *names, *changes))

    def send(self, kind, numbers):
        """Order ``n`` has the position ``n // PARTITIONS + 1`` in its partition, and payment ``n`` depends on it."""
        producer = Producer({"bootstrap.servers": self.broker.address, "enable.idempotence": True})
        for number in numbers:
            place, partition = divmod(number, PARTITIONS)
            after = {f"{self.orders}/{partition}#{number % 50}": place + 1} if kind == "payments" else {}
            headers = [("flocktime-after", VersionVector(after).to_header().encode())]
            producer.produce(getattr(self, kind), f"{kind} {number}", f"{number % 50}", partition, headers=headers)
        assert producer.flush(600) == 0


@pytest.fixture
def shop(broker, tmp_path):
    return Shop(broker, tmp_path)


def test_a_backlog_with_overlapping_instances(shop, rng, campaign):
    """The payments fill the buffer and are paused, and instances overlap and are killed. Each effect is stored once, in order."""
    pairs, deployments = (5_000, 10) if campaign else (200, 1)
    billing = shop.billing(SLOW_HANDLER, ("CausalBuffer(", f"CausalBuffer(max_items={pairs // 2}, "))
    shop.send("payments", range(pairs))
    shop.send("orders", range(pairs))
    billing.run_with_deployments(pairs, deployments, rng)
    billing.assert_once_and_in_order(pairs)


def test_a_payment_without_its_order_is_parked(shop):
    """It is not stored as an effect."""
    billing = shop.billing(("max_wait=120", "max_wait=0.1"))
    shop.send("payments", [0])
    with billing.instance() as consumer:
        billing.wait(consumer, lambda: billing.texts("parked"))
    assert (billing.texts(), billing.texts("parked")) == ([], ["payments 0"])


@pytest.mark.parametrize("is_running", [False, True])
def test_a_recreated_topic_stops_the_consumer(shop, is_running):
    """The new topic has more messages than the old one, so the saved positions exist in it."""
    billing = shop.billing()
    shop.send("orders", range(10))
    with billing.instance() as consumer:
        billing.wait(consumer, lambda: len(billing.texts()) == 10)
        if not is_running:
            consumer.kill()
        shop.broker.delete(shop.orders)
        shop.broker.create(shop.orders, PARTITIONS)
        shop.send("orders", range(100, 130))
        consumer.wait(120)
    assert consumer.returncode == (1 if is_running else -9)
    with billing.instance() as consumer:
        assert consumer.wait(600) == 1
    assert f"{shop.orders} was recreated" in billing.log()
