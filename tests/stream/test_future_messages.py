"""``max_timestamps`` undoes the effect of Kafka messages from the future. No broker is needed."""

from __future__ import annotations

import ast
import re
import time
from collections.abc import Iterable
from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

import flocktime.stream as fs
from flocktime.stream.kafka import results
from flocktime.stream.kafka._client.commits import OffsetMetadata
from flocktime.stream.kafka._resuming.start import Start
from tests.kafka_fake.messages import COUNTS, Message, assigned, messages, panes_of, partition, plan, reading, started
from tests.reach import sometimes
from tests.stream.strategies import ALIGNED, EXAMPLES, Log, logs, queries

FUTURE_MS = 10**12


class Group:
    """A consumer group on one partition. It answers a ``Resumer`` in place of the topic and the member."""

    name, id = "readings", "id"

    def __init__(self, query: fs.Query, sent: list[Message]) -> None:
        self.query, self.sent = query, sent
        self.position, self.metadata = -1, ""
        #: Where the latest member began to read.
        self.start = 0

    def describe(self) -> None:
        pass

    def ranges(self, _numbers: object) -> dict[int, tuple[int, int]]:
        return {0: (0, len(self.sent))}

    def offsets_at(self, times_ms: dict[int, int]) -> dict[int, int]:
        return {number: next((each.at for each in self.sent if each.ms >= ms), -1) for number, ms in times_ms.items()}

    def committed(self, *_: object) -> list[SimpleNamespace]:
        position = {"offset": self.position, "metadata": self.metadata}
        return [SimpleNamespace(partition=0, error=None, leader_epoch=None, **position)]

    def read(self, end: int | None = None, limits: Iterable[tuple[int, int, int]] = ()) -> list[Any]:
        """Start a member, which reads up to an offset and commits. Returns its panes and asides."""
        member = assigned(plan(self.query, limits), self, self)
        self.start = member.position
        if not (unread := self.sent[member.position : end]):
            return []
        *found, point = member._feed(unread)
        if point.position > member.ready and (commit := member._windows.metadata(point, self.id)):
            self.position, self.metadata = point.position, str(commit)
        return found


def table(found: list[Any]) -> dict[Any, fs.Pane]:
    """What the documented upsert keeps."""
    return {(pane.key, pane.start): pane for pane in sorted(panes_of(found), key=lambda pane: pane.index)}


@EXAMPLES
@given(queries(ALIGNED), logs(), st.data())
def test_a_stuck_group_catches_up_with_a_healthy_one(query: fs.Query, log: Log, data: st.DataObject) -> None:
    """Wherever members with and without the remedy take turns, the table ends as if the wrong timestamps had been old ones."""
    records = [step for step in log if isinstance(step, dict)]  # they are shifted, because Kafka has no negative times
    sent = messages([{**each, "at": each["at"] + 1000, "received": each["received"] + 1000} for each in records])
    sometimes(sent, "a log has messages")
    if not sent:
        return
    wrong = data.draw(st.sets(st.integers(1, len(sent)), min_size=1, max_size=3))
    sent = [each._replace(ms=FUTURE_MS + each.at) if each.at in wrong else each for each in sent]
    closing = Message(len(sent), FUTURE_MS // 2, None)  # after the limit's offset, so its timestamp counts
    limits = [(0, len(sent) - 1, FUTURE_MS // 4), (1, 10**6, 0)]
    group, found = Group(query, [*sent, closing]), []
    for end in sorted(data.draw(st.lists(st.integers(0, len(sent)), max_size=4))):
        found += group.read(end, data.draw(st.sampled_from([(), limits])))
    found += group.read(None, limits)
    healthy = [each._replace(ms=0) if each.ms >= FUTURE_MS else each for each in group.sent]
    expected = table(partition(query).feed(healthy))
    sometimes(expected, "a table has rows")
    assert expected.items() <= table(found).items()
    assert table(Group(query, group.sent).read(None, limits)) == expected


def counts(found: list[Any]) -> dict[int, int]:
    return {start // 1000: pane.value["n"] for (_, start), pane in table(found).items()}


@pytest.mark.parametrize("is_still_ahead", [False, True])
def test_the_warning_contains_the_remedy(is_still_ahead: bool, caplog: pytest.LogCaptureFixture) -> None:
    """Its entry counts the late records, rejects the record from the future, and makes the group go back only once."""
    future_s = int(time.time()) + 86_400 if is_still_ahead else 5000
    group = Group(COUNTS, [reading(at, second) for at, second in enumerate([1, 2, future_s, 3, 12, 13, 25, 36, 47])])
    assert [each.position for each in group.read() if isinstance(each, fs.Aside)] == [3, 4, 5, 6, 7, 8]
    assert "(partition 0, offset 2)" in caplog.text
    limits = ast.literal_eval(re.findall(r"max_timestamps=(\[.*?\])", caplog.text)[0])

    found = group.read(None, limits)
    assert counts(found) == {0: 3, 10: 2, 20: 1, 30: 1}
    assert [(each.position, each.reason) for each in found if isinstance(each, fs.Aside)] == [(2, "future")]
    assert group.read(None, limits) == []
    assert group.start == 8


@pytest.mark.parametrize("is_whole", [False, True])
def test_the_first_message_is_from_the_future(is_whole: bool) -> None:
    """It sets neither the log clock nor the estimate of which windows lack deleted messages."""
    one = started(plan(COUNTS, limits=[(0, 0, 0)]), Start(0, is_whole))
    [aside] = one.feed([reading(0, 5000)])
    assert (aside.position, aside.reason, one.clock) == (0, "future", None)
    assert counts(one.feed([reading(1, 1), reading(2, 12), reading(3, 25)]))[10] == 1


def test_short_metadata_keeps_its_meaning() -> None:
    """``Table.follow`` copies stored metadata of any length to its database."""
    for stored in ("flocktime/1 id 1", "flocktime/1 id 1 2 3 4", "flocktime/1 id 1 2 3 4 5 6 7 8"):
        metadata = OffsetMetadata.parse(stored, "")
        assert OffsetMetadata.parse(str(metadata), "") == metadata
    assert OffsetMetadata.parse("flocktime/1 id 1 2 3 4 5 6", "") == OffsetMetadata("id", 2, 3, 4, 5)


@pytest.mark.parametrize(
    ("limits", "error"),
    [
        (5, TypeError),
        ((0, 21, 1000), TypeError),
        ([(0, 21)], TypeError),
        ([(0, 21, 1.5)], TypeError),
        ([(0, -1, 5)], ValueError),
    ],
)
def test_wrong_limits(limits: Any, error: type[Exception]) -> None:
    """They are refused by the call, before anything connects."""
    with pytest.raises(error, match="max_timestamps must"):
        results(COUNTS, {}, "readings", max_timestamps=limits)
