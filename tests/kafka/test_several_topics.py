"""The guide's recipe for steps from several topics, on Apache Kafka and PostgreSQL."""

import json
import time
from contextlib import ExitStack, closing
from textwrap import indent
from uuid import uuid4

import psycopg
import pytest
from confluent_kafka import Producer

from flocktime import Clock
from tests.docs.pages import source
from tests.interpreters import Python, environment
from tests.joins.recipes import GUIDE
from tests.joins.steps import simulate
from tests.kafka.broker import until
from tests.waiting import LIMIT_S

pytestmark = pytest.mark.processes

PARTITIONS = {"orders": 4, "payments": 6, "shipping": 1}
DAY_S = 86_400


class Shop:
    """The three topics with Kafka's default settings, the guide's table, and its collectors."""

    def __init__(self, broker, postgres, folder):
        self.broker = broker
        self.name = f"shop_{uuid4().hex}"
        self.log = folder / "collectors.log"
        self._exits = ExitStack()
        for topic in PARTITIONS:
            self.create(topic)
        self._url = f"host={postgres} user=postgres options=-csearch_path={self.name}"
        self.database = self._exits.enter_context(psycopg.connect(self._url, autocommit=True))
        self.database.execute(f"CREATE SCHEMA {self.name}")
        self.database.execute(source(GUIDE, "CREATE VIEW paths"))

    def close(self):
        self._exits.close()

    def topic(self, name):
        return f"{self.name}-{name}"

    def create(self, name):
        self.broker.create(self.topic(name), PARTITIONS[name])

    def producer(self, **config):
        return Producer({"bootstrap.servers": self.broker.address, "enable.idempotence": True, **config})

    def send(self, messages, producer=None):
        if producer is None:
            producer = self.producer()
        for topic, key, ms, event in messages:
            producer.produce(self.topic(topic), json.dumps(event), key, timestamp=ms)
        assert producer.flush(LIMIT_S) == 0

    def collect(self, group="steps", member=None, changes=()):
        """Start a collector. A ``member`` is static, so it gets its partitions back at once after a kill."""
        settings = f'"group.id": "{self.name}-{group}"'
        if member is not None:
            settings += f', "group.instance.id": "{member}", "heartbeat.interval.ms": 200'
        changes = [*changes, ("localhost:9092", self.broker.address), ('"group.id": "steps"', settings)]
        changes += [(f'"{name}"', f'"{self.topic(name)}"') for name in PARTITIONS]
        code = source(GUIDE, "# steps_collector.py", *changes)
        with self.log.open("a") as log:
            collector = Python("-P", "-c", code, env=environment(DATABASE_URL=self._url), stdout=log, stderr=log)
        self._exits.callback(kill, collector)
        return collector

    def members(self, group="steps"):
        [answer] = self.broker.admin.describe_consumer_groups([f"{self.name}-{group}"]).values()
        return answer.result().members

    def stored(self):
        return self.database.execute("SELECT count(*) FROM steps").fetchone()[0]

    def wait_for(self, history):
        """Wait until the view contains exactly the orders of the history."""

        def wrong():
            return history.wrong_orders(self.database.execute("SELECT * FROM paths"))

        until(lambda: not wrong(), lambda: f"{list(wrong().items())[:10]}\n{self.log.read_text()[-3000:]}")

    def wait_for_commit(self, topic, messages):
        positions = self.broker.positions
        until(lambda: sum(max(each, 0) for each in positions(self.topic(topic), f"{self.name}-steps")) == messages)


def kill(collector):
    collector.kill()
    collector.wait()


@pytest.fixture
def shop(broker, postgres, tmp_path):
    with closing(Shop(broker, postgres, tmp_path)) as shop:
        yield shop


def recent_orders(rng, numbers):
    return simulate(rng, numbers, time.time() - 7200, 600)


def test_orders_survive_a_backlog_transactions_and_kills(shop, rng, campaign):
    """Two collectors begin with a backlog, and are killed while they work. No aborted step is stored, and no step twice."""
    orders, kills = (18_000, 40) if campaign else (1500, 3)
    history = simulate(rng, range(orders), time.time() - 4 * DAY_S, 3.9 * DAY_S)
    producer = shop.producer(**{"transactional.id": shop.name})
    producer.init_transactions(LIMIT_S)

    def send(messages):
        """Abort some false steps, and then commit the messages. A few messages are sent twice."""
        producer.begin_transaction()
        shop.send([each._replace(event={**each.event, "step": "aborted"}) for each in messages[:20]], producer)
        producer.abort_transaction(LIMIT_S)
        producer.begin_transaction()
        shop.send(messages + messages[:20], producer)
        producer.commit_transaction(LIMIT_S)

    three_days = round(len(history.messages) * 0.8)
    send(history.messages[:three_days])
    collectors = {member: shop.collect(member=member) for member in ("one", "two")}
    until(lambda: [bool(each.assignment.topic_partitions) for each in shop.members()] == [True, True])
    for number in range(kills):
        before = shop.stored()
        send(history.messages[three_days + number :: kills])
        # The other collector is then often between its poll and its commit.
        until(lambda before=before: shop.stored() > before, shop.log.read_text, pause_s=0.002)
        member = rng.choice(list(collectors))
        assert collectors[member].poll() is None, shop.log.read_text()
        kill(collectors[member])
        collectors[member] = shop.collect(member=member)
    shop.wait_for(history)

    by_wall_clock = {}
    for message in sorted(history.messages, key=lambda message: message.ms):
        by_wall_clock.setdefault(message.event["order"], []).append(message.event["step"])
    assert history.wrong_orders(by_wall_clock.items()), "the clocks are not skewed enough"
    assert 0 < len(history.unordered) < orders / 2
    print(f"{orders} orders, of which {len(history.unordered)} met the wrong host; {kills} kills")


def test_a_failed_insert_commits_nothing(shop, rng):
    """The collector ends, and its successor stores the batch. After a restore, a new group adds the missing rows."""
    history = recent_orders(rng, range(200))
    shop.send(history.messages)
    shop.database.execute("ALTER TABLE steps ADD CONSTRAINT outage CHECK (false)")
    assert shop.collect().wait() == 1
    assert "CheckViolation" in shop.log.read_text()
    shop.database.execute("ALTER TABLE steps DROP CONSTRAINT outage")
    successor = shop.collect()
    shop.wait_for(history)

    kill(successor)
    shop.database.execute("DELETE FROM steps WHERE step <> 'created'")
    shop.collect(group="after-the-restore")
    shop.wait_for(history)


def test_a_new_group_repairs_a_wrong_field(shop, rng):
    """One topic has its own fields, so its messages are skipped. The manual's translation with a new group adds them."""
    history = recent_orders(rng, range(100))
    renamed = {"flocktime": "hlc", "order": "ref", "step": "status"}
    for place, message in enumerate(history.messages):
        if message.topic == "payments":
            event = {renamed[field]: value for field, value in message.event.items()}
            history.messages[place] = message._replace(event=event)
    shop.send(history.messages)
    shop.collect()
    shop.wait_for_commit("payments", 100)
    assert shop.log.read_text().count("skipped") == 100

    parsing = "    event = json.loads(message.value())\n"
    translation = indent(source("limits/joins.md", 'event["hlc"]'), "    ")
    shop.collect(group="corrected", changes=[(parsing, parsing + translation)])
    shop.wait_for(history)


def test_only_unstorable_events_are_skipped(shop):
    """All text that PostgreSQL accepts is stored. Other events are logged. SIGTERM then makes the collector leave its group."""
    good = ["paiement\u00a0reçu", "支払い\u3000完了", "پرداخت\u200cشده", "paid\tin full"]
    bad = ["a\0b", "\ud83d", "x" * 5000, None, False, ["paid"]]
    clock = Clock()
    values = [None, b"\xff", "[" * 100_000, "7", json.dumps({"flocktime": "noon", "order": 7, "step": "paid"})]
    values += [json.dumps({"flocktime": str(clock.now()), "order": 7, "step": step}) for step in bad + good]
    producer = shop.producer()
    for value in values:
        producer.produce(shop.topic("shipping"), value)
    assert producer.flush(LIMIT_S) == 0

    collector = shop.collect()
    shop.wait_for_commit("shipping", len(values))
    assert shop.database.execute("SELECT * FROM paths").fetchall() == [("7", good)]
    assert shop.log.read_text().count("skipped") == len(values) - len(good)
    collector.terminate()
    assert collector.wait() == 0
    assert not shop.members()


def test_a_recreated_topic_is_read_from_its_beginning(shop, rng):
    """The offsets of the deleted topic do not make the next collector skip messages."""
    earlier = recent_orders(rng, range(100))
    shop.send(earlier.messages)
    collector = shop.collect()
    shop.wait_for_commit("payments", 100)
    collector.terminate()
    collector.wait()

    shop.broker.delete(shop.topic("payments"))
    shop.create("payments")
    later = recent_orders(rng, range(100, 400))
    shop.send(later.messages)
    shop.collect()
    shop.wait_for(later._replace(paths=earlier.paths | later.paths, unordered=earlier.unordered | later.unordered))
