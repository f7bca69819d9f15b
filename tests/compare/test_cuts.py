"""Which cuts are safe. Each case is small enough to check by hand."""

import json
from datetime import timedelta

import pytest

import flocktime.stream as fs
from tests.compare.topic import at, counts
from tests.stream.kafka_cluster import START_MS, item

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
    assert "Choose an earlier cut" in topic.compare(1140)["problem"]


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


@pytest.mark.parametrize("gaps", [(20, 45), (45, 20)])
def test_a_cut_must_not_split_the_sessions_of_a_key(topic, gaps):
    """Each visit ends after 20 s in one table, and after 45 s in the other. So only the last 5 s of each 30 s are safe."""
    visits(topic)
    topic.follow("old", counts(fs.Session(gaps[0])))
    topic.follow("new", counts(fs.Session(gaps[1])))
    assert "'user 600'" in topic.compare(630)["problem"]
    assert topic.compare(650)["problem"] is not None
    topic.switch(645)
    assert set(topic.rows_by_user("new_view").values()) == {1}
    found = topic.compare()
    for cut in cuts(found):
        assert topic.run(topic.database.url, "old", "new", "--at", cut)[0] == 0
