"""``follow`` cannot write to a view."""

import sqlite3

import pytest

from tests.tables.claiming import claimed
from tests.tables.storage import pane


def test_the_error_names_the_view(database):
    """The collector stores neither rows nor progress. In SQLite, the driver reports the cause at the first row."""
    claimed(database, "results")
    database.sql("CREATE VIEW report AS SELECT * FROM results")

    def store_in_view():
        claim = claimed(database, "report")
        claim.add(pane("a"))
        claim.progress.counts["records"] = 1
        claim.commit()

    expected = sqlite3.OperationalError if database.kind == "sqlite" else ValueError
    with pytest.raises(expected, match=r"report .*is a view"):
        store_in_view()
    assert not database.rows()
    assert not database.sql("SELECT 1 FROM flocktime_progress WHERE records > 0")
