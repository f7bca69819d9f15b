"""The report of ``flocktime compare``, its arguments and its errors."""

import time
from pathlib import Path

import pytest

import flocktime.stream as fs
from tests.addresses import refusing_server
from tests.compare.topic import MINUTES, at, counts
from tests.kafka_fake.cluster import START_MS

only_sqlite = pytest.mark.parametrize("database", ["sqlite"], indirect=True)


@pytest.mark.parametrize("unit", [None, "s", "ms"])
def test_rows_are_counted_by_the_end_of_their_window(topic, unit):
    """The new query drops the bot, adds cy, and counts ann's messages differently from 12:05 on."""
    topic.send(range(0, 430, 10), ["ann", "bot", "cy"])
    topic.follow("old", counts(without="cy", unit=unit))
    stream = fs.Stream(unit=unit, max_delay=1).filter(lambda event: event["user"] != "bot")
    later = stream.filter(lambda event: event["at"] % 3_600_000 != 300_000)
    topic.follow("new", later.window(MINUTES, by="user").agg(n=fs.count()))
    found = topic.compare()
    assert found["periods"][4:6] == [
        {"start": at(240), "end": at(300), "equal": 1, "changed": 0, "only_old": 1, "only_new": 1},
        {"start": at(300), "end": at(360), "equal": 0, "changed": 1, "only_old": 1, "only_new": 1},
    ]
    example = {"key": "ann", "window_start": at(300), "window_end": at(360), "old": {"n": 6}, "new": {"n": 5}}
    assert found["examples"] == [example]
    # The last period is avoided, because one collector may be ahead there.
    window = {"window_start": at(240), "window_end": at(300)}
    assert found["only_old_examples"] == [window | {"key": "bot", "old": {"n": 6}, "new": None}]
    assert found["only_new_examples"] == [window | {"key": "cy", "old": None, "new": {"n": 6}}]


def test_the_order_of_aggregates_is_no_change(topic):
    """SQLite compares values as JSON, as PostgreSQL does."""
    windows = fs.Stream(max_delay=1).window(MINUTES)
    topic.change_query(windows.agg(n=fs.count(), who=fs.first("user")), windows.agg(who=fs.first("user"), n=fs.count()))
    assert {(each["equal"], each["changed"]) for each in topic.compare()["periods"]} == {(1, 0)}


@only_sqlite
def test_the_text_ends_with_the_view(topic):
    """The counts and the safe cuts come first, and the cut is printed in UTC."""
    topic.change_query()
    code, text = topic.run(topic.database.url, "old", "new", "--at", "2026-03-01 13:05+01:00")
    assert code == 0
    assert "2026-03-01T12:05:00Z          1          0          1          0\n" in text
    assert f'only old:\n  bot, from {at(420)} to {at(480)}\n    old: {{"n"' in text
    assert "Earliest safe cut: 2026-03-01T12:03:00Z\nLatest safe cut:   2026-03-01T12:09:00Z\n" in text
    assert text.endswith(
        'CREATE VIEW "new_view" AS\n'
        "SELECT * FROM \"old\" WHERE window_end <= '2026-03-01 12:05:00.000000+00:00'\n"
        "UNION ALL\n"
        "SELECT * FROM \"new\" WHERE window_end > '2026-03-01 12:05:00.000000+00:00';\n"
    )


@only_sqlite
@pytest.mark.parametrize("typed", ["2026-03-01T12:05Z", "2026-03-01 12:05", "1772366700", "1772366700000"])
def test_times_are_read_as_in_other_commands(topic, typed):
    """ISO 8601, a time without an offset, and Unix times give the same cut."""
    topic.change_query()
    code, text = topic.run(topic.database.url, "old", "new", "--at", typed)
    assert (code, "'2026-03-01 12:05:00.000000+00:00'" in text) == (0, True)


@only_sqlite
def test_keys_cannot_control_the_terminal(topic):
    """A key comes from the events, so its control characters are escaped."""
    topic.send(range(0, 200, 10), ["\x1b[2J"])
    topic.follow("old")
    topic.follow("new", fs.Stream(max_delay=1).window(MINUTES, by="user").agg(other=fs.count()))
    _, text = topic.run(topic.database.url, "old", "new")
    assert "\\x1b[2J, from" in text
    assert "\x1b" not in text


def test_a_misspelt_column_in_some_records_causes_a_warning(topic):
    """The rows alone would look like the result of an intended filter."""
    stream = fs.Stream(max_delay=1).filter(lambda event: event["user"] == "ann" or event["usr"])
    topic.change_query(new=stream.window(MINUTES, by="user").agg(n=fs.count()))
    assert any("as bad" in each for each in topic.compare()["warnings"])


def test_a_stopped_collector_causes_a_warning(topic):
    """Its progress cannot reveal a later loss of events."""
    topic.change_query()
    topic.database.sql("UPDATE flocktime_progress SET updated_at = '2026-03-01 12:10:00' WHERE table_name = 'old'")
    assert any(f"old has stored nothing since {at(600)}" in each for each in topic.compare()["warnings"])


@only_sqlite
def test_a_file_is_only_read(topic, tmp_path):
    """``Table`` would switch this copy to write-ahead logging."""
    topic.change_query()
    copy = tmp_path / "a copy #1?.db"
    topic.database.sql(f"VACUUM INTO '{copy}'")
    before = copy.read_bytes()
    assert topic.run(str(copy), "old", "new", "--at", at(300))[0] == 0
    assert copy.read_bytes() == before


@pytest.mark.processes
@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_select_is_the_only_privilege(topic):
    """The reader's time zone does not change the result, and the checkpoints stay private."""
    topic.change_query()
    topic.switch(300)
    topic.database.sql(
        "DROP ROLE IF EXISTS analyst; CREATE ROLE analyst LOGIN; ALTER ROLE analyst SET TimeZone = 'Asia/Kolkata'"
    )
    url = topic.database.url.replace("postgres@", "analyst@")
    topic.database.sql("GRANT SELECT ON old, new TO analyst")
    code, text = topic.run(url, "old", "new")
    assert (code, "permission denied for table flocktime_progress" in text) == (3, True)
    topic.database.sql("GRANT SELECT ON flocktime_progress TO analyst")
    assert topic.run(url, "old", "new") == topic.run(topic.database.url, "old", "new")


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("absent", "there is no table absent"),
        ("people", "people is no result table"),
        ("batch", "Table.follow has not written it"),
        ("old", "are both old"),
        ('new"; --', "lowercase letters"),
    ],
)
def test_a_wrong_table_gets_a_clear_message(topic, name, message):
    """Each mistake is wrong input, so the exit code is 2."""
    topic.change_query()
    topic.database.sql("CREATE TABLE people (name text)")
    topic.database.sql("CREATE TABLE batch AS SELECT * FROM new")
    code, text = topic.run(topic.database.url, "old", name)
    assert (code, message in text) == (2, True)


@only_sqlite
def test_another_kind_of_file_is_refused(topic):
    """It counts as wrong input, and not as a failed query."""
    code, text = topic.run(__file__, "old", "new")
    assert (code, "file is not a database" in text) == (2, True)


@only_sqlite
def test_a_time_of_day_that_is_still_to_come_is_not_read_as_yesterday(topic, monkeypatch):
    """Yesterday's cut could be safe, and would then be accepted by mistake."""
    topic.change_query()
    monkeypatch.setattr(time, "time_ns", lambda: (START_MS + 610_000) * 10**6)
    assert f"{at(900)} is too late" in topic.run(topic.database.url, "old", "new", "--at", "12:15")[1]


@only_sqlite
def test_a_missing_file_is_not_created(topic, tmp_path):
    """SQLite would otherwise create an empty database."""
    path = str(tmp_path / "absent.db")
    code, text = topic.run(path, "old", "new")
    assert (code, "there is no file" in text, Path(path).exists()) == (2, True, False)


@only_sqlite
@pytest.mark.parametrize(
    "line",
    [
        "postgresql://ann:secret@SERVER/shop old new",
        "postgresql://ann@SERVER/shop?password=secret old new",
        "postgresql://ann:my@secret@SERVER/shop old new",
        "mysql://ann:secret@SERVER/shop old new",
        "host=here user=ann dbname=shop password=secret old new",
        "old new postgresql://ann:secret@SERVER/shop",
        "results.db old new postgresql://ann:secret@SERVER/shop",
        "results.db old new --at postgresql://ann@SERVER/shop?password=secret",
    ],
)
def test_no_error_contains_the_password(topic, line):
    """That also holds if the URL is malformed, or is passed in the wrong place."""
    pytest.importorskip("psycopg")
    code, text = topic.run(*line.replace("SERVER", refusing_server()).split())
    assert code == 2
    assert "secret" not in text
    assert "Traceback" not in text
