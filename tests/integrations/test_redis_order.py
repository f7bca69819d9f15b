"""The documented consumer of two Redis streams, with a real server."""

from __future__ import annotations

import pytest
from redis import Redis

from tests.docs.pages import source
from tests.order.billing import Billing

pytestmark = pytest.mark.processes


def test_a_backlog_with_overlapping_instances(redis, rng, campaign, tmp_path):
    """The payments begin with the last order, and instances overlap and are killed. Each effect is stored once, in order."""
    pairs, deployments = (5_000, 20) if campaign else (1_000, 2)
    url = redis.replace("redis+socket", "unix")
    changes = [("redis://localhost:6379", url), ("CausalBuffer(", "CausalBuffer(max_items=400, ")]
    billing = Billing(tmp_path, source("../examples/order/README.md", "redis.xread", *changes))
    with Redis.from_url(url, decode_responses=True) as server:
        ids = [server.xadd("orders", {"key": number % 50, "text": f"orders {number}"}) for number in range(pairs)]
        for number in reversed(range(pairs)):
            milliseconds, sequence = map(int, ids[number].split("-"))
            after = f"orders#{number % 50}={milliseconds * 2**20 + sequence}"
            server.xadd("payments", {"key": number % 50, "text": f"payments {number}", "after": after})
    billing.run_with_deployments(pairs, deployments, rng)
    billing.assert_once_and_in_order(pairs)
