"""The recipes for joins on a real Redis."""

# pytest: slow

import json
from contextlib import closing, contextmanager

import pytest

from flocktime.stream.redis import Writer
from tests.docs.pages import source
from tests.joins import scenarios
from tests.joins.recipes import GUIDE
from tests.joins.shop import Shop
from tests.redis_streams.server import PROGRAM, Server, connect
from tests.waiting import LIMIT_S

pytestmark = pytest.mark.processes

#: A restart need not wait long for the lease, and even a short run stores checkpoints.
HURRY = """
import flocktime.stream.redis
from tests.redis_streams.collecting import set_constants

set_constants(setattr, LEASE_S=1.1, SAVE_EVERY_S=0.3)
"""
CONNECTION = """
import redis
from flocktime.stream.redis import results

def follow(query, **options):
    client = redis.Redis.from_url({url!r}, socket_timeout=5)
    return results(query, client, "events", name="other", retention=None, **options)

panes_of = iter
"""


class RedisShop(Shop):
    def __init__(self, server, folder, rng):
        super().__init__(folder, rng)
        self._server = server
        self._writers = {
            name: Writer(connect(server.url), "events", clock=clock) for name, clock in self.clocks.items()
        }

    def push(self, service, event):
        return self._writers[service].push(event)

    def send_stamped(self, event):
        self._server.client.xadd("events", {"json": json.dumps(event)})

    def flush(self):
        for writer in self._writers.values():
            writer.flush(LIMIT_S)

    def log(self):
        entries = [fields for _, fields in self._server.client.xrange("events")]
        return [{**json.loads(fields[b"json"]), "flocktime": fields[b"flocktime"].decode()} for fields in entries]

    @contextmanager
    def outage(self):
        self._server.kill()
        yield
        self._server.start()

    def price_loop(self, *changes):
        address = ("redis.Redis(", f'redis.Redis("127.0.0.1", {self._server.port}, ')
        return HURRY + source(GUIDE, 'name="orders"', address, *changes)

    def connection(self):
        return HURRY + CONNECTION.format(url=self._server.url)


@pytest.fixture
def shop(tmp_path, rng):
    if PROGRAM is None:
        pytest.skip("redis-server is not installed")
    # With these options, Redis writes each entry to its file before it replies, so a kill loses nothing.
    durable = Server("--appendonly", "yes", "--appendfsync", "no")
    with durable as server, closing(RedisShop(server, tmp_path, rng)) as shop:
        yield shop


def test_joins_survive_kills_and_an_outage(shop, campaign):
    """All lookups and matches equal DuckDB's, despite skewed clocks, late events, killed collectors and a killed server."""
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


def test_a_window_sorts_the_events_of_two_writers(shop):
    """The query emits the stream's events in timestamp order, so each effect follows its cause."""
    log, found = scenarios.sort_two_producers(shop)
    assert scenarios.effects_before_causes(log)
    assert not scenarios.effects_before_causes(found)
    assert found == sorted(log, key=lambda event: event["flocktime"])
