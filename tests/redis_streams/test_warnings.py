"""A collector warns if its query does not seem to fit the entries."""

import pytest

import flocktime.stream as fs
from flocktime.stream._warnings import MANY_OMITTED
from tests.redis_streams.collecting import PAST, fill, wait_for_checkpoint

ORDERS = fs.Stream().filter(lambda event: "order" in event).window(fs.Tumbling(1)).agg(orders=fs.collect("order"))


@pytest.mark.parametrize(("last", "warnings"), [({}, 1), ({"order": 1}, 0)])
def test_an_idle_stream_reports_a_filter_without_a_match(client, collect, caplog, last, warnings):
    """A match after several batches prevents the warning. Entries without a field ``flocktime`` cause no other warning."""
    fill(client, 2500, start=PAST)
    last_id = fill(client, 1, start=PAST, **last)
    collect(ORDERS)
    wait_for_checkpoint(client, last_id)
    assert ["the filter has omitted all 2501" in each for each in caplog.messages] == [True] * warnings


def test_a_busy_stream_reports_its_filter_only_after_many_entries(client, collect, caplog):
    """The ids are in the future, so the stream is never idle."""
    collect(ORDERS)
    for count, warnings in (5, 0), (MANY_OMITTED, 1):
        wait_for_checkpoint(client, fill(client, count, start=PAST + 86_400_000))
        assert caplog.text.count("the filter has omitted") == warnings
