"""The recipes for joins on Apache Kafka."""

import json
from contextlib import closing, contextmanager
from operator import itemgetter
from uuid import uuid4

import pytest
from confluent_kafka import Producer

from tests.docs.pages import source
from tests.joins import scenarios
from tests.joins.recipes import GUIDE
from tests.joins.shop import Shop
from tests.kafka.broker import until
from tests.waiting import LIMIT_S

pytestmark = pytest.mark.processes

#: The catalogue sends last, so that orders overtake their prices.
LINGER_MS = {"catalogue": 50, "checkout": 5, "payments": 5}

CONNECTION = """
from flocktime.stream.kafka import results

def follow(query, **options):
    config = {{"bootstrap.servers": {address!r}, {group}}}
    return results(query, config, {topic!r}, **options)

def panes_of(pairs):
    for _, panes in pairs:
        yield from panes
"""


class KafkaShop(Shop):
    SORTING = (("fs.Tumbling(1)", 'fs.Tumbling(1), by="product"'),)

    def __init__(self, broker, folder, rng):
        super().__init__(folder, rng)
        self._broker = broker
        self._topic = f"events-{uuid4().hex}"
        broker.create(self._topic, 3, message_timestamp_type="LogAppendTime")
        config = {
            "bootstrap.servers": broker.address,
            "enable.idempotence": True,
            "reconnect.backoff.max.ms": 500,
            "log_level": 0,
        }
        self._producers = {service: Producer({**config, "linger.ms": ms}) for service, ms in LINGER_MS.items()}
        for producer in self._producers.values():
            until(lambda producer=producer: producer.list_topics(self._topic, 10).topics[self._topic].partitions)

    def push(self, service, event):
        stamp = self.clocks[service].now()
        self._produce(service, {**event, "flocktime": str(stamp)})
        return stamp

    def send_stamped(self, event):
        self._produce("catalogue", event)

    def flush(self):
        # A flush ends the linger, so the catalogue must come last here too.
        for producer in reversed(self._producers.values()):
            assert producer.flush(LIMIT_S) == 0

    def log(self):
        return [json.loads(message.value) for message in self._broker.read(self._topic)]

    @contextmanager
    def outage(self):
        (node,) = self._broker.nodes
        node.kill()
        yield
        node.start()
        until(self._broker.is_ready, self._broker.log)

    def price_loop(self, *changes):
        names = [
            ("localhost:9092", self._broker.address),
            ('"group.id": "orders"', self._group("orders")),
            ('"events"', repr(self._topic)),
        ]
        return source(GUIDE, "stream.kafka import results", *names, *changes)

    def connection(self):
        return CONNECTION.format(address=self._broker.address, group=self._group("other"), topic=self._topic)

    def _group(self, name):
        """A static member gets its partitions back at once after a kill, instead of after the session timeout."""
        return f'"group.id": "{name}-{self._topic}", "group.instance.id": "one", "reconnect.backoff.max.ms": 500'

    def _produce(self, service, event):
        key = event["product"] if "product" in event else event["id"]
        self._producers[service].produce(self._topic, json.dumps(event), str(key))


@pytest.fixture
def shop(broker, tmp_path, rng):
    with closing(KafkaShop(broker, tmp_path, rng)) as shop:
        yield shop


@pytest.mark.kills_broker
def test_joins_survive_kills_and_an_outage(shop, campaign):
    """All lookups and matches equal DuckDB's, despite skewed clocks, late events, killed collectors and a killed broker."""
    outcomes = scenarios.join_under_faults(shop, campaign)
    assert all(outcomes.values()), outcomes


def test_a_resent_order_keeps_its_price(shop):
    """An order that is sent again with a new timestamp keeps the price that was valid when it was first placed."""
    assert scenarios.resend_an_order(shop) == {7: 300, 8: 350}


def test_an_incomplete_event_does_not_stop_the_prices(shop):
    """The collector logs an event with a missing or unstorable field, even if it is late, and stores the other orders."""
    prices, output = scenarios.send_incomplete_events(shop)
    assert prices == {8: 300}
    assert "'id': 7" in output


def test_a_window_sorts_the_events_of_two_producers(shop):
    """The query emits the events of each key in timestamp order, so each effect follows its cause."""
    log, found = scenarios.sort_two_producers(shop)
    assert scenarios.effects_before_causes(log)
    assert not scenarios.effects_before_causes(found)
    assert sorted(found, key=itemgetter("product")) == sorted(log, key=itemgetter("product", "flocktime"))
