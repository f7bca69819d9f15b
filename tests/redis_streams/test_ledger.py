"""The ledger of ``tests/ledger`` on Redis and PostgreSQL."""

import pytest

from tests.ledger.deployment import Deployment, survive_accidents
from tests.ledger.servers import Stream
from tests.redis_streams.following import only_postgresql

pytestmark = pytest.mark.processes


@only_postgresql
def test_two_collectors_count_or_keep_each_event_once(server, database, tmp_path, rng, campaign):
    """Kills, stops, freezes and restores change the fate of no event."""
    with Deployment(Stream(server), database, tmp_path, rng) as deployment:
        survive_accidents(deployment, rounds=5 if campaign else 1)
