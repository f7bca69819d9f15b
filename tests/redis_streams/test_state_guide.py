"""The collector and the statement of the guide to states."""

import pytest

from flocktime import Clock
from flocktime.testing import ManualSource
from tests.docs import pages
from tests.redis_streams.collecting import PAST, fill
from tests.redis_streams.following import only_postgresql, source_fixture  # noqa: F401

pytestmark = pytest.mark.processes

GUIDE = "guide/state.md"


@only_postgresql
def test_the_latest_total_includes_a_refund_that_arrived_first(client, database, source, monkeypatch):
    """The refund service's clock is 0.4 s behind."""
    monkeypatch.setenv("DATABASE_URL", database.url)
    till_time = ManualSource(1000 * PAST)
    till, refunds = Clock(source=till_time), Clock(source=ManualSource(1000 * PAST - 400_000))
    sold = till.now()
    fill(client, 1, start=PAST, flocktime=str(refunds.update(sold)), customer="c7", cents=-200)
    fill(client, 1, start=PAST, flocktime=str(sold), customer="c7", cents=500)
    till_time.advance(5_000_000)
    for customer in ("c7", "c8"):
        fill(client, 1, start=PAST + 5000, flocktime=str(till.now()), customer=customer, cents=1)
    names = pages.recipe(GUIDE, "def add(")
    pages.recipe(
        GUIDE, "Table(", ('results(totals, client, "events",', "until_the_end(totals,"), until_the_end=source, **names
    )
    assert database.sql(pages.source(GUIDE, "DISTINCT ON")) == [("c7", 301), ("c8", 1)]
    assert database.sql("SELECT value FROM totals ORDER BY window_start LIMIT 1") == [({"outputs": [500, 300]},)]
