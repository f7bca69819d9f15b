"""Queries and ``in_order`` refuse a collector's results, of which a restart would lose some."""

import asyncio

import pytest
import redis.asyncio

import flocktime.stream as fs
from flocktime.order import in_order, in_order_async
from flocktime.stream import kafka
from flocktime.stream.redis import results_async
from tests.redis_streams.collecting import fill
from tests.redis_streams.following import FUTURE, MINUTES, source_fixture  # noqa: F401

pytestmark = pytest.mark.processes

PEAKS = fs.Stream(time=lambda pane: pane.start).window(fs.Tumbling(3600)).agg(n=fs.max(lambda pane: pane.value["n"]))
REFUSAL = r"cannot read <results of .*Table\.follow.*docs/guide/stream-recipes\.md"


async def merge_async(source):
    in_order_async(source)


READERS = {
    "run": PEAKS.run,
    "run without time": MINUTES.run,
    "run_async": PEAKS.run_async,
    "feed": lambda source: PEAKS.start().feed(source),
    "panes": lambda source: PEAKS.start().panes(source, finish=False),
    "stamped panes": lambda source: MINUTES.start(stamped=True).panes(source),
    "panes_async": lambda source: PEAKS.start().panes_async(source),
    "in_order": lambda source: in_order([], source),
    "in_order_async": lambda source: asyncio.run(merge_async(source)),
}


@pytest.mark.parametrize("read", READERS.values(), ids=READERS)
def test_results_are_refused_before_a_pane_is_fetched(server, client, source, read):
    """The call itself raises, and the refused source still yields all its panes."""
    fill(client, 3, start=FUTURE, step=60_000, key="a")
    of_redis = source()
    of_asyncio = results_async(MINUTES, redis.asyncio.from_url(server.url), "events", name="other", retention=None)
    counts = fs.Stream(max_delay=1).window(fs.Tumbling(60)).agg(n=fs.count())
    of_kafka = kafka.results(counts, {"group.id": "unused"}, "events")  # It would connect only at its first step.
    for refused in of_redis, of_asyncio, of_kafka:
        with pytest.raises(TypeError, match=REFUSAL):
            read(refused)
    assert [pane.value for pane in of_redis] == [{"n": 1}, {"n": 1}]


def test_a_query_can_read_the_panes_of_a_query_in_the_same_process():
    """Fetching such a pane acknowledges nothing, and a new process calculates both stages again."""
    minutes = fs.Stream(time="at").window(fs.Tumbling(60)).agg(n=fs.count())
    records = [{"at": f"2026-01-01T12:0{minute}:00Z"} for minute in (0, 1, 1)]
    assert [pane.value for pane in PEAKS.run(minutes.run(records))] == [{"n": 2}]
