"""A scan on Redis and PostgreSQL gives the outputs of a plain loop over the sorted events, whatever its collectors suffer."""

import json

import pytest

from tests.ledger.deployment import Deployment, survive_accidents
from tests.ledger.judging import kept_in
from tests.ledger.scanning import CausalEvents, plain_loop
from tests.ledger.servers import Stream
from tests.redis_streams.following import only_postgresql

pytestmark = pytest.mark.processes


class ScanDeployment(Deployment):
    def __init__(self, server, database, folder, random):
        super().__init__(Stream(server), database, folder, random)
        self.source.arguments["is_scan"] = True
        self._client = server.client
        self._events = CausalEvents(random, self.source.start_ms)
        self.trimmed = 0

    def trim(self):
        """Delete the entries before both checkpoints. ``retention`` cannot do that, because the ids are in the future."""
        in_redis = self._until(lambda: self._client.hget("flocktime:checkpoint:{events}:ledger", "cursor")).decode()
        [(position,)] = self.database.sql("SELECT position FROM flocktime_checkpoints")
        cursors = in_redis, json.loads(position)["source"]["cursor"]
        oldest_ms = min(int(cursor.partition("-")[0]) for cursor in cursors)
        self.trimmed += self._client.xtrim("events", minid=oldest_ms, approximate=False)

    def check_ledger(self):
        events = self._events.all.copy()
        [closing] = self._events.closing()
        self.source.send([closing])
        statement = "SELECT details FROM flocktime_progress"
        self._until(lambda: json.loads(self.database.sql(statement)[0][0])["clock_ms"] >= closing.arrival_ms)
        outputs = {}
        for user, value in self.database.rows():
            outputs.setdefault(user, []).extend(value["outputs"])
        expected, expired = plain_loop(events)
        failed = [(event.id, "bad") for event in events if event.fate == "bad"]
        assert outputs == expected
        assert sorted(kept_in(self.database)) == sorted(failed)
        assert min(len(failed), expired, self.trimmed) > 0
        print(f"{len(events)} events, {len(failed)} failed steps, {expired} expiries, {self.trimmed} trimmed entries")


@only_postgresql
def test_two_collectors_give_the_outputs_of_a_plain_loop(server, database, tmp_path, rng, campaign):
    """Each round has a kill, a stop, a freeze and a restored database, and the stream is trimmed before each of them."""
    with ScanDeployment(server, database, tmp_path, rng) as deployment:
        survive_accidents(deployment, rounds=10 if campaign else 1)
