"""Sessions on Kafka survive a crash at any offset. The broker is a fake, and the model does not use flocktime's windows."""

import json
import re
from random import Random
from types import SimpleNamespace

import pytest

import flocktime.stream as fs
from flocktime.stream import kafka
from flocktime.stream.kafka._advice import check_settings
from flocktime.stream.kafka._running.output import CommitPoint
from tests.kafka_fake.sessions import (
    NO_COMMIT,
    START_MS,
    event,
    last_commit,
    messages,
    model,
    paths,
    random_log,
    resumed,
    row,
)


@pytest.mark.parametrize("seed", range(8))
def test_two_crashes_at_any_offset_change_no_final_pane(seed):
    """After a deletion, only sessions near the deleted messages are missing, if the skew is within ``max_delay``."""
    random = Random(seed)
    gap, delay, lead = random.choice([1, 2, 5, 1.0005]), random.choice([0, 1, 4]), random.choice([0, 1, 6])
    skew_ms = random.choice([0, 1000 * delay, 1000 * delay, 6000])
    log, query, limits = random_log(random, skew_ms), paths(gap, delay, lead), []
    max_ms = log[-1][0]
    if seed % 3 == 0:
        limits = [(0, len(log), max_ms)]
        for offset in random.sample(range(1, len(log) - 1), 3):
            log[offset] = max_ms + 10**9, log[offset][1]
    closed, rejected = model(log, gap, delay, lead, max_ms)
    topic = messages(log)

    def check(commit, low=0, batch=9):
        """Read to the end, and return the possible commits. They are computed afterwards, as with a slow sink."""
        partition, found = resumed(query, log, commit, low, limits), []
        while partition.position < len(log):
            found += partition._feed(topic[partition.position :][: random.randint(1, batch)])
            if partition.position >= partition.ready and random.random() < 0.2:
                found += partition.silent((partition.clock or START_MS) + random.randrange(20_000))
        rows = [row(each) for each in found if isinstance(each, fs.Pane) and each.kind != "early"]
        expected = {each for each in closed if each.position > commit[0]}
        assert len(rows) == len(set(rows))
        if low:
            first_ms = next(ms for ms, _ in log[low:] if ms <= max_ms)
            assert {each for each in expected if each.start_us > first_ms * 1000 + (gap + delay + lead) * 1e6} <= set(
                rows
            )
            assert set(rows) <= expected
        else:
            assert set(rows) == expected
            asides = [(each.position, each.reason) for each in found if isinstance(each, fs.Aside)]
            assert asides == [each for each in rejected if each[0] >= commit[0]]
        points = [each for each in found if isinstance(each, CommitPoint) and each.position > commit[0]]
        return list({each.position: str(partition._windows.metadata(each, "id")) for each in points}.items())

    for commit in check(NO_COMMIT, batch=1)[:-1]:
        for low in [0, random.randint(1, commit[0])] if skew_ms <= 1000 * delay else [0]:
            check(random.choice(check(commit, low)[:4]), low)


def test_a_restart_reads_only_the_horizon():
    """A reader that always began at offset 0 would be exact too."""
    log = [event(second, user=second) for second in range(100)]
    for end in range(80, 100):
        start = resumed(paths(), log, last_commit(paths(), log[:end])).position
        assert log[end - 1][0] - log[start][0] <= kafka.horizon(paths())[0]


def test_a_merged_session_replaces_its_idle_panes():
    """``replaces`` contains the panes as they were emitted, with their position as the index."""
    log = [event(15, 15), event(15, 0), event(16, 8), event(99)]
    partition = resumed(paths(delay=10), log)
    partition.feed(messages(log)[:2])
    assert partition.silent(START_MS + 19_999) == []
    [first], [second] = partition.silent(START_MS + 20_000), partition.silent(START_MS + 35_000)
    assert partition.silent(START_MS + 90_000) == []
    partition.feed(messages(log)[2:3])
    [merged] = partition.silent(START_MS + 90_000)
    assert (merged.kind, merged.replaces) == ("early", (first, second))
    [final] = partition.feed(messages(log)[3:])
    assert (final.kind, row(final).steps, final.replaces) == ("on-time", (0, 8, 15), (merged._replace(replaces=()),))


def test_early_triggers_of_sessions_are_refused():
    """The error is raised before any connection."""
    with pytest.raises(ValueError, match="do not support early=.*omit it"):
        kafka.results(paths(early=fs.Count(2)), {}, "events")


def test_the_public_partition_refuses_sessions():
    """The error names the function that supports them."""
    with pytest.raises(ValueError, match=r"run sessions with results\(\)"):
        kafka.Partition(paths(), json.loads)


@pytest.mark.parametrize(
    ("earlier", "limits"),
    [({"gap": 9}, []), ({"delay": 3}, []), ({"lead": 3}, []), ({"window": fs.Tumbling}, []), ({}, [(0, 0, 1)])],
)
def test_changed_settings_need_a_new_group(earlier, limits):
    """The commit does not tell where the sessions of other settings begin."""
    log = [event(0)]
    with pytest.raises(ValueError, match=r"use a new group\.id"):
        resumed(paths(), log, last_commit(paths(**earlier), log), limits=limits)


def test_other_windows_take_over_the_records_of_open_sessions():
    """That includes a session which starts before its first message, in a window that has already closed."""
    log = [event(20, user="b"), event(21, 19), event(25), event(99)]
    partition = resumed(paths(5, window=fs.Tumbling), log, last_commit(paths(), log[:3]))
    assert [row(pane).steps for pane in partition.feed(messages(log)[partition.position :])] == [(19,), (20,), (25,)]


def test_the_advice_for_clock_skew_works_with_sessions(caplog):
    """With the recommended delay, the late record is counted."""
    log = [event(60), event(0), event(999)]
    resumed(paths(), log).feed(messages(log))
    assert "lateness" not in caplog.text
    assert "a new group.id and results(..., max_timestamps=" in caplog.text
    query = paths(delay=int(re.search(r"max_delay=(\d+)", caplog.text)[1]))
    assert [row(pane).steps for pane in resumed(query, log).feed(messages(log))] == [(0,), (60,)]


def test_only_an_endless_key_is_named_in_warnings(caplog):
    """The warning repeats when the length has doubled. A long delay alone causes no warning."""
    log = [event(3600 * hour, user="bot") for hour in range(60)]
    resumed(paths(1800, delay=200_000), log).feed(messages(log))
    assert not caplog.messages
    resumed(paths(3601), log).feed(messages(log))
    assert re.findall(r"session of 'bot' has been open for (\d+) hours", caplog.text) == ["24", "48"]
    assert "Stream.filter()" in caplog.text


def test_a_retention_below_three_gaps_causes_a_warning(caplog):
    """The warning also says what the check cannot know."""
    check_settings(SimpleNamespace(name="t", servers="", settings=lambda: {"retention.ms": "32000"}), paths())
    assert "33.0 s plus your longest session" in caplog.text
