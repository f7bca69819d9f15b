"""After a topic was recreated or copied, its table continues with exact rows, or the collector says why it cannot."""

import time
from datetime import UTC, datetime

import pytest

import flocktime.stream as fs
from flocktime.stream.kafka import RecordsDeleted
from tests.kafka_fake.cluster import START_MS
from tests.kafka_fake.collector import STREAM, Collector, cluster_fixture, collector_fixture, send  # noqa: F401

TIMES = {
    "ms": "at",
    "s": lambda record: record["at"] / 1000,
    None: lambda record: datetime.fromtimestamp(record["at"] / 1000, UTC),
}


def move_to_another_cluster(cluster, seconds, offset):
    """The copy of the topic contains these messages, and an operator sets the group's offset."""
    cluster.topic_id = "second"
    cluster.logs = [[]]
    send(cluster, seconds)
    cluster.commits = {0: (offset, "")}


def test_a_topic_with_lower_offsets_is_refused(cluster, collector):
    """The open window may have messages before the copy's first one. The refusal changes nothing, so it repeats at each start."""
    send(cluster, range(150))
    collector.run()
    move_to_another_cluster(cluster, range(120, 200), offset=0)
    for _ in range(2):
        with pytest.raises(RecordsDeleted, match="another cluster"):
            collector.run()
    assert collector.counts() == [60, 60, 30]


@pytest.mark.parametrize("unit", TIMES)
@pytest.mark.parametrize(
    ("window", "lateness", "first_accepted"),
    [
        (fs.Tumbling(60), 0, 180),
        (fs.Tumbling(60), 300, 180),
        (fs.Sliding(120, every=60), 0, 240),
        (fs.Session(20), 0, 169),
    ],
)
def test_a_recreated_topic_with_only_later_windows(cluster, collector, window, lateness, first_accepted, unit, caplog):
    """The table is refused if the window of an old row ends after the new topic's first message, and continues otherwise."""
    stream = fs.Stream(time=TIMES[unit], unit=unit, max_delay=2, max_lead=1)
    query = stream.window(window, lateness=lateness).agg(n=fs.count())
    send(cluster, range(150))
    collector.run(query)
    before = collector.counts()
    move_to_another_cluster(cluster, [first_accepted - 0.001], offset=0)
    with pytest.raises(RecordsDeleted, match="another cluster"):
        collector.run(query)
    move_to_another_cluster(cluster, range(first_accepted, first_accepted + 10), offset=0)
    collector.run(query)
    assert collector.counts()[: len(before)] == before
    assert set(collector.counts()[len(before) :]) == {10}
    assert "still accepted records at 2026-03-01 12:02:27" in caplog.text


@pytest.mark.parametrize("unit", TIMES)
@pytest.mark.parametrize("window", [fs.Tumbling(60), fs.Sliding(120, every=60), fs.Session(5)])
@pytest.mark.parametrize("is_busy", [False, True])
def test_a_copy_that_contains_the_open_windows(cluster, collector, window, unit, is_busy, monkeypatch, tmp_path):
    """Its offsets are lower, and it begins in the middle of a final window. All rows are as if the topic had not moved."""
    stream = fs.Stream(time=TIMES[unit], unit=unit, max_delay=2, max_lead=1)
    query = stream.window(window, lateness=60).agg(n=fs.count())
    seconds = [second for second in range(700) if second % 60 < 40]

    def move(first):
        move_to_another_cluster(cluster, [second for second in seconds if first <= second < 510], offset=0)
        cluster.send(510, at=START_MS + 455_000)  # This late record changes a window that had closed.
        send(cluster, [second for second in seconds if second >= 510])

    if is_busy:  # No window is due by the wall clock, so the open windows have no rows yet.
        monkeypatch.setattr(time, "time", lambda: START_MS / 1000)
    send(cluster, [second for second in seconds if second < 510])
    collector.run(query)
    move(first=200)
    collector.run(query)
    move(first=0)
    unmoved = Collector(cluster, tmp_path / "unmoved.db")
    unmoved.run(query)
    assert collector.counts() == unmoved.counts()


@pytest.mark.parametrize("failing", range(1, 6))
def test_a_copy_with_skewed_producers_and_a_broken_connection(cluster, collector, failing):
    """Timestamps are out of order, and most are shared. Whichever request for offsets fails, the open row gets its full count."""
    seconds = [second - lag for second in range(1, 200) for lag in (0, 0, 0, 0.6)]
    send(cluster, seconds[:600])
    collector.run()
    move_to_another_cluster(cluster, seconds[403:], offset=0)
    broken = cluster.requests + failing
    cluster.fails = lambda number: number == broken
    collector.run()
    assert cluster.requests > broken
    assert collector.counts() == [237, 240, 240, 79]


def test_a_copy_whose_new_messages_begin_after_the_open_row(cluster, collector):
    """The copy lacks the start of that row's window, but adds nothing to the window."""
    send(cluster, range(150))
    collector.run()
    move_to_another_cluster(cluster, [*range(130, 150), *range(190, 200)], offset=0)
    collector.run()
    assert collector.counts() == [60, 60, 30, 10]


def test_a_copy_never_overwrites_a_row_with_a_part_of_its_window(cluster, collector):
    """The first minute still accepts late records, but the copy has only its second half."""
    query = STREAM.window(fs.Tumbling(60), lateness=300).agg(n=fs.count())
    send(cluster, range(150))
    collector.run(query)
    move_to_another_cluster(cluster, range(30, 170), offset=0)
    collector.run(query)
    assert collector.counts() == [60, 60, 50]


def test_a_mirror_that_has_lost_messages_overwrites_no_row(cluster, collector, caplog):
    """After a failover, the table may be the only place that still counts those messages."""
    query = STREAM.window(fs.Tumbling(60), lateness=300).agg(n=fs.count())
    send(cluster, range(290))
    collector.run(query)
    move_to_another_cluster(cluster, [*range(50, 130), *range(300, 310)], offset=0)
    collector.run(query)
    assert collector.counts() == [60, 60, 60, 60, 50, 10]
    assert "can stay incomplete" in caplog.text


def test_final_rows_keep_their_values(cluster, collector):
    """The copy lacks some of their messages, as after compaction."""
    send(cluster, range(270))
    collector.run()
    move_to_another_cluster(cluster, [*range(0, 200, 2), *range(200, 300)], offset=0)
    collector.run()
    assert collector.counts() == [60, 60, 60, 60, 60]


@pytest.mark.parametrize("cluster", [2], indirect=True)
def test_a_whole_partition_does_not_demote_the_rows_of_another(cluster, collector):
    """The copy of partition 1 has only the second half of a window that still accepts records."""
    query = STREAM.window(fs.Tumbling(60), lateness=300).agg(n=fs.count())
    for second in range(240):
        cluster.send(second, 0)
        cluster.send(second, 1)
    collector.run(query, per_partition=True)
    cluster.topic_id = "second"
    cluster.logs = [[], []]
    cluster.commits = {0: (0, ""), 1: (0, "")}
    for partition, first in (0, 30), (1, 150):
        for second in range(first, 240):
            cluster.send(second, partition)
    collector.run(query)
    assert collector.counts() == [60] * 8


def test_a_recreated_topic_that_is_still_empty(cluster, collector, caplog):
    """Nothing shows yet whether its messages will belong to an open window, so the collector only warns."""
    send(cluster, range(150))
    collector.run()
    move_to_another_cluster(cluster, [], offset=0)
    collector.run()
    assert "can stay incomplete" in caplog.text
    send(cluster, range(190, 250))
    collector.run()
    assert collector.counts() == [60, 60, 30, 50, 10]


def test_a_reset_is_advised_only_before_it_was_tried(cluster, collector):
    """After the reset, a new table is the only remedy for this copy."""
    send(cluster, range(150))
    collector.run()
    move_to_another_cluster(cluster, range(130, 200), offset=0)
    with pytest.raises(RecordsDeleted, match=r"in a new table$"):
        collector.run()
    cluster.commits = {}
    with pytest.raises(RecordsDeleted, match="reset the group"):
        collector.run()


def test_an_offset_beyond_a_shorter_copy_does_not_hide_the_move(cluster, collector):
    """The first error advises a reset to the earliest offset. The table is still refused after that reset."""
    send(cluster, range(150))
    collector.run()
    move_to_another_cluster(cluster, range(120, 200), offset=150)
    with pytest.raises(RecordsDeleted, match="--to-earliest"):
        collector.run()
    cluster.commits = {0: (0, "")}
    with pytest.raises(RecordsDeleted, match="another cluster"):
        collector.run()


def test_a_loop_warns_about_a_topic_with_lower_offsets(cluster, collector, caplog):
    """A loop stores no checkpoint in the database, so only the revisions of the rows reveal the move."""
    send(cluster, range(150))
    collector.run(sink="write")
    move_to_another_cluster(cluster, range(120, 200), offset=0)
    collector.run(sink="write")
    assert "keeps a row that is newer than a result" in caplog.text


def test_an_emptied_table_accepts_lower_offsets(cluster, collector):
    """It has no revisions that could hide a result."""
    send(cluster, range(150))
    collector.run()
    move_to_another_cluster(cluster, range(120, 200), offset=0)
    collector.sql("DELETE FROM results")
    collector.run()
    assert collector.counts() == [60, 20]


@pytest.mark.parametrize("cluster", [2], indirect=True)
def test_an_emptied_table_accepts_its_second_partition_later(cluster, collector):
    """By then, the first partition has new rows."""
    for second in range(150):
        cluster.send(second, 0)
        cluster.send(second, 1)
    collector.run(per_partition=True)
    collector.sql("DELETE FROM results")
    cluster.topic_id = "second"
    cluster.logs = [[], []]
    cluster.commits = {0: (0, ""), 1: (0, "")}
    for partition in 0, 1:
        cluster.send(200, partition)
        cluster.assignable = [partition]
        collector.run(seconds=3)
    assert collector.counts() == [1, 1]


@pytest.mark.parametrize("end", [150, 250])
def test_a_topic_that_keeps_its_offsets_can_be_rewound(cluster, collector, end):
    """Its new messages have higher offsets than the stored rows, so the window that was open gets its full count."""
    send(cluster, range(150))
    collector.run()
    move_to_another_cluster(cluster, range(end), offset=0)
    collector.run()
    send(cluster, range(end, 250))
    collector.run()
    assert collector.counts() == [60, 60, 60, 60, 10]


def test_a_topic_that_keeps_its_offsets_continues(cluster, collector):
    """As after any reset, the window that was open is omitted."""
    send(cluster, range(150))
    collector.run()
    move_to_another_cluster(cluster, range(250), offset=150)
    collector.run()
    assert collector.counts() == [60, 60, 30, 60, 10]
