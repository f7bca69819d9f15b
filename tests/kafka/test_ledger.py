"""The ledger of ``tests/ledger`` on Kafka and PostgreSQL."""

import pytest

from tests.ledger.deployment import Deployment, survive_accidents
from tests.ledger.servers import Topic
from tests.tables.storage import in_postgresql

pytestmark = pytest.mark.processes


def test_two_collectors_count_or_keep_each_event_once(broker, postgres, tmp_path, rng, campaign):
    """Kills, stops, freezes and restores change the fate of no event."""
    with in_postgresql(postgres) as database, Deployment(Topic(broker), database, tmp_path, rng) as deployment:
        survive_accidents(deployment, rounds=5 if campaign else 1)
