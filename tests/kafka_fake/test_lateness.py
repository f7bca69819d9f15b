"""Sessions with lateness and filters survive a crash at any offset. The broker is a fake."""

import re
from random import Random
from unittest.mock import patch

import pytest

import flocktime.stream as fs
from flocktime.stream import kafka
from flocktime.stream._open_windows.sessions import Sessions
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


def is_wanted(record):
    return record["step"] % 7


def final_rows(outcomes):
    return [(row(each), each.kind) for each in outcomes if isinstance(each, fs.Pane) and each.kind != "early"]


def not_replaced(outcomes):
    """The sessions that remain if each pane deletes the panes in its ``replaces``."""
    remaining = set()
    for pane in outcomes:
        if isinstance(pane, fs.Pane):
            for replaced in pane.replaces:
                remaining.remove(row(replaced)[:4])
            remaining.add(row(pane)[:4])
    return remaining


class Scenario:
    """A random query and log, with the model's results."""

    def __init__(self, seed, has_limits):
        self.random = random = Random(seed)
        gap, delay, lead, lateness = map(random.choice, ([1, 2, 5, 1.0005], [0, 1, 4], [0, 1, 6], [1, 3, 8, 25]))
        late = random.choice([fs.Count(1), fs.Count(3), fs.Every(1), fs.Every(4)])
        stream = fs.Stream(time="at", max_delay=delay, max_lead=lead).filter(is_wanted)
        windowed = stream.window(fs.Session(gap), by="user", lateness=lateness, late=late)
        self.query = windowed.agg(steps=fs.collect("step"))
        self.log = log = random_log(random, skew_ms=1000 * random.choice([0, delay, delay + lateness]))
        self.max_ms, self.reach_us = log[-1][0], (gap + delay + lateness + lead) * 1e6
        self.limits = [(0, len(log), self.max_ms)] if has_limits else []
        for offset in random.sample(range(1, len(log) - 1), 3 if has_limits else 0):
            log[offset] = self.max_ms + 10**9, log[offset][1]
        kept = [(ms, [each for each in records if not each or is_wanted(each)]) for ms, records in log]
        closed, self.rejected = model(kept, gap, delay + lateness, lead, self.max_ms)
        self.sessions = {each[:4] for each in closed}

    def read(self, commit, low=0, batch=9):
        """Read to the end with random silences. Returns the outcomes, and the possible commits."""
        partition, topic, found = resumed(self.query, self.log, commit, low, self.limits), messages(self.log), []
        while partition.position < len(topic):
            found += partition._feed(topic[partition.position :][: self.random.randint(1, batch)])
            if partition.position >= partition.ready and self.random.random() < 0.3:
                found += partition.silent((partition.clock or START_MS) + self.random.randrange(20_000))
        points = [each for each in found if isinstance(each, CommitPoint) and each.position > commit[0]]
        return found, list({each.position: str(partition._windows.metadata(each, "id")) for each in points}.items())

    def check_restart(self, uninterrupted, commit, low):
        """Compare a new member with a member that never crashed, and return its possible commits."""
        found, commits = self.read(commit, low)
        rows = final_rows(found)
        expected = {(each, kind) for each, kind in uninterrupted if each.position > commit[0]}
        assert len(rows) == len(set(rows))
        if low:
            first_us = 1000 * next(ms for ms, _ in self.log[low:] if ms <= self.max_ms)
            unaffected = {(each, kind) for each, kind in expected if each.start_us > first_us + self.reach_us}
            assert unaffected <= set(rows) <= expected
        else:
            assert set(rows) == expected
            asides = [(each.position, each.reason) for each in found if isinstance(each, fs.Aside)]
            assert asides == [each for each in self.rejected if each[0] >= commit[0]]
        return commits

    def check(self):
        found, commits = self.read(NO_COMMIT, batch=1)
        assert not_replaced(found) == self.sessions
        uninterrupted = final_rows(found)
        for commit in commits[:-1]:
            for low in 0, self.random.randint(1, commit[0]):
                later = self.check_restart(uninterrupted, commit, low)
                self.check_restart(uninterrupted, self.random.choice(later[:4]), low)


@pytest.mark.parametrize("has_limits", [False, True], ids=["plain", "max_timestamps"])
def test_two_crashes_at_any_offset_change_no_correction(has_limits, rng, campaign):
    """After a deletion, no pane is wrong, and only sessions near the deleted messages are missing."""
    for number in range(100 if campaign else 3):
        with patch("flocktime.stream.kafka._running.run.BATCH", 1 if number % 2 else 1000):
            Scenario(rng.getrandbits(32), has_limits).check()


def test_a_correction_without_its_deleted_messages_becomes_an_aside():
    """A pane with only the late record would overwrite the stored session."""
    query, log = paths(lateness=60), [event(0), event(20, user="b"), event(21, 1)]
    partition = resumed(query, log, last_commit(query, log[:2]), low=1)
    [aside] = partition.feed(messages(log)[1:])
    assert isinstance(aside.error, kafka.RecordsDeleted)


def test_an_idle_partition_shows_a_waiting_correction():
    """The late pane still follows with the next message."""
    log = [event(0), event(20, 1), event(22, user="b")]
    partition = resumed(paths(lateness=60, late=fs.Every(1)), log)
    panes = partition.feed(messages(log)[:2]) + partition.silent(START_MS + 21_000) + partition.feed(messages(log)[2:])
    assert [(pane.kind, row(pane).steps) for pane in panes] == [("on-time", (0,)), ("early", (0, 1)), ("late", (0, 1))]


@pytest.mark.parametrize("other", [{}, {"lateness": 6}, {"delay": 7}, {"lateness": 5, "late": fs.Every(1)}])
def test_a_changed_lateness_needs_a_new_group(other):
    """That holds in both directions, and even if the sum of the delays is the same."""
    log, queries = [event(0)], (paths(lateness=5), paths(**other))
    for earlier, later in queries, reversed(queries):
        with pytest.raises(ValueError, match=r"lateness.*use a new group\.id"):
            resumed(later, log, last_commit(earlier, log))


def test_omitted_records_close_sessions_and_shorten_a_restart():
    """Time and the commit advance although no record matches for long."""
    stream = fs.Stream(time="at", max_delay=2).filter(lambda record: record["user"] == "a")
    query = stream.window(fs.Session(10), by="user", lateness=20).agg(steps=fs.collect("step"))
    log = [event(0), *(event(second, user="bot") for second in range(1, 200))]
    assert [(pane.kind, pane.index) for pane in resumed(query, log).feed(messages(log))] == [("on-time", 13)]
    assert resumed(query, log, last_commit(query, log)).position >= 180


def test_a_long_lateness_needs_few_searches_and_stays_within_the_horizon():
    """A search at each gap would visit each session 100 times."""
    query, log = paths(gap=1, lateness=100), [event(second, user=second) for second in range(200)]
    with patch.object(Sessions, "oldest", autospec=True, side_effect=Sessions.oldest) as search:
        last_commit(query, log)
    assert search.call_count == 20
    for end in range(190, 201):
        start = resumed(query, log, last_commit(query, log[:end])).position
        assert log[end - 1][0] - log[start][0] <= kafka.horizon(query)[0]


def test_the_advice_for_clock_skew_raises_the_lateness(caplog):
    """With the recommended lateness, the late record is counted."""
    log = [event(60), event(0), event(999)]
    resumed(paths(lateness=5), log).feed(messages(log))
    query = paths(lateness=int(re.search(r"lateness=(\d+)", caplog.text)[1]))
    assert [row(pane).steps for pane in resumed(query, log).feed(messages(log))] == [(0,), (60,)]
