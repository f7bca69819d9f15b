"""What a reader of Kafka relies on: the latest messages of a log restore its windows. No broker is needed."""

# pytest: slow

from __future__ import annotations

import json
import threading
from copy import copy
from datetime import UTC, datetime, timedelta
from typing import Any
from unittest.mock import patch

import pytest
from confluent_kafka import KafkaError, KafkaException
from hypothesis import given
from hypothesis import strategies as st

import flocktime.stream as fs
from flocktime.stream.kafka import Partition, RecordsDeleted, horizon, results
from flocktime.stream.kafka._client.commits import CommittedOffset, OffsetMetadata
from flocktime.stream.kafka._client.topic import LASTING, Topic
from flocktime.stream.kafka._pace import MOST, Pace
from flocktime.stream.kafka._plan import Plan
from flocktime.stream.kafka._resuming.start import Start
from flocktime.stream.kafka._running.limits import Limits
from flocktime.stream.kafka._running.output import CommitPoint
from tests.kafka_fake.messages import (
    COUNTS,
    Message,
    messages,
    panes_of,
    partition,
    plan,
    reading,
    started,
    without_early,
)
from tests.reach import sometimes
from tests.stream.strategies import ALIGNED, EXAMPLES, Log, logs, outcomes, queries


@EXAMPLES
@given(queries(ALIGNED), logs(), st.data())
def test_a_restart_anywhere_changes_no_result(query: fs.Query, log: Log, data: st.DataObject) -> None:
    """Wherever a log is cut, the messages since ``clock - horizon`` lead to the results that follow without a cut.

    Silences show results that later messages contradict. They have no effect on others.
    """
    sent = messages(log)
    cut = data.draw(st.integers(0, len(sent)))
    whole = partition(query)
    for message in sent[:cut]:
        whole.feed([message])
        if data.draw(st.booleans()):
            whole.silent(message.ms + data.draw(st.integers(-5_000, 99_000)))
    needed = 0 if whole.clock is None else whole.clock - horizon(query)[0]
    start = next((message.at for message in sent[:cut] if message.ms >= needed), cut)
    again = partition(query, start=start)
    again.ready = cut
    size = data.draw(st.integers(1, 40))
    found = [outcome for first in range(start, len(sent), size) for outcome in again.feed(sent[first : first + size])]
    sometimes(0 < cut < len(sent), "a restart in the middle of a log")
    if cut < len(sent):
        assert without_early(found) == without_early(whole.feed(sent[cut:]))
        assert without_early(again.silent(10**9)) == without_early(whole.silent(10**9))


@EXAMPLES
@given(queries(ALIGNED), logs(), st.data())
def test_retention_anywhere_changes_or_names_a_window(query: fs.Query, log: Log, data: st.DataObject) -> None:
    """After two restarts with deleted messages, each pane is right. If no open window needed them, none is missing either.

    Some messages are unusable, and the timestamps of the producers need not ascend.
    """
    faults = st.sampled_from([{}, {}, {}, {"record": None}, {"ms": 0}])
    sent = [message._replace(**data.draw(faults)) for message in messages(log)]
    cuts = sorted(data.draw(st.tuples(*[st.integers(0, len(sent))] * 2)))
    reader, commit, position, low, found, has_lost = partition(query), None, 0, 0, [], False
    for end in [*cuts, len(sent)]:
        if commit is not None:
            low = data.draw(st.integers(low, position))
            needed = commit.clock - horizon(query)[0]
            start = next((message.at for message in sent[low:position] if message.ms >= needed), position)
            has_lost |= commit.has_lost_messages(low, start)
            before_ms = commit.greatest_unread(low, start, needed)
            reader = started(plan(query), Start(start, True, before_ms, CommittedOffset(position, None, commit)))
        if unread := sent[reader.position : end]:
            *outcomes, point = reader._feed(unread)
            found += outcomes
            commit, position = OffsetMetadata.parse(str(reader._windows.metadata(point, "id")), ""), end
    expected = panes_of(partition(query).feed(sent)) if sent else []
    sometimes(found, "a reader returns outcomes")
    sometimes(has_lost, "retention deletes a needed message")
    sometimes(not has_lost, "retention keeps all needed messages")
    if has_lost:
        assert all(pane in expected for pane in panes_of(found))
    else:
        assert panes_of(found) == expected


def test_old_messages_are_not_needed() -> None:
    """The commit names the first message that the open window may need, and a time that no earlier message exceeds."""
    one = Partition(COUNTS, lambda value: value)
    *_, point = one._feed([reading(offset, second) for offset, second in enumerate([1, 5, 18, 19, 22, 25])])
    assert one._windows.metadata(point, "id")[:5] == ("id", 25_000, 3, 18_000, 0)


@pytest.mark.parametrize("value", [None, {"no": "time"}])
def test_an_unusable_message_moves_the_log_clock(value: Any) -> None:
    """It closes a window. In pre-release 3 it does not, so that version's clock stays, and an upgrade emits the window."""

    def decode(value: Any) -> Any:
        return {**value}

    sent = [reading(0, 1), Message(1, 30_000, value)]
    one = Partition(COUNTS, decode)
    *outcomes, point = one._feed(sent)
    assert [(pane.start, pane.index) for pane in panes_of(outcomes)] == [(0, 2)]
    assert one._windows.metadata(point, "id")[:2] == ("id", 30_000)
    committed = CommittedOffset(2, None, OffsetMetadata.parse("flocktime/1 id 1000", ""))
    upgraded = started(Plan(COUNTS, decode, None, Limits()), Start(0, True, committed=committed))
    assert upgraded.feed(sent) == panes_of(outcomes)


def test_a_message_has_any_number_of_records() -> None:
    """A skipped message moves the log clock, a message that fails halfway counts not at all, and one checkpoint follows each."""

    def records(message: Message) -> Any:
        for key in message.value()["keys"]:
            yield {"at": message.ms, "key": key.lower()}

    late = (
        fs.Stream(time=lambda _: 0, unit="ms", max_delay=1)
        .window(fs.Tumbling(10), by="key", lateness=60)
        .agg(n=fs.count())
    )
    sent = [reading(0, 1, keys="ab"), reading(1, 2, keys=["a", 5]), reading(2, 20, keys=""), reading(3, 21, keys="aa")]
    found = Partition(late, json.loads, records=records)._feed(sent)
    shown = [
        each.position if isinstance(each, CommitPoint | fs.Aside) else (each.key, each.value["n"]) for each in found
    ]
    assert shown == [1, 2, ("a", 1), ("b", 1), 3, ("a", 3), 4, 4]
    assert [each.value["n"] for each in found[-3].replaces] == [1]  # panes of one window never share an index


@pytest.mark.parametrize("unit", [None, "s", "ms", "us"])
def test_an_empty_partition_is_silent(unit: str | None) -> None:
    """It has no time yet, whatever the unit of the stream."""
    query = fs.Stream(max_delay=2, unit=unit).window(fs.Tumbling(10)).agg(n=fs.count())
    assert Partition(query, json.loads).silent(1_790_000_000_000) == []


def test_a_result_replaces_what_silence_has_shown() -> None:
    """A sink that deletes the replaced panes keeps one pane of the window."""
    one = Partition(COUNTS, lambda value: value)
    one.feed([reading(0, 1)])
    [early] = one.silent(10**6)
    [final] = one.feed([reading(1, 30)])
    assert (early.kind, final.kind, final.replaces) == ("early", "on-time", (early,))


@pytest.mark.parametrize(
    ("fixed_s", "each_s", "longest_s", "least"),
    [(0, 1e-7, 0.5, MOST), (0.001, 0.031, 0.5, 4), (0.6, 1e-5, 2.5, MOST), (0, 40, 100, 1)],
)
def test_steps_fit_the_sink(fixed_s: float, each_s: float, longest_s: float, least: int) -> None:
    """They are short for a sink that is slow for each pane, and large for one that is slow for each call."""
    pace = Pace(limit_s=100)
    for _ in range(30):
        pace.took(fixed_s + each_s * pace.size, pace.size)
    assert pace.size >= least
    assert fixed_s + each_s * pace.size <= longest_s


async def _awaited(_: Any) -> None:
    pass


@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        ({"topic": ["a", "b"]}, TypeError, "once for each topic"),
        ({"topic": "^readings-.*"}, ValueError, "once for each topic"),
        ({"aside": _awaited}, TypeError, "aside is a coroutine function"),
        ({"decode": bytes, "records": list}, TypeError, "not both"),
        ({"stop": True}, TypeError, "threading.Event"),
    ],
)
def test_wrong_arguments(arguments: dict[str, Any], error: type[Exception], message: str) -> None:
    """They are refused by the call, before anything connects."""
    with pytest.raises(error, match=message):
        results(COUNTS, {}, **{"topic": "readings", **arguments})


@EXAMPLES
@given(queries(ALIGNED), logs())
def test_silence_shows_what_the_end_of_the_log_confirms(query: fs.Query, log: Log) -> None:
    """After a long silence, a table has the same values as if the log had ended."""

    def table(found: list[fs.Pane | fs.Aside]) -> dict[Any, Any]:
        return {(pane.key, pane.start): pane.value for pane in found if isinstance(pane, fs.Pane)}

    sent, one = messages(log), partition(query)
    shown = [outcome for message in sent for outcome in [*one.feed([message]), *one.silent(message.ms)]]
    records: Log = [message.record for message in sent]
    assert table([*shown, *one.silent(10**9)]) == table(outcomes(query.start(), records))


def test_days_of_a_time_zone_and_times_as_text() -> None:
    """They have the same results. A window whose begin is deleted is named instead of a part of it."""
    stream = fs.Stream(time="at", max_delay=3600)
    query = stream.window(fs.Tumbling("day", zone="Europe/Berlin"), by="key").agg(n=fs.count())
    hours = [datetime(2026, 3, 28, 12, tzinfo=UTC) + timedelta(hours=hour) for hour in range(60)]
    sent = [
        Message(offset, int(hour.timestamp() * 1000), {"at": hour.isoformat(), "key": "a"})
        for offset, hour in enumerate(hours)
    ]
    whole, part = Partition(query, lambda value: value), Partition(query, lambda value: value, 2, is_whole=False)
    assert [pane.value["n"] for pane in whole.feed(sent)] == [11, 23, 24]
    [missing, *days] = part.feed(sent[2:])
    assert isinstance(missing.error, RecordsDeleted)
    assert missing.windows == ((hours[0] - timedelta(hours=13), hours[11]),)
    assert [day.value["n"] for day in days] == [23, 24]
    assert [pane.value["n"] for pane in whole.silent(sent[-1].ms + 86_400_000)] == [2]


def test_json_in_any_encoding() -> None:
    """The default decoder reads what ``json.loads`` reads, and reports the same errors."""
    text = '{"at": 1, "key": "é"}'
    values: list[Any] = [text.encode(each) for each in ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-32-be")]
    values += [text, b'{"at": 1, "key": "\xff"}', b'{"at"', b"5\x00", b"", None]
    query = fs.Stream(time="at", unit="s", max_delay=5).window(fs.Tumbling(10), by="key").agg(n=fs.count())
    sent = [Message(offset, 1000, value) for offset, value in enumerate(values)]

    def found(partition: Partition) -> list[str]:
        return list(map(repr, [*partition.feed(sent), *partition.silent(10**9)]))

    assert found(Partition(query, json.loads)) == found(Partition(query, lambda value: json.loads(value)))


@pytest.mark.parametrize("code", LASTING)
def test_a_refused_permission_is_reported_at_once(code: int) -> None:
    """A request that can never succeed is not repeated. Any other is, until a broker answers."""
    errors = [KafkaException(KafkaError(code)), KafkaException(KafkaError(KafkaError.NOT_LEADER_FOR_PARTITION))]

    def request() -> str:
        if errors:
            raise errors.pop()
        return "answer"

    topic = Topic("readings", {"log_level": 0}, threading.Event())
    with pytest.raises(KafkaException, match=f"topic 'readings' on None: .*{LASTING[code]}"):
        topic.patiently(request)
    assert not errors
    assert topic.patiently(request) == "answer"


def test_the_attributes_of_a_partition_are_plain() -> None:
    """A subclass can declare them, a mock can patch them, and a copy keeps their values."""

    class Declaring(Partition):
        position: int = 0

    one = Declaring(COUNTS, lambda value: value)
    before = copy(one)
    with patch.object(one, "ready", 2):
        assert one.feed([reading(0, 1), reading(1, 30)]) == []
    assert (before.position, vars(one)["position"], one.ready) == (0, 2, 0)
