"""The documented consumer of two topics on Apache Kafka, with the settings that it prints."""

from __future__ import annotations

from contextlib import closing
from uuid import uuid4

import pytest
from confluent_kafka import Consumer, Producer

from flocktime.order import VersionVector
from tests.docs.pages import source
from tests.kafka.broker import until
from tests.order.billing import ROOM, Billing, key_of

pytestmark = pytest.mark.processes

PARTITIONS = 2


class Shop:
    """The two topics of a test."""

    def __init__(self, broker, folder, partitions=PARTITIONS, **order_settings):
        self.broker = broker
        self.folder = folder
        self.partitions = partitions
        self.name = uuid4().hex
        self.orders = f"orders-{self.name}"
        self.payments = f"payments-{self.name}"
        broker.create(self.orders, partitions, **order_settings)
        broker.create(self.payments, partitions)

    def billing(self):
        names = [
            ("localhost:9092", self.broker.address),
            ('["orders", "payments"]', repr([self.orders, self.payments])),
            ('"group.id": "billing"', f'"group.id": "{self.name}"'),
        ]
        return Billing(self.folder, source("../examples/order/README.md", "def save_partitions", *names))

    def send(self, kind, numbers):
        """Order ``n`` has the position ``n // partitions + 1`` in its partition, and payment ``n`` depends on it."""
        producer = Producer({"bootstrap.servers": self.broker.address, "enable.idempotence": True})
        for number in numbers:
            place, partition = divmod(number, self.partitions)
            after = {f"{self.orders}/{partition}#{key_of(number)}": place + 1} if kind == "payments" else {}
            headers = [("flocktime-after", VersionVector(after).to_header().encode())]
            producer.produce(getattr(self, kind), f"{kind} {number}", f"{key_of(number)}", partition, headers=headers)
        assert producer.flush(600) == 0

    def send_one(self, topic, key, text, after=""):
        """Send a message to partition 0, in a batch of its own."""
        producer = Producer({"bootstrap.servers": self.broker.address, "enable.idempotence": True})
        producer.produce(topic, text, key, 0, headers={"flocktime-after": after})
        assert producer.flush(600) == 0

    def rebalance(self, billing, consumer):
        """Let a reader of another topic join the group, until the consumer has replaced its buffer."""
        topic = f"other-{uuid4().hex}"
        self.broker.create(topic)
        billing.ask(consumer, "globals().update(earlier_buffer=buffer)")
        with closing(Consumer({"bootstrap.servers": self.broker.address, "group.id": self.name})) as visitor:
            visitor.subscribe([topic])

            def is_rebalanced():
                visitor.poll(0)
                return visitor.assignment() and billing.ask(consumer, "buffer is not earlier_buffer")

            billing.wait(consumer, is_rebalanced)


def wait_for_polls(billing, consumer, polls):
    """Wait until the consumer's loop has begun this many further rounds."""
    last = billing.ask(consumer, "number") + polls
    billing.wait(consumer, lambda: billing.ask(consumer, "number") >= last)


def idle_until(billing, consumer, seconds):
    """Advance the buffer's clock to this time. A step outside ``poll`` does not count, so it is repeated."""
    while (idle := billing.ask(consumer, "idle")) < seconds:
        billing.ask(consumer, f"test_clock.advance({seconds - idle})")
        wait_for_polls(billing, consumer, 2)


@pytest.fixture
def shop(broker, tmp_path):
    return Shop(broker, tmp_path)


def test_a_backlog_with_overlapping_instances(shop, rng, campaign):
    """The group rebalances while payments are paused. Instances overlap and are killed. Each effect is stored once, in order."""
    pairs, deployments = (50_000, 10) if campaign else (PARTITIONS * ROOM + 500, 1)
    billing = shop.billing()
    shop.send("payments", range(pairs))
    shop.send("orders", range(100))
    with billing.instance() as consumer:
        billing.wait_for_effects(consumer, 200)
        billing.wait_for_counter(consumer, "refused")
        shop.rebalance(billing, consumer)
        shop.send("orders", range(100, 200))
        billing.wait_for_effects(consumer, 400)
    shop.send("orders", range(200, pairs))
    billing.run_with_deployments(pairs, deployments, rng)
    billing.assert_once_and_in_order(pairs)


def test_a_payment_without_its_order_is_parked(shop):
    """The payment is still held after 119 s, and is parked after 121 s. It is not stored as an effect."""
    billing = shop.billing()
    shop.send("payments", [0])
    with billing.instance() as consumer:
        billing.wait_for_counter(consumer, "held")
        idle_until(billing, consumer, 119)
        assert billing.texts("parked") == []
        idle_until(billing, consumer, 121)
    assert (billing.texts(), billing.texts("parked")) == ([], ["payments 0"])


def test_an_open_transaction_parks_no_payment(shop):
    """Kafka can take 70 s to abort the transaction of a crashed producer. A payment waits for the order behind it."""
    billing = shop.billing()
    transactional = {"transactional.id": shop.name, "transaction.timeout.ms": 900_000}
    crashed = Producer({"bootstrap.servers": shop.broker.address, **transactional})
    crashed.init_transactions(600)
    crashed.begin_transaction()
    crashed.produce(shop.orders, "aborted", "16", 0)
    assert crashed.flush(600) == 0
    shop.send_one(shop.orders, "17", "created")
    shop.send_one(shop.payments, "17", "paid", after=f"{shop.orders}/0#17=2")
    with billing.instance() as consumer:
        billing.wait_for_counter(consumer, "held")
        idle_until(billing, consumer, 70)
        assert billing.texts() == []
        crashed.abort_transaction(600)
        billing.wait_for_effects(consumer, 2)
    assert billing.texts() == ["created", "paid"]


def test_a_partition_continues_if_its_rejected_message_is_deleted(broker, tmp_path):
    """The message for which the buffer had no room is still handled, and so are all later messages."""
    pairs = ROOM + 200
    shop = Shop(broker, tmp_path, partitions=1)
    billing = shop.billing()
    shop.send("payments", range(pairs))
    with billing.instance() as consumer:
        billing.wait_for_counter(consumer, "refused")
        assert billing.ask(consumer, "buffer.stats().held") == ROOM
        broker.delete_before(shop.payments, ROOM + 1)
        shop.send("orders", range(pairs))
        billing.wait_for_effects(consumer, 2 * pairs)
    billing.assert_once_and_in_order(pairs)


def test_a_payment_does_not_wait_for_a_compacted_order(broker, tmp_path):
    """This is the stated limit: the payment is handled before any message of its order, and is not parked."""
    shop = Shop(broker, tmp_path, partitions=1, cleanup_policy="compact", segment_ms="1", min_cleanable_dirty_ratio="0")
    billing = shop.billing()
    shop.send_one(shop.orders, "17", "created")
    shop.send_one(shop.payments, "17", "paid", after=f"{shop.orders}/0#17=1")
    shop.send_one(shop.orders, "17", "shipped", after=f"{shop.payments}/0#17=1")
    shop.send_one(shop.orders, "17", "delivered")  # Kafka does not compact the newest segment.
    until(lambda: [event.value for event in broker.read(shop.orders)] == [b"shipped", b"delivered"])
    with billing.instance() as consumer:
        billing.wait_for_effects(consumer, 3)
    assert billing.texts() == ["paid", "shipped", "delivered"]


def test_a_held_payment_does_not_multiply_the_writes(shop):
    """Each message changes two rows, and empty polls change none. The low-water marks are still saved after 10 s."""
    pairs = 1_000
    billing = shop.billing()
    shop.send("payments", [pairs])
    with billing.instance() as consumer:
        billing.wait_for_counter(consumer, "held")
        wait_for_polls(billing, consumer, 2)
        before = billing.ask(consumer, "database.total_changes")
        shop.send("orders", range(pairs))
        shop.send("payments", range(pairs))
        billing.wait_for_effects(consumer, 2 * pairs)
        wait_for_polls(billing, consumer, 3)
        assert billing.ask(consumer, "database.total_changes") - before == 2 * billing.count()
        idle_until(billing, consumer, 10)
    assert billing.saved()[f"{shop.orders}/0"] == pairs // PARTITIONS


def test_an_idle_consumer_has_saved_its_offsets(broker, tmp_path):
    """One empty poll saves the offsets, so the next instance continues although retention has deleted the handled messages."""
    shop = Shop(broker, tmp_path, partitions=1)
    billing = shop.billing()
    with billing.instance() as consumer:
        for number in range(2):
            shop.send("orders", [number])
            billing.wait_for_effects(consumer, number + 1)
            wait_for_polls(billing, consumer, 2)
    assert billing.saved() == {f"{shop.orders}/0": 2}
    broker.delete_before(shop.orders, 2)
    shop.send("orders", [2])
    with billing.instance() as consumer:
        billing.wait_for_effects(consumer, 3)
    assert billing.texts() == ["orders 0", "orders 1", "orders 2"]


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
