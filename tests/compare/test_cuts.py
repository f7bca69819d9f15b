"""Which cuts are safe. Each case is small enough to check by hand."""

import json
import re
from datetime import timedelta

import pytest

import flocktime.stream as fs
from flocktime.cli.compare import lag
from flocktime.cli.compare.snapshot import Snapshot
from tests.compare.topic import at, counts
from tests.kafka_fake.cluster import START_MS, item

SESSIONS = fs.Session(20)


def cuts(found):
    return found["earliest_cut"], found["latest_cut"]


@pytest.mark.parametrize("unit", [None, "s", "ms", "ns"])
def test_a_cut_lies_between_the_new_start_and_the_old_progress(topic, unit):
    """The new query began at 12:02:00, so its first whole minute starts at 12:03. The minute up to 12:10 is still open."""
    topic.change_query(counts(unit=unit), counts(without="bot", unit=unit))
    assert cuts(topic.compare()) == (at(180), at(540))
    assert "too early" in topic.compare(120)["problem"]
    assert "too late" in topic.compare(600)["problem"]
    assert f"The previous such time is {at(240)}" in topic.compare(250)["problem"]
    topic.switch(240)
    assert topic.rows_by_user("new_view") == {"ann": 9, "bot": 4}


@pytest.mark.parametrize("wrong_ms", [2**63 - 1, 1000 * START_MS], ids=["greatest", "microseconds"])
def test_a_first_message_from_the_future_postpones_a_cut_by_at_most_a_day(topic, wrong_ms):
    """The collectors can also restart, because the end of their gap fits into the stored progress."""
    topic.cluster.logs[0].append(item(0, 0, wrong_ms, b'{"user": "ann"}'))
    for seconds in range(0, 610, 10), range(86_400, 87_610, 10):
        topic.send(seconds)
        for name in "old", "new":
            topic.follow(name, max_timestamps=[(0, 0, START_MS)])
    assert topic.compare()["earliest_cut"] == at(87_060)


@pytest.mark.parametrize(
    ("window", "expected"),
    [
        (fs.Tumbling(90), (180, 540)),
        (fs.Tumbling(20), (180, 540)),
        (fs.Tumbling(120, offset=60), (180, 540)),
        (fs.Sliding(180, every=60), (300, 540)),
    ],
)
def test_other_windows_need_a_shared_end(topic, window, expected):
    """The last sliding window that can lack events is the window from 12:02 to 12:05."""
    topic.change_query(new=counts(window))
    assert cuts(topic.compare()) == tuple(map(at, expected))


@pytest.mark.parametrize(
    ("query", "reason"),
    [
        (counts(fs.Tumbling(60, offset=30)), "never end together"),
        (counts(SESSIONS), "only one table has sessions"),
        (counts(unit="ms"), "different units"),
        (counts(fs.Tumbling("day", zone="UTC")), "new has no rows"),
    ],
)
def test_some_changes_have_no_safe_cut(topic, query, reason):
    """The command refuses with the reason, whether or not a cut was requested."""
    topic.change_query(new=query)
    for cut in None, 300:
        assert reason in topic.compare(cut)["problem"]


def test_calendar_days_are_cut_at_local_midnight(topic):
    """Summer time begins on 29 March, so that day ends at 22:00 UTC."""
    days = fs.Tumbling("day", zone="Europe/Berlin")
    topic.send(range(0, 29 * 86_400, 43_200))
    topic.follow("old", counts(days))
    topic.follow("new", counts(days, without="bot"))
    assert cuts(topic.compare()) == ("2026-03-01T23:00:00Z", "2026-03-29T22:00:00Z")


class Minutes(fs.Tumbling):
    pass


@pytest.mark.parametrize("window", [Minutes(60), fs.Tumbling("day", timedelta(0), "UTC")])
def test_a_restart_is_no_gap(topic, window):
    """The stored outline equals the query's outline, however the program has written the window."""
    topic.send(range(0, 3 * 86_400, 43_200))
    topic.follow("old", counts(window))
    topic.follow("new", counts(window))
    earliest = topic.compare()["earliest_cut"]
    topic.follow("new", counts(window))
    assert topic.compare()["earliest_cut"] == earliest is not None


def test_a_recreated_topic_counts_as_a_gap(topic):
    """The new collector starts at offset 0, although the first five minutes are gone."""
    topic.send(range(0, 610, 10))
    topic.follow("old")
    topic.create(partitions=1)
    topic.send(range(310, 610, 10))
    topic.follow("new")
    assert cuts(topic.compare()) == (at(360), at(540))


def test_the_new_collector_must_have_caught_up(topic):
    """Otherwise the view would lose the latest rows that readers have already seen."""
    topic.change_query()
    topic.send([700])
    topic.follow("old")
    assert f"only up to {at(600)}" in topic.compare(300)["problem"]


@pytest.mark.parametrize("unit", [None, "ms"])
def test_a_published_window_must_not_vanish(topic, unit):
    """The new collector is only 20 s behind, but the old collector has closed the minute up to 12:10 in that time."""
    topic.change_query(counts(unit=unit), counts(without="bot", unit=unit))
    topic.send([620])
    topic.follow("old", counts(unit=unit))
    for cut in None, 300:
        assert f"once it has read up to {at(601)}" in topic.compare(cut)["problem"]


def test_the_command_waits_for_the_next_commit_of_a_running_collector(topic, monkeypatch):
    """Otherwise the answer would depend on which collector has committed last."""
    topic.change_query()
    topic.send([620])
    topic.follow("old")
    monkeypatch.setattr(lag, "sleep", lambda _seconds: topic.follow("new", counts(without="bot")))
    assert topic.compare(300)["problem"] is None


def test_a_clock_that_is_ahead_does_not_hide_a_stopped_collector(topic):
    """The new collector last found the partition idle at 12:10:30 by its own clock, before the message of 12:10:20."""
    topic.change_query()
    topic.now = 630
    topic.follow("new", counts(without="bot"))
    topic.send([620])
    topic.follow("old")
    assert "has stopped or is behind" in topic.compare(300)["problem"]


def test_an_omitted_day_is_not_blamed_on_the_filter(topic):
    """Kafka has deleted the start of today, so the first row is tomorrow's."""
    days = fs.Tumbling("day", zone="UTC")
    topic.change_query(counts(days), counts(days))
    found = topic.compare()
    assert "may have deleted" in found["problem"]
    assert "filter" not in found["problem"]
    assert found["retry_at"] == "2026-03-03T00:00:01Z"


def test_a_filter_is_suspect_once_a_complete_window_has_closed(topic):
    """Waiting would not help, so the refusal contains no time."""
    topic.change_query(new=fs.Stream(max_delay=1).filter(lambda _: False).window(fs.Tumbling(60)).agg(n=fs.count()))
    found = topic.compare()
    assert "Check the new query's filters" in found["problem"]
    assert found["retry_at"] is None


@pytest.mark.parametrize(("size", "cut", "retry"), [(60, 720, 721), (900, None, 901)])
def test_a_refusal_gives_the_time_at_which_the_cut_is_safe(topic, size, cut, retry):
    """A window closes one second after its end, because of ``max_delay``."""
    old = counts(fs.Tumbling(size))
    topic.send(range(0, 610, 10))
    topic.follow("old", old)
    topic.follow("new", counts(without="bot"))
    found = topic.compare(cut)
    assert found["retry_at"] == at(retry)
    assert found["problem"].endswith(f"Try again after {at(retry)}")
    topic.send([retry])
    topic.follow("old", old)
    topic.follow("new", counts(without="bot"))
    assert topic.compare(cut)["problem"] is None


def test_both_tables_need_progress_in_each_partition(topic):
    """A partition that one collector has not read would be missing from the view."""
    topic.create(partitions=2)
    topic.send([600], partition=1)
    topic.change_query()
    topic.database.sql("DELETE FROM flocktime_progress WHERE table_name = 'new' AND partition = 1")
    assert "new has no progress in partition 1" in topic.compare(300)["problem"]


def test_an_unused_partition_counts_as_idle(topic):
    """Its progress counts with a margin of one minute."""
    topic.create(partitions=2)
    topic.change_query()
    found = topic.compare(480)
    assert cuts(found) == (at(180), at(480))
    assert any("are idle" in each for each in found["warnings"])


def test_windows_that_only_the_old_run_has_skipped_come_from_the_new_table(topic):
    """An operator has moved the old group's offset from 12:10 to 12:15."""
    topic.change_query()
    topic.send(range(610, 1210, 10))
    topic.follow("new", counts(without="bot"))
    topic._commits["old"][0] = 180, None
    topic.follow("old")
    assert cuts(topic.compare()) == (at(180), at(540))
    found = topic.compare(1140)
    assert "Choose an earlier cut" in found["problem"]
    assert found["retry_at"] is None


def test_the_old_collector_runs_until_its_lateness_has_passed(topic):
    """Without ``--at``, the answer applies to the cut that the view already has."""
    topic.change_query(counts(lateness=120))
    assert topic.compare(420)["may_old_stop"]
    assert not topic.compare(480)["may_old_stop"]
    topic.switch(480)
    topic.send([610])
    topic.follow("old", counts(lateness=120))
    found = topic.compare()
    assert (found["cut"], found["may_old_stop"]) == (at(480), True)


@pytest.mark.parametrize("table", ["old", "new"])
def test_progress_of_an_earlier_version_is_compared_but_not_cut(topic, table):
    """One run of this version is enough for the old table. The new table is then whole only from that run on."""
    topic.change_query()
    earlier = json.dumps({"clock_ms": 1_772_367_000_000})
    topic.database.sql(f"UPDATE flocktime_progress SET details = '{earlier}' WHERE table_name = '{table}'")
    found = topic.compare(300)
    assert found["periods"]
    assert "0.14.0 or newer" in found["problem"]
    topic.send(range(610, 800, 10))
    topic.follow("old")
    topic.follow("new", counts(without="bot"))
    assert cuts(topic.compare()) == (at({"old": 180, "new": 660}[table]), at(780))


def test_tables_of_different_sources_are_refused(topic):
    """Their progress does not show whether they have read the same events."""
    topic.change_query()
    topic.database.sql(
        "UPDATE flocktime_progress SET details = replace(details, 'kafka:topic', 'redis:events') WHERE table_name = 'old'"
    )
    assert "old follows 'redis:events'" in topic.compare()["problem"]


def visits(topic, *others):
    """Let a new user visit every 30 s, for half an hour. ``others`` are pairs of a user and the seconds of its messages."""
    messages = [(second, f"user {second}") for second in range(0, 1800, 30)]
    messages += [(second, user) for user, seconds in others for second in seconds]
    for second, user in sorted(messages):
        topic.send([second], [user])


def test_a_session_that_the_new_query_omits_delays_the_cut(topic):
    """Only the new query sees the bot. Its session began in the deleted part, and ends at 12:08:40."""
    visits(topic, ("bot", range(0, 510, 10)))
    topic.follow("old", counts(SESSIONS, without="bot"))
    topic.cluster.oldest[0] = 8
    topic.follow("new", counts(SESSIONS))
    assert topic.compare()["earliest_cut"] == at(520)


@pytest.mark.parametrize("hidden_from", ["old", "new"])
def test_an_open_session_prevents_later_cuts(topic, hidden_from):
    """The session has no row, so only the progress reveals it."""
    visits(topic, ("bot", range(600, 1800, 10)))
    for name in "old", "new":
        topic.follow(name, counts(SESSIONS, without="bot" if name == hidden_from else None))
    assert topic.compare(500)["problem"] is None
    assert "may still be open" in topic.compare(700)["problem"]


def test_a_cut_must_not_split_the_sessions_of_a_key(topic):
    """Each visit ends after 20 s in the old table, and 45 s in the new table. So only the last 5 s of each 30 s are safe."""
    visits(topic)
    topic.follow("old", counts(fs.Session(20)))
    topic.follow("new", counts(fs.Session(45)))
    assert "'user 600'" in topic.compare(630)["problem"]
    assert topic.compare(650)["problem"] is not None
    topic.switch(645)
    assert set(topic.rows_by_user("new_view").values()) == {1}
    found = topic.compare()
    for cut in cuts(found):
        assert topic.run(topic.database.url, "old", "new", "--at", cut)[0] == 0


def busy_visits(topic, unit=None):
    """Every 10 s, a visit of 30 s begins. The new query omits its last message, so its session ends 15 s earlier."""
    messages = [
        (start + offset, f"user {start % 100}", offset) for start in range(0, 900, 10) for offset in (0, 15, 30)
    ]
    for second, user, offset in sorted(messages):
        topic.now = second
        topic.cluster.send(second, 0, user=user, offset=offset)
    stream = fs.Stream(unit=unit, max_delay=1, max_lead=1)
    for name, source in ("old", stream), ("new", stream.filter(lambda event: event["offset"] < 30)):
        topic.follow(name, source.window(SESSIONS, by="user").agg(n=fs.count()))


@pytest.mark.parametrize("unit", [None, "ms"])
def test_busy_sessions_are_cut_per_key(topic, unit):
    """The view has each visit once. The 40 visits that began before the cut have all three. The last visit is still open."""
    busy_visits(topic, unit)
    topic.database.sql("CREATE VIEW visits AS SELECT * FROM old")
    for cut in cuts(topic.compare()):
        assert topic.run(topic.database.url, "old", "new", "--at", cut)[0] == 0
    topic.switch(400)
    values = topic.database.sql("SELECT CAST(value AS text) FROM visits ORDER BY window_start")
    assert [json.loads(value)["n"] for (value,) in values] == [3] * 40 + [2] * 49
    found = topic.compare()
    assert (found["cut"], found["may_old_stop"], found["warnings"]) == (at(400), True, [])


def test_a_cut_per_key_waits_until_its_sessions_are_final(topic):
    """The last old session before this cut ends at 12:14:30, and sessions that start before that time are still open."""
    busy_visits(topic)
    found = topic.compare(830)
    assert f"needs all sessions up to {at(870)}" in found["problem"]
    assert found["retry_at"] is not None


def test_a_cut_per_key_is_refused_if_the_new_query_adds_events(topic):
    """With the tables exchanged, each new session continues after its key's handover."""
    busy_visits(topic)
    assert "A cut per key is unsafe too" in topic.compare(400, ("new", "old"))["problem"]
    assert "no cut per key was found" in topic.compare(None, ("new", "old"))["problem"]


def test_the_next_change_cannot_precede_a_handover(topic):
    """The view would otherwise repeat the visits that it takes from the first table."""
    busy_visits(topic)
    topic.switch(400)
    topic.follow("third", counts(SESSIONS))
    assert f"switches to new only at {at(440)}" in topic.compare(420, ("new", "third"))["problem"]


@pytest.mark.processes
@pytest.mark.parametrize("database", ["postgresql"], indirect=True)
def test_an_index_on_the_end_does_not_slow_down_the_search_for_splits(topic, monkeypatch):
    """The bot has no new sessions, so a lookup in that index would discard all later rows, for each old session."""
    topic.send(range(0, 15_000, 30), ["ann", "bot"])
    topic.follow("old", counts(SESSIONS))
    topic.follow("new", counts(SESSIONS, without="bot"))
    topic.database.sql("CREATE INDEX ON old (window_end); CREATE INDEX ON new (window_end); ANALYZE old, new")
    select = Snapshot.select
    discarded = []

    def explained(snapshot, sql):
        if "earlier_end" in sql:
            plan = str(select(snapshot, f"EXPLAIN ANALYZE {sql}"))
            for loops, rows in re.findall(r"loops=(\d+)(?:(?!loops=).)*Rows Removed by Filter: (\d+)", plan):
                discarded.append(int(loops) * int(rows))
        return select(snapshot, sql)

    monkeypatch.setattr(Snapshot, "select", explained)
    assert topic.compare()["problem"] is None
    assert sum(discarded) < 10_000
