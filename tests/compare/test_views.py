"""The SQL that ``compare`` prints, for a first and a second change."""

import re

import pytest

from tests.compare.topic import at, counts


@pytest.mark.parametrize("unit", [None, "s", "ms"])
@pytest.mark.parametrize("selected", ["*", "key, window_end"])
def test_a_second_change_keeps_the_first_table(topic, unit, selected):
    """The view keeps its name and its columns. It has the bot until 12:05, and again after 12:08."""
    topic.change_query(counts(unit=unit), counts(without="bot", unit=unit))
    topic.database.sql(f'CREATE VIEW "Daily use" AS SELECT {selected} FROM old')
    topic.switch(300)
    topic.follow("third", counts(unit=unit))
    tables = "new", "third"
    assert topic.compare(tables=tables)["earliest_cut"] == at(300)
    assert f"switches to new only at {at(300)}" in topic.compare(240, tables)["problem"]
    topic.switch(480, tables)
    assert topic.rows_by_user('"Daily use"') == {"ann": 9, "bot": 6}
    assert len(topic.database.sql('SELECT * FROM "Daily use"')[0]) == (10 if selected == "*" else 2)


def test_a_cut_can_be_moved(topic):
    """The second statement replaces the cut, and adds no branch."""
    topic.change_query()
    topic.switch(480)
    topic.switch(240)
    assert topic.rows_by_user("new_view") == {"ann": 9, "bot": 4}


def test_a_view_does_not_lose_a_table_that_was_left_out(topic):
    """A switch from the first to the third table would drop the second table's rows."""
    topic.change_query()
    topic.switch(300)
    topic.follow("third")
    for cut in None, 480:
        assert "has already switched from old to new" in topic.compare(cut, ("old", "third"))["problem"]


@pytest.mark.parametrize(
    "query",
    [
        "SELECT * FROM old WHERE kind = 'on-time'",
        "SELECT key, count(*) AS rows FROM old GROUP BY key",
        "SELECT DISTINCT key FROM old",
        "SELECT key, 1 FROM old",
        "SELECT o.key FROM (SELECT 1) AS one, old AS o",
        "SELECT o.key FROM flocktime_progress AS p JOIN flocktime_checkpoints AS c ON p.partition = 0, old AS o",
        "SELECT (SELECT count(*) FROM old) AS total",
        "WITH recent AS (SELECT * FROM old) SELECT key FROM recent",
        "SELECT old.key FROM flocktime_progress AS p, old WHERE p.partition = old.partition",
        "SELECT * FROM old WHERE window_end > '2026-03-01 12:01:00.000000+00:00'",
    ],
)
def test_other_views_are_named_but_not_rewritten(topic, query):
    """A rewrite could change what such a view means."""
    topic.change_query()
    topic.database.sql(f"CREATE VIEW report AS {query}")
    found = topic.compare(300)
    assert re.match(r'CREATE VIEW ("public"\.)?"new_view"', found["sql"])
    assert any("'report' reads old" in each for each in found["warnings"])


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_condition_that_is_no_time_is_not_dropped(topic):
    """SQLite compares text, so a month works as a bound there. A rewrite without that bound would show further rows."""
    topic.change_query()
    topic.database.sql("CREATE VIEW report AS SELECT * FROM old WHERE window_end > '2026-03'")
    assert "report" not in topic.compare(300)["sql"]


@pytest.mark.processes
@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_a_view_keeps_its_options(topic):
    """``CREATE OR REPLACE VIEW`` would remove them."""
    topic.change_query()
    topic.database.sql("CREATE VIEW report WITH (security_barrier) AS SELECT * FROM old")
    assert "report" not in topic.compare(300)["sql"]


def test_columns_are_matched_by_name(topic):
    """A migration has created the new table with its columns in another order."""
    topic.change_query()
    topic.database.sql("ALTER TABLE new RENAME TO first")
    columns = "kind, window_start, window_end, value, key, partition, epoch, revision, key_id, run"
    topic.database.sql(f"CREATE TABLE new AS SELECT {columns} FROM first")
    topic.switch(300)
    assert topic.rows_by_user("new_view") == {"ann": 9, "bot": 5}


def test_a_table_can_be_named_like_a_keyword(topic):
    """Names are quoted in the printed SQL, and are found again in the view."""
    topic.send(range(0, 610, 10))
    topic.follow("order")
    topic.follow("group", counts(without="bot"))
    topic.switch(300, ("order", "group"))
    topic.switch(360, ("order", "group"))
    assert topic.rows_by_user("group_view") == {"ann": 9, "bot": 6}


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize("written", ["main.old", "[old]", "`old`", "/* the first query */ old"])
def test_sqlite_finds_each_spelling_of_a_table(topic, written):
    """SQLite stores a view's definition as it was typed."""
    topic.change_query()
    topic.database.sql(f"CREATE VIEW report AS SELECT * FROM {written}")
    topic.switch(300)
    assert topic.rows_by_user("report") == {"ann": 9, "bot": 5}


@pytest.mark.parametrize(
    ("database", "view", "cut", "union"),
    [
        # SQLite compares this time as text, and ignores its offset.
        ("sqlite", "report", "2026-03-01 12:05:00+02:00", "UNION ALL"),
        ("sqlite", "report", "2026-03-01 12:05:00.000000+00:00", "UNION"),
        pytest.param("postgresql", "dashboards.report", "2026-03-01 12:05:00Z", "UNION", marks=pytest.mark.processes),
    ],
    indirect=["database"],
)
def test_no_view_is_printed_that_lacks_an_earlier_table(topic, view, cut, union):
    """The existing view cannot be rewritten, because of its time or its removal of duplicates."""
    topic.change_query()
    topic.follow("third")
    query = f"SELECT * FROM old WHERE window_end <= '{cut}' {union} SELECT * FROM new WHERE window_end > '{cut}'"
    if "." in view:
        topic.database.sql("CREATE SCHEMA IF NOT EXISTS dashboards")
    topic.database.sql(f"CREATE VIEW {view} AS {query}")
    found = topic.compare(480, ("new", "third"))
    assert found["sql"].startswith("-- ")
    assert any(f"{view!r} reads new" in each for each in found["warnings"])


def test_a_view_on_both_tables_without_a_cut_is_named(topic):
    """The order of its tables does not show that it has switched."""
    topic.change_query()
    topic.database.sql("CREATE VIEW report AS SELECT * FROM old UNION ALL SELECT * FROM new")
    assert any("'report' reads old and new" in each for each in topic.compare(300)["warnings"])


def test_a_view_on_a_view_follows_the_switch(topic):
    """It needs no change, so it causes no warning."""
    topic.change_query()
    topic.database.sql("CREATE VIEW calls AS SELECT * FROM old")
    topic.database.sql("CREATE VIEW report AS SELECT key FROM calls WHERE kind <> 'early'")
    assert "report" not in str(topic.compare(300))
    topic.switch(300)
    assert topic.rows_by_user("report") == {"ann": 9, "bot": 5}


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize("selected", ["*", "KEY, Window_End, Old.VALUE"])
def test_sqlite_ignores_the_case_of_columns(topic, selected):
    """Both the view and the table can have capitals. The view's columns keep their names."""
    topic.change_query()
    topic.database.sql("ALTER TABLE old RENAME COLUMN window_end TO WINDOW_END")
    topic.database.sql(f"CREATE VIEW report AS SELECT {selected} FROM OLD")
    names = "SELECT name FROM pragma_table_info('report')"
    before = topic.database.sql(names)
    topic.switch(300)
    assert topic.rows_by_user("report") == {"ann": 9, "bot": 5}
    assert topic.database.sql(names) == before


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_name_in_a_comment_does_not_prevent_the_switch(topic):
    """The view contains the old table's name, but only reads another table."""
    topic.change_query()
    topic.database.sql("CREATE VIEW preview AS SELECT * /* not from old */ FROM new")
    found = topic.compare(300)
    assert found["problem"] is None
    assert "preview" not in str(found)


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_a_view_keeps_its_triggers(topic):
    """``DROP VIEW`` would remove them."""
    topic.change_query()
    topic.database.sql("CREATE VIEW report AS SELECT * FROM old")
    topic.database.sql("CREATE TRIGGER keep INSTEAD OF DELETE ON REPORT BEGIN SELECT 1; END")
    found = topic.compare(300)
    assert "report" not in found["sql"]
    assert any("'report' reads old, and has triggers" in each for each in found["warnings"])
