"""``Member``: a ``Consumer`` of confluent-kafka that has joined its group.

The client reports many failures as values: as a negative offset, as an error among the messages, or as an error of one partition.
Each method here checks the result of its own call, so callers see only valid values and exceptions.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from inspect import isbuiltin
from itertools import groupby
from operator import methodcaller
from typing import Any, Final, NamedTuple

from confluent_kafka import OFFSET_END, Consumer, KafkaError, KafkaException, TopicPartition

from flocktime._process.log import is_due, logger
from flocktime.stream.kafka._client.topic import ATTEMPT_S, Topic

#: The timeout of the first request for the committed offsets. It is short, because the stop flag is checked only between
#: requests. The timeout doubles after each timeout, up to ``ATTEMPT_S``, so that a slow coordinator can still answer.
_FIRST_ATTEMPT_S: Final = 1.0
#: flocktime decides which offsets are committed, and where reading begins. These settings override the caller's settings.
_OWN_SETTINGS: Final = {
    "enable.partition.eof": True,
    "auto.offset.reset": "error",
    "enable.auto.commit": True,
    "enable.auto.offset.store": False,
    "auto.commit.interval.ms": 200,
}
#: By default, a consumer notices new partitions only after five minutes, so refresh the metadata every two seconds. librdkafka
#: derives the default of ``metadata.max.age.ms`` from the refresh interval. Pin that setting to its usual value, or the cached
#: metadata would expire within seconds.
_REFRESH_SETTINGS: Final = {"topic.metadata.refresh.interval.ms": 2000, "metadata.max.age.ms": 900_000}
#: Errors from which the client recovers by itself, without skipping a message.
_TRANSIENT: Final = {
    KafkaError._MAX_POLL_EXCEEDED,
    KafkaError._TRANSPORT,
    KafkaError._TIMED_OUT,
    KafkaError._ALL_BROKERS_DOWN,
    KafkaError.NOT_LEADER_FOR_PARTITION,
    KafkaError.COORDINATOR_NOT_AVAILABLE,
    KafkaError.NOT_COORDINATOR,
    KafkaError.UNKNOWN_MEMBER_ID,
}
#: The errors for an unknown topic or partition. They occur if the topic was deleted, but a single reply from a broker with
#: stale metadata causes them too.
_UNKNOWN: Final = {KafkaError.UNKNOWN_TOPIC_OR_PART, KafkaError._UNKNOWN_TOPIC, KafkaError._UNKNOWN_PARTITION}
#: The shortest time between two log lines about a topic's failed authentication.
_REPORT_EVERY_S: Final = 60.0


class MustRejoin(Exception):
    """The client cannot continue, but a new client can."""


class Fetched(NamedTuple):
    """Consecutive messages of a partition. If the client has reached the end of the log, ``end`` is the offset after them."""

    number: int
    messages: list[Any]
    end: int | None


def consumer_settings(config: dict[str, Any]) -> dict[str, Any]:
    """Combine flocktime's defaults, the caller's settings, and the settings that flocktime needs."""
    # The client would merge this deprecated dictionary over all other settings, including flocktime's own.
    config = dict(config)
    config.update(config.pop("default.topic.config", {}))
    defaults: dict[str, Any] = {}
    if _has_classic_protocol(config):
        defaults["partition.assignment.strategy"] = "cooperative-sticky"
    if "topic.metadata.refresh.interval.ms" not in config:
        defaults |= _REFRESH_SETTINGS
    # The client applies the settings in order, and accepts aliases such as ``topic.auto.offset.reset``. So ours must come last.
    allowed = {name: value for name, value in config.items() if name not in _OWN_SETTINGS}
    return defaults | allowed | _OWN_SETTINGS


def _has_classic_protocol(config: dict[str, Any]) -> bool:
    """Read ``group.protocol`` as the client does, which ignores its case and any leading spaces."""
    return str(config.get("group.protocol")).lstrip().lower() != "consumer"


def _collecting_errors(settings: dict[str, Any], errors: list[KafkaError]) -> dict[str, Any]:
    """Return the settings with an ``error_cb`` that appends to ``errors``, and then calls the caller's ``error_cb``."""
    if "error_cb" not in settings:
        # A signal handler would run inside a Python function, and confluent-kafka turns the handler's exception, such as
        # ``KeyboardInterrupt``, into a ``SystemError``. No handler runs inside a built-in method.
        return settings | {"error_cb": errors.append}
    callback = settings["error_cb"]
    if not callable(callback):
        return settings  # The client rejects it with a ``TypeError``.
    if isbuiltin(getattr(callback, "func", callback)):
        return settings  # For the same reason, do not wrap ``print``, or a ``partial`` of it, in a Python function.

    def on_error(error: KafkaError) -> None:
        errors.append(error)
        callback(error)

    return settings | {"error_cb": on_error}


class Member:
    """One client in a consumer group. A rebalance calls ``on_assign`` and ``on_revoke`` from within ``poll`` or ``close``.

    Args:
        topic: The topic to read.
        config: The caller's settings for the client.
        on_assign: Receives the numbers of the new partitions, if any, and returns the first offset to read in each partition.
        on_revoke: Receives the numbers of the partitions that this member has lost.

    Attributes:
        has_classic_protocol: Whether ``group.protocol`` is ``classic``, which is the default.
        is_out_of_range: Whether the client has stopped fetching a partition, because its offset is not in the log any more.
    """

    def __init__(
        self,
        topic: Topic,
        config: dict[str, Any],
        on_assign: Callable[[list[int]], dict[int, int]],
        on_revoke: Callable[[list[int]], None],
    ) -> None:
        settings = consumer_settings(config)
        self._errors: list[KafkaError] = []
        self._consumer = Consumer(_collecting_errors(settings, self._errors))
        self._topic = topic
        self._on_assign = on_assign
        self._on_revoke = on_revoke
        self._is_incremental = "cooperative" in settings.get("partition.assignment.strategy", "cooperative")
        self._is_closing = False
        #: The exception that ``on_assign`` has raised, if any. ``poll`` raises it again.
        self._failure: Exception | None = None
        self.has_classic_protocol = _has_classic_protocol(settings)
        self.is_out_of_range = False

    def join(self) -> None:
        """Subscribe to the topic."""
        self._consumer.subscribe([self._topic.name], on_assign=self._assign, on_revoke=self._revoke)

    def read_from(self, offsets: dict[int, int]) -> None:
        """Also read these partitions from these offsets, without joining the group."""
        self._consumer.incremental_assign([TopicPartition(self._topic.name, *each) for each in offsets.items()])

    def pause(self, numbers: set[int]) -> None:
        if numbers:
            self._consumer.pause([TopicPartition(self._topic.name, number) for number in numbers])

    def resume(self, numbers: set[int]) -> None:
        if numbers:
            self._consumer.resume([TopicPartition(self._topic.name, number) for number in numbers])

    def force_rebalance(self) -> None:
        """Force a rebalance by leaving the group and joining it again.

        Creating a new client would not be enough, because a static member gets its assignment back without a rebalance.
        """
        self._consumer.unsubscribe()
        self.join()

    def close(self) -> None:
        """Commit the stored offsets, and leave the group. If that commit fails, the next member repeats some results."""
        self._is_closing = True
        self._consumer.close()

    def poll(self, most: int, timeout_s: float) -> list[Fetched]:
        """Fetch up to ``most`` messages.

        Raises:
            MustRejoin: A broker did not know the topic, although the topic exists.
            KafkaException: The client has reported an error from which it does not recover.
        """
        items = self._consumer.consume(most, timeout_s)
        self._log_failed_authentication()
        if self._failure is not None:
            raise self._failure
        # On a live topic, the partitions alternate after almost every message, and each batch costs several calls of the client.
        by_partition = defaultdict[int, list[Any]](list)
        for number, group in groupby(items, methodcaller("partition")):
            by_partition[number] += group
        batches = [self._checked(number, group) for number, group in by_partition.items()]
        return [batch for batch in batches if batch.messages or batch.end is not None]

    def known_end(self, number: int) -> int:
        """The end offset of a partition according to the latest fetch, or 0 before the first fetch."""
        _, end = self._consumer.get_watermark_offsets(TopicPartition(self._topic.name, number), cached=True)
        return max(0, end)

    def committed(self, numbers: Iterable[int]) -> list[TopicPartition]:
        """The group's offsets with their metadata. A partition without a committed offset has a negative offset.

        ``on_assign`` may call this method, but must make no other request through the consumer. ``topic.py`` explains why.
        """
        asked = [TopicPartition(self._topic.name, number) for number in numbers]
        limit_s = _FIRST_ATTEMPT_S

        def ask() -> list[TopicPartition]:
            nonlocal limit_s
            try:
                answers = self._consumer.committed(asked, limit_s)
            except KafkaException as error:
                if error.args[0].code() == KafkaError._TIMED_OUT:
                    limit_s = min(2 * limit_s, ATTEMPT_S)
                raise
            for each in answers:
                # A partition with an error also has a negative offset, which would be mistaken for "nothing committed yet".
                if each.error is not None:
                    raise KafkaException(each.error)
            return answers

        return self._topic.patiently(ask)

    def store(self, number: int, offset: int, metadata: str, leader_epoch: int) -> None:
        """Give an offset to the client, which commits it within 0.2 s, and repeats a failed commit."""
        position = TopicPartition(self._topic.name, number, offset, metadata, leader_epoch)
        try:
            self._consumer.store_offsets(offsets=[position])
        except KafkaException as error:
            code = error.args[0].code()
            if code in _UNKNOWN:
                raise self._unknown_topic() from error
            # ``_STATE`` means that this member has lost the partition, which is harmless.
            if code != KafkaError._STATE:
                raise

    def _log_failed_authentication(self) -> None:
        """Log a failed authentication, which the client reports only to ``error_cb``. The client keeps retrying.

        Raising an error instead would end a collector that can survive an outage of its token service.
        """
        failures = [error for error in self._errors if error.code() == KafkaError._AUTHENTICATION]
        self._errors.clear()
        if failures and is_due(("Kafka authentication", self._topic.name), _REPORT_EVERY_S):
            logger("flocktime.stream").error(
                "%s: authentication with Kafka has failed, so this member may read nothing while it keeps retrying. If the "
                "credentials have changed, correct the sasl settings in config, and restart this program. If you use tokens, "
                "check the service that issues them. The client reports: %s",
                self._topic.name,
                failures[0].str(),
            )

    def _checked(self, number: int, items: list[Any]) -> Fetched:
        """Separate the messages of a partition from the errors and events among them."""
        if not any(map(methodcaller("error"), items)):
            return Fetched(number, items, None)
        messages = []
        end = None
        for item in items:
            error = item.error()
            if not error:
                messages.append(item)
                end = None  # The log has grown since an earlier EOF event.
            elif error.code() == KafkaError._PARTITION_EOF:
                end = item.offset()
            else:
                self._handle(error)
        if end is not None:
            # Take the lower of the EOF event's offset and the client's position, because either can be too high. The event may
            # date from before a rebalance that moved the position back. And some versions of the client advance the position
            # past the event, as if the event were a message.
            end = min(end, self._position(number))
        return Fetched(number, messages, end)

    def _position(self, number: int) -> int:
        """The offset after the latest message or transaction marker that the client has passed, or 0 if there was none."""
        [position] = self._consumer.position([TopicPartition(self._topic.name, number)])
        return max(0, position.offset)

    def _handle(self, error: KafkaError) -> None:
        """Raise an error that arrived among the messages, unless this member can continue."""
        code = error.code()
        if code == KafkaError._AUTO_OFFSET_RESET:
            self.is_out_of_range = True
        elif code in _UNKNOWN:
            raise self._unknown_topic()
        elif code in _TRANSIENT and not error.fatal():
            logger("flocktime.stream").warning("%s: %s", self._topic.name, error.str())
        else:
            raise KafkaException(error)

    def _unknown_topic(self) -> MustRejoin:
        self._topic.describe()  # It raises an error if the topic is really gone.
        return MustRejoin("a broker did not know the topic, so this member rejoins its consumer group")

    def _assign(self, _: Consumer, assigned: list[TopicPartition]) -> None:
        """The rebalance callback, which sets the first offset of each new partition.

        It must not raise an exception, because the client would then start reading at the committed offsets. So an error is
        saved here, and ``poll`` raises it.
        """
        starts = dict.fromkeys([each.partition for each in assigned], OFFSET_END)
        try:
            if not self._is_closing:
                starts |= self._on_assign(list(starts))
        except Exception as error:
            self._failure = error
        positions = [TopicPartition(self._topic.name, number, start) for number, start in starts.items()]
        if self._is_incremental:
            self._consumer.incremental_assign(positions)
        else:
            self._consumer.assign(positions)

    def _revoke(self, _: Consumer, revoked: list[TopicPartition]) -> None:
        self._on_revoke([each.partition for each in revoked])
