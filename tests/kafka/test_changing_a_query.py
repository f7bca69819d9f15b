"""The guide "Change a query" on a real broker."""

import json
import re
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Producer

import flocktime.stream as fs
from flocktime.stream.kafka import results
from tests.docs.changing import CUSTOMERS, PAGE, follow_the_guide, now_ms
from tests.docs.pages import recipe
from tests.kafka.broker import Event
from tests.tables.storage import database  # noqa: F401  # a fixture
from tests.waiting import until

pytestmark = pytest.mark.processes


@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_a_reader_of_the_view_sees_no_gap_and_no_duplicate(broker, database):  # noqa: F811
    """Each customer has a partition. Kafka has deleted the first events, so only the old table has their rows."""
    topic = "changing_calls"
    broker.create(topic, len(CUSTOMERS))
    producer = Producer({"bootstrap.servers": broker.address, "enable.idempotence": True})

    def send(event, timestamp, arrival_ms):
        value = json.dumps(event | {"flocktime": timestamp})
        producer.produce(topic, value, partition=CUSTOMERS.index(event["customer"]), timestamp=arrival_ms)
        producer.poll(0)
        return arrival_ms

    def adapt(program):
        program = program.replace("flocktime.stream.redis", "flocktime.stream.kafka")
        program = re.sub(r"client = .*", "", program)
        config = rf'{{"bootstrap.servers": "{broker.address}", "group.id": \1}}'
        return re.sub(r'client, "events", name=("\w+"), retention=\w+', f'{config}, "{topic}"', program)

    def trim():
        for partition in range(len(CUSTOMERS)):
            broker.delete_before(topic, 29, partition)

    follow_the_guide(database, send=send, adapt=adapt, trim=trim, retire=lambda: None)
    producer.flush(60)


def counts(*, max_delay=2, window=None, by="customer", lateness=0, **added):
    stream = fs.Stream(max_delay=max_delay)
    return stream.window(window or fs.Tumbling(60), by=by, lateness=lateness).agg(n=fs.count(), **added)


CALL = {"customer": "acme", "route": "/pay"}


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
class TestInPlace:
    """The column "On Kafka" of the page's table. The query changes between two events of one window."""

    @pytest.fixture
    def change(self, broker, database, request):  # noqa: F811
        """Returns the rows after the change. The partition is idle, so its window stays open, and has an early row."""
        topic = re.sub(r"\W", "_", request.node.name)
        broker.create(topic)
        start_ms = (now_ms() // 3_600_000 - 2) * 3_600_000

        def collect_one(query, event, offset, **options):
            broker.send(topic, [Event(0, event, start_ms + offset)])
            config, stop = {"bootstrap.servers": broker.address, "group.id": topic}, threading.Event()

            def is_stored():
                has_row = any(value["n"] == offset + 1 for _, value in database.rows())
                return has_row and broker.positions(topic, topic) == [offset + 1]

            with fs.Table(database.url, "results") as table, ThreadPoolExecutor(1) as thread:
                collector = thread.submit(table.follow, results(query, config, topic, stop=stop, **options))
                try:
                    until(lambda: collector.done() or is_stored(), ignoring=[database.connection.Error], pause_s=0.1)
                finally:
                    stop.set()
                collector.result()

        def change(old, new, event=CALL, **options):
            collect_one(old, CALL, 0)
            collect_one(new, event, 1, **options)
            return database.rows()

        return change

    def test_delays_keep_the_window(self, change):
        """The guide says that delays can change in place."""
        assert change(counts(), counts(max_delay=30, lateness=300)) == [("acme", {"n": 2})]

    def test_the_delays_of_sessions_are_refused(self, change):
        """The guide names this exception to the changes in place."""
        with pytest.raises(ValueError, match=r"new group\.id"):
            change(counts(window=fs.Session(5)), counts(window=fs.Session(5), lateness=300))

    @pytest.mark.parametrize("window", [fs.Tumbling(60), fs.Session(5)], ids=["tumbling", "session"])
    def test_an_added_aggregate_includes_the_earlier_events(self, change, window):
        """The guide says that Kafka computes the open windows again."""
        rows = change(counts(window=window), counts(window=window, routes=fs.collect("route")))
        assert rows == [("acme", {"n": 2, "routes": ["/pay", "/pay"]})]

    def test_a_renamed_field_keeps_its_row(self, change):
        """The guide's ``decode`` translates the new field, so the key stays the same."""
        on_kafka = ("(fields)", "(value)"), ('fields["json"]', "value"), ('event["flocktime"] =', "#")
        decode = recipe(PAGE, "def decode", *on_kafka)["decode"]
        assert change(counts(), counts(), {"account": "acme"}, decode=decode) == [("acme", {"n": 2})]

    def test_another_key_is_refused(self, change):
        """The guide says that this change needs a new table."""
        with pytest.raises(fs.InvalidState, match="by was 'customer', but is now 'route'"):
            change(counts(), counts(by="route"))

    def test_another_window_is_refused(self, change):
        """The guide says that this change needs a new table."""
        with pytest.raises(fs.InvalidState, match="window was"):
            change(counts(), counts(window=fs.Tumbling(30)))
