"""If an operator moves the offset of ``follow`` back, each window still gets its whole row."""

import json

import pytest

import flocktime.stream as fs
from flocktime.stream.kafka import horizon
from tests.kafka_fake.collector import MINUTES, STREAM, cluster_fixture, collector_fixture, send  # noqa: F401

CORRECTED = STREAM.window(fs.Tumbling(60), lateness=300).agg(n=fs.count())


def move(cluster, offset):
    cluster.commits[0] = offset, ""


@pytest.mark.parametrize("offset", [0, 1, 100, 299, 300, 580, 629, 630])
@pytest.mark.parametrize(
    ("window", "lateness", "expected"),
    [
        (fs.Tumbling(60), 0, [60] * 20),
        (fs.Tumbling(60), 300, [60] * 20),
        (fs.Sliding(120, 60), 100, [60, *[120] * 19, 60]),
    ],
)
def test_no_window_is_lost(cluster, collector, window, lateness, expected, offset):
    """That holds for each offset up to the table's own."""
    query = STREAM.window(window, lateness=lateness).agg(n=fs.count())
    send(cluster, range(630))
    collector.run(query)
    move(cluster, offset)
    send(cluster, range(630, 1200))
    collector.run(query)
    assert collector.counts() == expected


@pytest.mark.parametrize("offset", [10, 150, 215, 230])
def test_no_session_is_lost(cluster, collector, offset):
    """The open session began long before the operator's offset."""
    query = STREAM.window(fs.Session(5)).agg(n=fs.count())
    send(cluster, [*range(100), *range(107, 237)])
    collector.run(query)
    move(cluster, offset)
    send(cluster, [*range(237, 307), 400])
    collector.run(query)
    assert collector.counts() == [100, 200, 1]


@pytest.mark.parametrize("oldest", [0, 1, 10])
def test_the_first_messages_after_a_silence_are_whole(cluster, collector, oldest):
    """Nothing but old or deleted messages precedes the open window, so its first message is no reason to omit it."""
    send(cluster, [*range(10), *range(600, 630)])
    collector.run()
    cluster.oldest = [oldest]
    move(cluster, 30)
    send(cluster, range(630, 720))
    collector.run()
    assert collector.counts() == [10, 60, 60]


def test_a_window_with_deleted_messages_keeps_its_row(cluster, collector):
    """A result without those messages would be too low."""
    send(cluster, range(50))
    collector.run()
    cluster.oldest = [20]
    move(cluster, 30)
    send(cluster, range(50, 120))
    collector.run()
    assert collector.counts() == [50, 60]


@pytest.mark.parametrize("second_offset", [580, 400, 630], ids=["unchanged", "further back", "undone"])
@pytest.mark.parametrize("has_read", [False, True])
def test_an_interrupted_rewind_loses_nothing(cluster, collector, monkeypatch, second_offset, has_read):
    """The database has a lower offset than the group, which must not look like a skip."""
    send(cluster, range(630))
    collector.run(CORRECTED)
    move(cluster, 580)
    consume = cluster.consume

    def consume_a_little(count, timeout):
        return [each for each in consume(count, timeout) if has_read and each.offset() < 330]

    with monkeypatch.context() as patch:
        patch.setattr(cluster, "consume", consume_a_little)
        collector.run(CORRECTED)
    [(position,)] = collector.sql("SELECT position FROM flocktime_checkpoints")
    assert json.loads(position)["source"]["offset"] <= 330
    move(cluster, second_offset)
    send(cluster, range(630, 1200))
    collector.run(CORRECTED)
    assert collector.counts() == [60] * 20


def test_a_later_rewind_has_its_own_unfinished_windows(cluster, collector):
    """It does not read from the place of the first rewind again."""
    seen = []

    def decode(value):
        seen.append(json.loads(value))
        return seen[-1]

    for first in 0, 600:
        send(cluster, range(first, first + 600))
        collector.run()
        move(cluster, first + 590)
        seen.clear()
        collector.run(decode=decode)
    assert collector.counts() == [60] * 20
    assert len(seen) <= 2 * horizon(MINUTES)[0] / 1000


def test_a_move_forward_still_skips(cluster, collector):
    """The operator wants to pass those messages, so the window that needs them keeps its earlier row."""
    send(cluster, range(90))
    collector.run()
    send(cluster, range(90, 240))
    move(cluster, 100)
    collector.run()
    assert collector.counts() == [60, 30, 60, 60]


def test_a_move_past_a_message_from_the_future_does_not_read_it_again(cluster, collector):
    """That message would make all later records late again."""
    send(cluster, [*range(10), 10**8, *range(10, 180)])
    collector.run()
    move(cluster, 11)
    collector.run()
    assert collector.counts()[:3] == [10, 60, 60]


def test_a_damaged_rewind_is_reported(cluster, collector):
    """The error contains the statement that discards the progress."""
    send(cluster, range(10))
    collector.run()
    collector.sql("""UPDATE flocktime_progress SET details = '{"rewind": [1]}'""")
    with pytest.raises(fs.InvalidState, match=r"the field rewind .* DELETE FROM"):
        collector.run()
