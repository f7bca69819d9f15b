"""The documented consumer of two Redis streams, with a real server."""

# pytest: slow

from __future__ import annotations

import pytest
from redis import Redis

from tests.docs.pages import source
from tests.order.billing import ROOM, Billing, key_of

pytestmark = pytest.mark.processes


@pytest.fixture
def url(redis):
    return redis.replace("redis+socket", "unix")


@pytest.fixture
def server(url):
    with Redis.from_url(url, decode_responses=True) as server:
        yield server


@pytest.fixture
def billing(url, tmp_path):
    return Billing(tmp_path, source("../examples/order/README.md", "redis.xread", ("redis://localhost:6379", url)))


def send_orders(server, numbers):
    """Order ``n`` has the id ``1-n``."""
    with server.pipeline(transaction=False) as batch:
        for number in numbers:
            batch.xadd("orders", {"key": key_of(number), "text": f"orders {number}"}, id=f"1-{number}")
        batch.execute()


def send_payments(server, numbers):
    """Payment ``n`` depends on order ``n``. Returns the ids."""
    with server.pipeline(transaction=False) as batch:
        for number in numbers:
            after = f"orders#{key_of(number)}={2**20 + number}"
            batch.xadd("payments", {"key": key_of(number), "text": f"payments {number}", "after": after})
        return batch.execute()


def test_a_backlog_with_overlapping_instances(server, billing, rng, campaign):
    """The payments begin with the last order, and instances overlap and are killed. Each effect is stored once, in order."""
    pairs, deployments = (50_000, 20) if campaign else (2 * ROOM + 500, 2)
    send_orders(server, range(pairs))
    send_payments(server, reversed(range(pairs)))
    billing.run_with_deployments(pairs, deployments, rng)
    billing.assert_once_and_in_order(pairs)


def test_a_stream_continues_if_its_rejected_entry_is_deleted(server, billing):
    """The entry for which the buffer had no room is still handled, and so are all later entries."""
    pairs = ROOM + 200
    ids = send_payments(server, range(pairs))
    with billing.instance() as consumer:
        billing.wait_for_counter(consumer, "refused")
        assert billing.ask(consumer, "buffer.stats().held") == ROOM
        assert server.xdel("payments", ids[ROOM]) == 1
        send_orders(server, range(pairs))
        billing.wait_for_effects(consumer, 2 * pairs)
    billing.assert_once_and_in_order(pairs)


def test_a_payment_without_its_order_is_parked(server, billing):
    """The payment is still held after 29 s, and is parked after 31 s."""
    send_payments(server, [0])
    with billing.instance() as consumer:
        billing.wait_for_counter(consumer, "held")
        billing.ask(consumer, "test_clock.advance(29)")
        server.xadd("payments", {"key": "gift", "text": "needs no order"})
        billing.wait_for_effects(consumer, 1)
        billing.ask(consumer, "test_clock.advance(2)")
        billing.wait(consumer, lambda: billing.count("parked"))
    assert billing.texts() == ["needs no order"]
    assert billing.texts("parked") == ["payments 0"]


def test_a_held_payment_does_not_multiply_the_writes(server, billing):
    """Each message changes two rows. A restart from the periodically saved positions handles only the held payment."""
    pairs = 1_000
    send_orders(server, range(pairs))
    send_payments(server, [pairs, *range(pairs)])
    with billing.instance() as consumer:
        billing.wait_for_effects(consumer, 2 * pairs)
        assert billing.ask(consumer, "database.total_changes") / billing.count() < 2.5
        billing.ask(consumer, "test_clock.advance(10)")
        billing.wait(consumer, lambda: billing.saved().get("orders") == 2**20 + pairs - 1)
    assert not any(name.startswith("orders#") for name in billing.saved())
    send_orders(server, [pairs, pairs + 1])
    send_payments(server, [pairs + 1])
    with billing.instance() as consumer:
        billing.wait_for_effects(consumer, 2 * (pairs + 2))
    billing.assert_once_and_in_order(pairs + 2)
