"""Keys of several columns on a real Redis server."""

import math

import pytest

import flocktime.stream as fs
from tests.redis_streams.collecting import fill
from tests.redis_streams.following import FUTURE, follow_fixture, source_fixture  # noqa: F401

pytestmark = pytest.mark.processes


def counting(*by):
    return fs.Stream().window(fs.Tumbling(60), by=by).agg(n=fs.count())


def test_open_windows_keep_their_keys_in_a_restart(client, database, follow):
    """The collector stops after each part of the first minute. NaN and null are the same key."""
    for second, missing in (0, None), (30, math.nan), (60, None):
        fill(client, 2, start=FUTURE + 1000 * second, service="shop", route="/a")
        fill(client, 1, start=FUTURE + 1000 * second, service="shop", route=missing)
        follow(query=counting("service", "route"))
    assert dict(database.rows()) == {'["shop", "/a"]': {"n": 4}, '["shop", null]': {"n": 2}}
    with pytest.raises(fs.InvalidState, match=r"by was \['service', 'route'\]"):
        follow(query=counting("route", "service"))
