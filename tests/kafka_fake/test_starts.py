"""A group begins in the middle of a partition, because Kafka has deleted messages, or an operator has moved the offset."""

import pytest

import flocktime.stream as fs
from tests.kafka_fake.sessions import event, messages, paths, resumed

pytestmark = pytest.mark.parametrize("query", [paths(), paths(window=fs.Tumbling)], ids=["sessions", "tumbling"])

LOG = [event(0), event(1001, 1000), event(1002), event(1003, user="b"), event(2000)]
MUCH_LATER_MS = LOG[-1][0]


@pytest.mark.parametrize("restarts", [False, True])
def test_an_emptied_partition_omits_nothing(query, restarts, caplog):
    """That holds even if its first messages arrive during a restart, which also changes the query."""
    partition = resumed(paths(gap=3) if restarts else query, LOG[:1], low=1)
    assert "can be incomplete" in caplog.text
    [point] = partition._windows.pass_to(1)
    assert partition._windows.is_progress(point)
    if restarts:
        partition = resumed(query, LOG, (1, str(partition._windows.metadata(point, "id"))), low=1)
    assert [pane.value["steps"] for pane in partition.feed(messages(LOG)[1:])] == [[1000, 1002], [1003]]


def test_an_emptied_partition_omits_nothing_after_a_reset(query):
    """``RecordsDeleted`` advises that reset, which commits an offset without metadata."""
    partition = resumed(query, LOG[:1], (1, ""), low=1)
    assert [pane.value["steps"] for pane in partition.feed(messages(LOG)[1:])] == [[1000, 1002], [1003]]


def test_an_omitted_window_gets_one_aside_while_its_partition_is_idle(query):
    """Neither the next silence nor the closing message repeats the aside."""
    partition, sent = resumed(query, LOG, low=1), messages(LOG)
    for step, key in (sent[1:3], "a"), (sent[3:4], "b"):
        [aside] = partition.feed(step) + partition.silent(MUCH_LATER_MS)
        assert str(aside.error) == f"Kafka has deleted messages that the window of '{key}' may need"
    assert partition.feed(sent[4:]) == []


def test_a_moved_offset_is_not_blamed_on_kafka(query, caplog):
    """The warning at the start says how far to go back."""
    partition = resumed(query, LOG, (2, ""))
    assert "offset was moved, so reading begins at 2" in caplog.text
    assert ["offset was moved" in str(aside.error) for aside in partition.feed(messages(LOG)[2:])] == [True, True]
