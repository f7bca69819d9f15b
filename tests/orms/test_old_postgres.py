"""The queries of PostgreSQL's catalogue. Set ``OLD_POSTGRES`` to the ``bin`` folder of version 11 to run them there too."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from flocktime.integrations.replication import ReplicationError
from tests import databases
from tests.orms.sites import SqlAlchemySite

pytestmark = pytest.mark.usefixtures("postgres")


@pytest.fixture(scope="module", params=["installed_server", "old_server"])
def postgres(request):
    with pytest.MonkeyPatch.context() as patch:
        if request.param == "old_server":
            folder = os.environ.get("OLD_POSTGRES")
            if not folder:
                pytest.skip("OLD_POSTGRES does not name the bin folder of PostgreSQL 11")
            patch.setattr(databases, "postgres_tool", Path(folder).joinpath)
        with databases.postgres_primary() as host:
            yield host


@pytest.fixture
def pair(new_database):
    """Django does not support these servers."""
    sites = [SqlAlchemySite(new_database(name)) for name in ("sqlite", "postgresql")]
    for site in sites:
        site.create("Shelf", "Brace")
    yield sites
    for site in sites:
        site.close()


def test_an_unmapped_column(pair):
    """Before version 12, the catalogue does not know generated columns."""
    eu, us = pair
    us.sql("ALTER TABLE shelves ADD COLUMN search integer DEFAULT 3")
    eu.save("Shelf", id=1, place=2)
    us.pull(eu, "Shelf")
    assert us.sql("SELECT place, search FROM shelves") == [(2, 3)]


def test_a_duplicate_link(pair):
    """The duplicate is removed, unless a foreign key refers to a part of the table."""
    eu, us = pair
    for key, site in enumerate(pair, start=1):
        site.save("Shelf", id=1, place=1)
        site.save("Brace", id=key, upper_id=1, lower_id=1)
    us.sql("CREATE TABLE part (PRIMARY KEY (id)) INHERITS (braces)")
    us.sql("CREATE TABLE labels (id integer REFERENCES part)")
    with pytest.raises(ReplicationError, match="collides with"):
        us.pull_tables(["Brace"], eu.fetch, "eu")
    us.sql("DROP TABLE labels")
    us.pull_tables(["Brace"], eu.fetch, "eu")
    assert us.sql("SELECT count(*) FROM braces") == [(1,)]
