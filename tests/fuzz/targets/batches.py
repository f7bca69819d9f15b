"""Row batches, applied to SQLite in memory with SQLAlchemy and with Django.

``apply`` either raises ``ReplicationError`` and changes nothing, or stores rows that ``changes`` can send on as valid JSON.
"""

import json
import logging
from functools import cache

import django.db
import sqlalchemy as sa

from flocktime import Clock
from flocktime.integrations.replication import ReplicationError
from flocktime.testing import ManualSource
from tests.orms.sites import SITES
from tests.repository import ROOT

PARSERS = ["integrations/replication/_batch.py", "integrations/replication/_receiving.py"]
MAX_LENGTH = 12_000
IS_JSON = True

NOW_US = 1_795_399_074_123_456


@cache
def site_of(orm):
    site = SITES[orm](sa.make_url("sqlite:///:memory:"))
    site.create_tables()
    return site


def execute(site, sql):
    """A database in memory belongs to one connection, so ``site.sql`` would not see it."""
    with site.transaction():
        if hasattr(site, "session"):
            return site.session.connection().connection.driver_connection.execute(sql).fetchall()
        return django.db.connections[site.alias].connection.execute(sql).fetchall()


def is_stored_or_changes_nothing(site, batch, source):
    """Return whether the batch was stored. The transaction is committed even after an error."""
    with site.transaction():
        try:
            site.apply(batch, source, "Sample")
        except ReplicationError:
            assert not execute(site, "SELECT 1 FROM samples UNION SELECT 1 FROM samples_sync")
            return False
    return True


def can_be_sent_on(site, batch):
    sent = site.changes(model="Sample")
    json.dumps(sent, allow_nan=False)
    assert bool(sent["rows"]) == bool(batch["rows"])


def check(data):
    """The first byte selects the ORM, and whether the batch's cursor is stored."""
    logging.disable()  # Many versions are beyond the drift limit, which logs a warning.
    try:
        batch = json.loads(data[1:])
    except (ValueError, RecursionError):  # The application parses the JSON.
        return
    site = site_of("django" if data[0] & 1 else "sqlalchemy")
    site.clock = Clock(source=ManualSource(NOW_US), node=1)
    for table in "samples", "samples_sync":
        execute(site, f"DELETE FROM {table}")
    if is_stored_or_changes_nothing(site, batch, "other" if data[0] & 2 else None):
        can_be_sent_on(site, batch)


def seeds():
    batch = json.loads((ROOT / "tests" / "orms" / "batch.json").read_bytes())
    [row] = batch["rows"]
    two_rows = batch | {"rows": [row, row | {"id": "4" + row["id"][1:]}]}
    for first_byte in range(4):
        for each in batch, two_rows:
            yield bytes([first_byte]) + json.dumps(each).encode()
