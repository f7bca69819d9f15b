"""When a query causes a warning. ``tests/kafka`` and ``tests/redis_streams`` test the same warnings with servers."""

import pytest

import flocktime.stream as fs
from flocktime.stream._warnings import MANY_OMITTED, Warnings
from flocktime.stream.kafka._running.warnings import MAX_KEYS, SplitKeys


@pytest.mark.parametrize(("times", "warnings"), [([], 0), ([1, 2, 9], 0), ([1, 2, 3], 1)])
def test_a_filter_that_omits_a_whole_input_is_reported(times, warnings, caplog):
    """An empty input or a single match causes no warning."""
    stream = fs.Stream(time="at", unit="s").filter(lambda record: record["at"] > 5)
    list(stream.window(fs.Tumbling(10)).agg(n=fs.count()).run({"at": at} for at in times))
    assert ["all 3 records" in each and "Stream.filter()" in each for each in caplog.messages] == [True] * warnings


def test_a_busy_source_reports_its_filter_after_many_records(caplog):
    """The warning is logged once, and begins with the source."""
    warnings = Warnings("events")
    for count in range(MANY_OMITTED - 2, MANY_OMITTED + 2):
        warnings.all_omitted(count, is_idle=False)
    [message] = caplog.messages
    assert message.startswith(f"events: the filter has omitted all {MANY_OMITTED} records")


def session(key, start):
    return fs.Pane(key, start, start + 5, 0, {}, "on-time", 0, ())


@pytest.mark.parametrize(
    ("key", "partition", "start", "warnings"),
    [("a", 1, 14, 1), ("a", 1, 6, 1), ("a", 1, 15, 0), ("a", 1, 5, 0), ("a", 0, 14, 0), (None, 1, 14, 0)],
)
def test_only_overlapping_sessions_in_two_partitions_are_split(key, partition, start, warnings, caplog):
    """A correction, a key that has moved between sessions, and a query without keys cause no warning."""
    keys = SplitKeys("events")
    for _ in range(2):
        keys.check(0, [session(key, 10)])
        keys.check(partition, [session(key, start)])
    assert ["murmur2_random" in each for each in caplog.messages] == [True] * warnings


def test_the_search_for_split_keys_has_bounded_memory():
    """Each order has a new key."""
    keys = SplitKeys("events")
    for key in range(MAX_KEYS + 10):
        keys.check(0, [session(key, 0)])
    assert len(keys._latest) <= MAX_KEYS


@pytest.mark.parametrize("key", ["a", None])
def test_other_windows_in_two_partitions_are_partial(key, caplog):
    """That is noticed although one partition works through its backlog before the other."""
    keys = SplitKeys("events", has_sessions=False)
    for partition in range(3):
        keys.check(partition, [session(key, start) for start in range(0, 50, 5)])
    assert ["partial result" in each and "on purpose" in each for each in caplog.messages] == [True]
