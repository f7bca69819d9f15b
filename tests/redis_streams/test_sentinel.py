"""Planned failovers with a real Sentinel: one for each kind of collector, or 20 with ``--campaign``."""

import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from random import Random

import pytest

from tests.redis_streams.sentinel_shop import FOLLOW, WRITE, Shop
from tests.redis_streams.server import PROGRAM
from tests.waiting import until

pytestmark = [pytest.mark.processes, pytest.mark.skipif(PROGRAM is None, reason="redis-server is not installed")]


def logged_loss(shop):
    counts = re.findall(r"lost ([\d,]+) acknowledged events? \w+ 'plain'", shop.log.read_text())
    return sum(int(count.replace(",", "")) for count in counts)


def check_failovers(folder, rng, failovers, collector):
    with ExitStack() as stack:
        shop = Shop(stack, folder, rng, collector)
        for _ in range(failovers):
            shop.fail_over()
        client, expected = shop.primary.client, shop.expected_rows()
        try:
            until(lambda: shop.rows() == expected and client.xlen("plain") + logged_loss(shop) == shop.pushed)
        finally:
            rows = shop.rows()
            print(f"{shop.log}: {len(expected)} rows, {shop.pushed} events, {logged_loss(shop)} logged as lost")
            print("wrong:", [row for row in rows if row not in expected])
            print("missing:", [row for row in expected if row not in rows])
        assert client.xlen("plain") < client.xlen("events") == shop.pushed


@pytest.mark.parametrize("collector", [FOLLOW, WRITE], ids=["follow", "write"])
def test_planned_failovers_leave_the_right_rows(tmp_path_factory, rng, campaign, collector):
    """The guide's table is exact. A writer with ``resend=False`` logs exactly how many events are lost."""
    shops, failovers = (5, 4) if campaign else (1, 1)
    with ThreadPoolExecutor(shops) as pool:
        folders = [tmp_path_factory.mktemp("shop") for _ in range(shops)]
        checks = [pool.submit(check_failovers, each, Random(rng.random()), failovers, collector) for each in folders]
        for check in checks:
            check.result()
