"""The results of a query over a Kafka topic, which survive kills and rebalances. Only the position in Kafka is stored.

A window needs only the latest messages of its partition. So a reader that gets a partition goes back so far, reads these again in
silence, and continues at the committed position. The results depend on the log alone, never on this machine's clock.
"""

from __future__ import annotations

import json
import logging
import math
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from itertools import groupby, takewhile
from typing import Any, Final, cast

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicCollection, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource  # type: ignore[attr-defined]

from flocktime._common.interrupts import raise_interrupt
from flocktime._common.steady import monotonic
from flocktime.stream.aligned import Aligned
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.panes import _new
from flocktime.stream.query import Query
from flocktime.stream.sources import _log_some
from flocktime.stream.times import BEFORE_ALL, UNITS, WrongTime
from flocktime.stream.windows import Session

__all__ = ["Partition", "RecordsDeleted", "horizon", "results"]

#: Begins the metadata of committed positions, with the version of their format.
FORMAT: Final = "flocktime/1"
#: After so many seconds without a message, a partition is silent.
SILENCE_S: Final = 1.0
#: How many seconds Kafka has for an answer.
PATIENCE_S: Final = 30.0
#: The answers that do not change if a request is repeated.
LASTING: Final = (
    KafkaError.UNKNOWN_TOPIC_OR_PART,
    KafkaError.TOPIC_AUTHORIZATION_FAILED,
    KafkaError.GROUP_AUTHORIZATION_FAILED,
)
#: More seconds than the longest day, week and month of any time zone has.
CALENDAR_S: Final = {"day": 172_800, "week": 691_200, "month": 2_764_800}
#: What ``decode``, a column or a fold raises if a message is bad. Any other exception ends the process.
BAD: Final = (ValueError, TypeError, LookupError, ArithmeticError, AttributeError, RecursionError, EOFError)

parse: Final = json.JSONDecoder().decode
_log: Final = logging.getLogger("flocktime.stream")
readers: Final[set[_Reader]] = set()  # those that run in this process, for metrics


class RecordsDeleted(Exception):
    """Kafka has deleted messages that were not read yet, or that a window needs."""


def _parsed(value: bytes) -> Any:
    """What ``json.loads`` returns, which takes 1.4 times as long: it looks for other encodings than UTF-8 first."""
    try:
        return parse(value.decode())
    except (ValueError, AttributeError):
        return json.loads(value)


class Partition:
    """The windows of one partition, which is a log with a clock of its own. It does no I/O.

    Args:
        query: what is calculated.
        decode: returns the record of a message's value.
        start: the first offset that is read.
        is_whole: no window needs messages before it.

    Attributes:
        position, end: the next offset, and the end of the log as far as known.
        ready, epoch: the committed position, and the leader epoch there. Messages before it lead to nothing.
        silent_from: when the partition counts as silent.
    """

    def __init__(self, query: Query, decode: Callable[[Any], Any], start: int = 0, is_whole: bool = True) -> None:
        windowed, stream = query.windowed, query.windowed.stream
        self._decode, self._margin = _parsed if decode is json.loads else decode, horizon(query)[1]
        self._second, self._message = UNITS.get(stream.unit or ""), cast("Any", None)
        arrival = lambda _: self._message.timestamp()[1]  # noqa: E731
        if stream.unit != "ms":
            arrival = lambda _: self._moment(self._message.timestamp()[1])  # noqa: E731
        stream = replace(stream, time=stream.time or arrival, arrival=arrival)
        self._run = replace(query, windowed=replace(windowed, stream=stream)).start()
        self.position = self.end = self.ready = start
        self.silent_from = self.epoch = math.inf
        #: If the partition is not whole, windows that begin before the second one may lack messages.
        self.is_whole, self._whole_from, self._shown = is_whole, cast("Any", None), BEFORE_ALL

    def _moment(self, ms: float) -> Any:
        """A time of the stream."""
        return ms * self._second / 1000 if self._second else datetime.fromtimestamp(ms / 1000, UTC)

    @property
    def clock(self) -> int | None:
        """The log clock in milliseconds; ``None`` before the first record."""
        clock, scale = self._run._clock, self._run._scale
        return None if clock == BEFORE_ALL else round(scale.seconds(clock + scale.offset) * 1000)

    def has_changed(self, messages: list[Any]) -> bool:
        """Whether a message before the committed position is another one now, because brokers have lost the former one."""
        again = takewhile(lambda message: message.offset() < self.ready, messages)
        return any((message.leader_epoch() or 0) > self.epoch for message in again)

    def feed(self, messages: list[Any]) -> list[Pane | Aside]:
        """Add the next messages, and return what they lead to."""
        found: list[Pane | Aside] = []
        records = self._records(messages, found)
        while self.position <= messages[-1].offset():
            with suppress(WrongTime):  # only the first record raises it, which may be any one after a restart
                for _ in self._run._steps(records):
                    found += self._checked(self._run._take(), self._message.offset() + 1)
                self.position = messages[-1].offset() + 1
            found += self._checked(self._run._take(), self._message.offset() + 1)
        self._shown = BEFORE_ALL
        return found

    def silent(self, now: int) -> list[Pane | Aside]:
        """What would follow if no message came until ``now``, in milliseconds. It changes no result, and is returned once."""
        clock, windows = self._run._clock, cast("Aligned", self._run._windows)
        since, self._shown = self._shown, max(self._run._scale.read(self._moment(now)), clock)
        self.ready = -1  # it is passed
        return self._checked(windows.ahead(clock, since, self._shown), self.position)

    def _records(self, messages: list[Any], found: list[Pane | Aside]) -> Iterator[Any]:
        self._whole_from = self._whole_from or self._moment(messages[0].timestamp()[1] + self._margin)
        for message in messages:
            self._message = message
            try:
                record = self._decode(message.value())
            except Exception as error:
                found += self._checked([Aside(message.value(), 0, "bad", error=error)], message.offset() + 1)
            else:
                yield record

    def _checked(self, outcomes: list[Any], position: int) -> list[Pane | Aside]:
        """Give new outcomes their position in the log, and replace panes that may lack messages."""
        found: list[Pane | Aside] = []
        for outcome in outcomes:
            if isinstance(outcome, Aside):
                if (error := outcome.error) is not None:
                    raise_interrupt(error)
                    if isinstance(error, OSError) or not isinstance(error, BAD):  # some OSErrors are a ValueError too
                        error.add_note(f"at offset {position - 1}. If that message is bad, raise a ValueError")
                        raise error
                found.append(outcome if outcome.position is None else outcome._replace(position=position - 1))
            elif self.is_whole or outcome.start >= self._whole_from:
                found.append(_new(Pane, (*outcome[:6], position, outcome.replaces)))
            elif outcome.kind != "early":
                error = RecordsDeleted(f"Kafka has deleted messages that the window of {outcome.key!r} may need")
                found.append(Aside(None, None, "bad", ((outcome.start, outcome.end),), error=error))
        return found if position > self.ready else []


def results(
    query: Query,
    config: dict[str, Any],
    topic: str,
    *,
    decode: Callable[[Any], Any] = json.loads,
    aside: Callable[[Aside], object] | None = None,
) -> Iterator[tuple[int, list[Pane]]]:
    """Yield the results of a topic as pairs ``(partition, panes)``. The next step of the loop acknowledges the one before.

    After a rebalance, what was not acknowledged is repeated; after a kill, also what was acknowledged in the last 0.2 s. Of two
    results for the same partition, key and start, that with the greater ``pane.index``, the position in the log, is valid. If a
    partition is silent, it shows the windows that are due with the kind ``"early"``, because a message may still change them.

    Args:
        query: with tumbling or sliding windows. The stream has no ``arrival``: it is the timestamp of the message.
        config: for ``confluent_kafka.Consumer``, with ``bootstrap.servers`` and ``group.id``.
        topic: the name of the topic.
        decode: returns the record of a message's value. ``ValueError``, ``TypeError`` and the like mean that the message is bad,
            and it goes to ``aside``. Any other exception ends the loop before the position is committed.
        aside: called with each record that is missing in a window; its ``position`` is the offset. ``None``: some are logged.

    Raises:
        ValueError: the windows are sessions, the stream has an ``arrival``, or the topic is compacted.
        RecordsDeleted: messages were deleted before they were read. The error names the command with which to continue.
        KafkaException: Kafka refused a request.
    """
    if isinstance(query.windowed.window, Session):
        raise ValueError("a session may have any length, so no restart can restore it: use Tumbling or Sliding")
    if query.windowed.stream.arrival is not None:
        raise ValueError("arrival must not be set: for Kafka, it is the timestamp of the message")
    Partition(query, decode)  # refuses what else is wrong
    base = {} if config.get("group.protocol") == "consumer" else {"partition.assignment.strategy": "cooperative-sticky"}
    own = {"enable.partition.eof": True, "auto.offset.reset": "error"}
    own |= {"enable.auto.commit": True, "enable.auto.offset.store": False, "auto.commit.interval.ms": 200}
    return _Reader(query, {**base, **config, **own}, topic, decode, aside or _log_some()).results()


def _patient(request: Callable[..., Any], *arguments: Any) -> Any:
    """Repeat a request while another broker takes over, which is an ordinary event."""
    end = monotonic() + PATIENCE_S
    while True:
        try:
            return request(*arguments)
        except KafkaException as error:  # its retriable() is always False: only producers set it
            if error.args[0].code() in LASTING or monotonic() >= end:
                raise
            time.sleep(0.1)


@dataclass(eq=False)
class _Reader:
    """A member of a consumer group, with its partitions by number. The other fields are the arguments of ``results``."""

    query: Query
    config: dict[str, Any]
    topic: str
    decode: Callable[[Any], Any]
    aside: Callable[[Aside], object]
    partitions: dict[int, Partition] = field(default_factory=dict)
    id: str = ""  # of the topic

    def results(self) -> Iterator[tuple[int, list[Pane]]]:
        """Yield all results, and commit what is acknowledged."""
        own = {"log_level": 3, "topic.metadata.refresh.interval.ms": 1000}  # another broker may become the controller
        self._admin = AdminClient({**self.config, **own})
        _patient(self._check_topic)
        self._consumer, checked = Consumer(self.config), monotonic()
        self._consumer.subscribe([self.topic], on_assign=self._assign, on_revoke=self._revoke)
        readers.add(self)
        try:
            while True:
                for number, outcomes in self._outcomes(self._consumer.consume(10_000, 0.2)):
                    for aside in [outcome for outcome in outcomes if isinstance(outcome, Aside)]:
                        self.aside(aside)
                    if panes := [outcome for outcome in outcomes if isinstance(outcome, Pane)]:
                        yield number, panes
                if monotonic() > checked + SILENCE_S:
                    with suppress(KafkaException):  # no broker answers now
                        self._check_id()
                    checked = monotonic()
        finally:
            readers.discard(self)
            self._consumer.close()  # it commits what is acknowledged

    def _outcomes(self, messages: list[Any]) -> Iterator[tuple[int, list[Pane | Aside]]]:
        """What the messages of each partition lead to, and then the silence of others."""
        for number, group in groupby(messages, lambda message: message.partition()):
            own = list(group)
            errors = [error for message in own if (error := message.error())]
            for error in errors:
                if error.code() not in (KafkaError._PARTITION_EOF, KafkaError._MAX_POLL_EXCEEDED):
                    raise KafkaException(error)
            own = [message for message in own if not message.error()] if errors else own
            if partition := self.partitions.get(number):
                if partition.has_changed(own):
                    why = "lost messages that were read, and has others. Delete its latest results"
                    raise self._deleted(number, why)
                found = partition.feed(own) if own else []
                # An end may be from before a rebalance during this call, so that it says nothing about the position.
                partition.silent_from = monotonic() + SILENCE_S if errors else math.inf
                partition.end = self._consumer.get_watermark_offsets(TopicPartition(self.topic, number), cached=True)[1]
                yield number, found
                if own and partition.position >= partition.ready and partition.clock is not None:
                    state = f"{FORMAT} {self.id} {partition.clock}"
                    position = number, partition.position, state, own[-1].leader_epoch() or 0
                    self._consumer.store_offsets(offsets=[TopicPartition(self.topic, *position)])
        for number, partition in self.partitions.items():
            if monotonic() >= partition.silent_from and partition.position >= partition.ready:
                yield number, partition.silent(int(time.time() * 1000))

    def _assign(self, _: Consumer, partitions: list[TopicPartition]) -> None:
        _patient(self._check_id)
        starts = []
        for known in _patient(self._consumer.committed, partitions, PATIENCE_S):
            partition = self.partitions[known.partition] = _patient(self._resumed, known)
            starts.append(TopicPartition(self.topic, known.partition, partition.position))
        is_incremental = "cooperative" in self.config.get("partition.assignment.strategy", "cooperative")
        (self._consumer.incremental_assign if is_incremental else self._consumer.assign)(starts)

    def _revoke(self, _: Consumer, partitions: list[TopicPartition]) -> None:
        for each in partitions:
            self.partitions.pop(each.partition, None)

    def _check_id(self) -> None:
        """Raise an error if the topic was deleted and made again, because its offsets begin at 0 again."""
        [topic] = self._admin.describe_topics(TopicCollection([self.topic]), request_timeout=SILENCE_S).values()
        found = str(topic.result().topic_id)
        if self.id not in ("", found):
            raise RecordsDeleted(f"{self.topic} was deleted and made again. After a restart, this program reads it")
        self.id = found

    def _deleted(self, number: int, why: str) -> RecordsDeleted:
        """The error for messages that Kafka has no more, with the command with which to continue."""
        return RecordsDeleted(
            f"{self.topic}[{number}] {why}. To continue with what Kafka has, stop all members and run: "
            f"kafka-consumer-groups.sh --bootstrap-server {self.config['bootstrap.servers']} --group "
            f"{self.config['group.id']} --topic {self.topic}:{number} --reset-offsets --to-earliest --execute"
        )

    def _resumed(self, known: TopicPartition) -> Partition:
        """A partition at the committed position, which begins as far before it as windows need."""
        here, name = TopicPartition(self.topic, known.partition), f"{self.topic}[{known.partition}]"
        self._consumer.list_topics(self.topic, PATIENCE_S)  # a partition that had no leader then may have one now
        low, high = self._consumer.get_watermark_offsets(here, PATIENCE_S, cached=False)
        version, topic_id, *state = [*(known.metadata or "").split(), "", ""]
        if version.startswith("flocktime/") and version != FORMAT:
            raise ValueError(f"a newer version of flocktime has committed the position of {name}: {known.metadata}")
        is_new = known.offset < 0 or (version == FORMAT and topic_id != self.id)  # the group, or the topic
        start = low if is_new else known.offset
        if not low <= start <= high:
            why = f"was read until offset {start}, but has only the offsets from {low} to {high}"
            raise self._deleted(known.partition, why)
        if is_new or version != FORMAT:  # another program or an operator has set it
            return Partition(self.query, self.decode, start, start == 0)
        here.offset = max(0, int(state[0]) - horizon(self.query)[0])
        [found] = self._consumer.offsets_for_times([here], PATIENCE_S)
        start = min(found.offset, known.offset) if found.offset >= 0 else known.offset
        partition = Partition(self.query, self.decode, start, is_whole=low == 0 or start > low)
        partition.ready, partition.end = known.offset, high
        partition.epoch = math.inf if known.leader_epoch is None else known.leader_epoch
        if not partition.is_whole:
            _log.warning("%s: Kafka may have deleted messages of open windows, which then go to aside", name)
        return partition

    def _check_topic(self) -> None:
        """Compare the settings of the topic with what the query needs. Each message has the command that corrects one."""
        [found] = self._admin.describe_configs([ConfigResource(ConfigResource.Type.TOPIC, self.topic)]).values()
        settings = {name: entry.value for name, entry in found.result().items()}
        needed, kept = horizon(self.query)[0], int(settings["retention.ms"])
        lead = math.ceil(1000 * cast("float", self.query.windowed.stream.max_lead))
        limit = "message.timestamp.after.max.ms"  # since Kafka 3.6
        tool = f"kafka-configs.sh --bootstrap-server {self.config['bootstrap.servers']} --alter --topic {self.topic} --add-config"
        if "compact" in settings["cleanup.policy"]:
            raise ValueError(f"{self.topic} is compacted, and loses messages: {tool} cleanup.policy=delete")
        if 0 <= kept < needed:
            why = f"keeps messages for {kept / 1000} s, but a restart needs those of {needed / 1000} s. For a day more"
            _log.warning("%s %s: %s retention.ms=%s", self.topic, why, tool, needed + 86_400_000)
        if settings["message.timestamp.type"] == "CreateTime" and int(settings.get(limit, 0)) > lead:
            why = "accepts timestamps from the future, and one makes later records late. To refuse them"
            _log.warning("%s %s: %s %s=%s", self.topic, why, tool, limit, lead)


def horizon(query: Query) -> tuple[int, int]:
    """How far back a window needs messages in milliseconds, and how much of that is not its size."""
    windowed, stream = query.windowed, query.windowed.stream
    size: Any = windowed.window.size  # type: ignore[union-attr]  # it is no session
    margin: Any = (stream.max_delay or 0) + windowed.lateness + stream.max_lead  # type: ignore[operator]
    return math.ceil(1000 * (CALENDAR_S.get(size, size) + margin)), math.ceil(1000 * margin)
