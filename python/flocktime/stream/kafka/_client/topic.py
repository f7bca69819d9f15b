"""``Topic``: a reader's requests for the metadata and the offsets of its topic.

These requests use an ``AdminClient`` instead of the consumer, because they are also made from within rebalance callbacks. In a
callback, ``Consumer.list_topics`` would clear the state that confluent-kafka keeps for the running ``consume`` call, and the
next callback would abort the process.

The client reports some failures as values, so each answer is checked here, next to its request.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable
from concurrent.futures import Future, wait
from contextlib import suppress
from typing import Any, Final, NamedTuple, TypeVar

from confluent_kafka import OFFSET_INVALID, KafkaError, KafkaException, TopicCollection, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, OffsetSpec  # type: ignore[attr-defined]

from flocktime._process.monotonic import monotonic
from flocktime.stream._stopping import Flag, Stopped
from flocktime.stream.kafka._outcomes import RecordsDeleted

T = TypeVar("T")

#: How long a failing request is repeated.
PATIENCE_S: Final = 30.0
#: The time limit of a single attempt.
ATTEMPT_S: Final = 5.0
#: How often a running reader checks the topic's id and partitions. It is also the time limit of ``ends``.
CHECK_S: Final = 1.0
#: The timeout of a request to describe the consumer group. This request must never time out: if it does, and the coordinator
#: becomes available later, librdkafka aborts the process (librdkafka issue 4605). So the timeout is the longest possible, and
#: an unanswered request is abandoned much earlier, after ``GROUP_PATIENCE_S``, by replacing the admin client.
_GROUP_LIMIT_S: Final = 3600
GROUP_PATIENCE_S: Final = 600
#: The permanent errors, which are not retried, each with its remedy.
LASTING: Final = {
    KafkaError.UNKNOWN_TOPIC_OR_PART: "Create the topic, or correct its name",
    KafkaError.TOPIC_AUTHORIZATION_FAILED: "The client needs the Read and Describe permissions on the topic",
    KafkaError.GROUP_AUTHORIZATION_FAILED: "The client needs the Read permission on the consumer group",
}
#: The prefixes of the caller's settings that are not passed to the admin client. Most of them apply only to consumers. The
#: others, such as callbacks, would add events to a queue of the admin client that nothing polls.
_OF_CONSUMERS: Final = (
    "group.",
    "session.",
    "heartbeat.",
    "partition.assignment.",
    "coordinator.",
    "max.poll.",
    "max.partition.",
    "fetch.",
    "enable.auto.",
    "enable.partition.",
    "auto.commit.",
    "auto.offset.",
    "offset.",
    "queued.",
    "isolation.",
    "check.crcs",
    "consume.",
    "default.topic.",
    "on_commit",
    "stats_cb",
    "statistics.",
    "error_cb",
    "throttle_cb",
    "logger",
    "debug",
)


class FoundMessage(NamedTuple):
    """The offset of a message, and its timestamp in milliseconds."""

    offset: int
    ms: int


class Topic:
    """Requests information about one topic from the brokers in the consumer's configuration.

    Failed requests are retried, so a broker failover does not cause an error.

    Attributes:
        id: The topic's id when it was first described.
        numbers: The numbers of its partitions when it was last described.
        below_minimum: The partitions that then had fewer replicas in sync than ``min.insync.replicas``. Since Kafka 3.7, their
            leader hides its latest messages until a replica returns, although it has already dated them.
    """

    def __init__(self, name: str, config: dict[str, Any], stop: Flag) -> None:
        self.name = name
        self._stop = stop
        self.servers = str(config.get("bootstrap.servers") or config.get("metadata.broker.list"))
        shared = {key: value for key, value in config.items() if not key.startswith(_OF_CONSUMERS)}
        # Admin requests go to the controller, and a failover can make another broker the controller. Refresh the metadata every
        # second, or the client could keep sending its requests to the former controller.
        own = {"log_level": 3, "topic.metadata.refresh.interval.ms": 1000}
        self._admin_config = shared | own
        self._admin = AdminClient(self._admin_config)
        self.id = ""
        self.numbers: list[int] = []
        self.below_minimum: set[int] = set()
        #: The topic's ``min.insync.replicas`` at the start. Without DescribeConfigs, the usual value in production is assumed.
        self._least_in_sync = 2
        self._description: Future[Any] | None = None
        self._next_check = monotonic() + CHECK_S
        self._group_answer: Future[Any] | None = None
        self._group_deadline = 0.0

    def close(self) -> None:
        """End the threads and connections of the admin client, which lasts as long as any reference to it."""
        del self._admin

    def patiently(self, request: Callable[[], T]) -> T:
        """Repeat a request until it succeeds.

        Raises:
            KafkaException: The request can never succeed, or has failed for ``PATIENCE_S``.
            Stopped: The stop flag was set.
        """
        end = monotonic() + PATIENCE_S
        while not self._stop.is_set():
            try:
                return request()
            except KafkaException as error:
                # The error code decides whether to retry. ``retriable()`` is no help, because only producers' errors set it.
                code = error.args[0].code()
                reason = error.args[0].str().removesuffix(".")
                if code in LASTING or monotonic() >= end:
                    remedy = LASTING.get(code, "Check the address, the credentials, and that the brokers are running")
                    raise KafkaException(
                        KafkaError(code, f"topic {self.name!r} on {self.servers}: {reason}. {remedy}")
                    ) from None
            time.sleep(0.1)
        raise Stopped

    def describe(self) -> None:
        """Learn the topic's id and partitions.

        Raises:
            RecordsDeleted: The topic was deleted and made again, so that its offsets begin at 0 again.
        """
        self._described(self.patiently(lambda: self._result(self._ask_description())))

    def try_to_describe(self) -> bool:
        """Do the same as ``describe``, but return false instead of repeating a failed request."""
        try:
            self._described(self._result(self._ask_description()))
        except KafkaException:
            return False
        return True

    def check_in_background(self) -> None:
        """Do the same as ``describe`` once a second, but without waiting for the answer."""
        self._abandon_overdue_request()
        if self._description is None and monotonic() >= self._next_check:
            self._description = self._ask_description()
        elif self._description is not None and self._description.done():
            answer = self._description
            self._description = None
            self._next_check = monotonic() + CHECK_S
            # Ignore a failed request, because the consumer already reports an outage or a deleted topic.
            with suppress(KafkaException):
                self._described(answer.result())

    def ask_about_group(self, group: str) -> Future[Any]:
        """Request the description of a consumer group, for ``assigned_partitions``. A pending request is reused."""
        if self._group_answer is None or self._group_answer.done():
            answers = self._admin.describe_consumer_groups([group], request_timeout=_GROUP_LIMIT_S)
            self._group_answer = answers[group]
            self._group_deadline = monotonic() + GROUP_PATIENCE_S
        return self._group_answer

    def settings(self) -> dict[str, str] | None:
        """The topic's configuration, or ``None`` if the client lacks the DescribeConfigs permission, as consumers often do."""

        def ask() -> Any:
            resource = ConfigResource(ConfigResource.Type.TOPIC, self.name)
            [answer] = self._admin.describe_configs([resource], request_timeout=ATTEMPT_S).values()
            return self._result(answer)

        try:
            settings = {name: entry.value for name, entry in self.patiently(ask).items()}
        except KafkaException as error:
            if error.args[0].code() != KafkaError.TOPIC_AUTHORIZATION_FAILED:
                raise
            return None
        self._least_in_sync = int(settings.get("min.insync.replicas") or self._least_in_sync)
        return settings

    def ranges(self, numbers: Iterable[int]) -> dict[int, tuple[int, int]]:
        """The oldest retained offset and the end offset of each partition."""
        lows = self._offsets(dict.fromkeys(numbers, OffsetSpec.earliest()))  # type: ignore[no-untyped-call]
        highs = self._offsets(dict.fromkeys(lows, OffsetSpec.latest()))  # type: ignore[no-untyped-call]
        return {number: (low, highs[number]) for number, low in lows.items()}

    def ends(self, numbers: Iterable[int]) -> dict[int, int]:
        """The end offsets of the partitions whose leaders answer within a second. The request is not repeated.

        This uses the admin client, because the same request on the consumer would have to wait for the consumer's pending
        fetch.
        """
        request = {TopicPartition(self.name, number): OffsetSpec.latest() for number in numbers}  # type: ignore[no-untyped-call]
        answers = self._admin.list_offsets(request, request_timeout=CHECK_S)
        # Wait longer than the request's timeout. If one broker hangs, the client delivers the other brokers' answers only just
        # after that timeout.
        wait(answers.values(), timeout=2 * CHECK_S)
        found = {}
        for each, answer in answers.items():
            if answer.done():
                with suppress(KafkaException):
                    found[each.partition] = self._position(answer).offset
        return found

    def offsets_at(self, times_ms: dict[int, int]) -> dict[int, int]:
        """For each partition, the first offset with at least this timestamp, or -1 if there is none."""
        return self._offsets({number: OffsetSpec.for_timestamp(max(0, ms)) for number, ms in times_ms.items()})

    def first_message(self, number: int, since_ms: int) -> FoundMessage | None:
        """A partition's first message with at least this timestamp, or ``None`` if there is none."""
        first = self._positions({number: OffsetSpec.for_timestamp(since_ms)})[number]
        return None if first.offset < 0 else FoundMessage(first.offset, first.timestamp)

    def _offsets(self, wanted: dict[int, Any]) -> dict[int, int]:
        return {number: position.offset for number, position in self._positions(wanted).items()}

    def _positions(self, wanted: dict[int, Any]) -> dict[int, Any]:
        def ask() -> dict[int, Any]:
            request = {TopicPartition(self.name, number): spec for number, spec in wanted.items()}
            answers = self._admin.list_offsets(request, request_timeout=ATTEMPT_S)
            return {each.partition: self._position(answer) for each, answer in answers.items()}

        return self.patiently(ask) if wanted else {}

    def _position(self, answer: Future[Any]) -> Any:
        """An answer of ``list_offsets``, with its ``offset`` and ``timestamp``. Each failure raises a ``KafkaException``."""
        try:
            position = self._result(answer)
        except KafkaException as error:
            if error.args[0].code() == KafkaError.UNKNOWN_TOPIC_OR_PART:
                # A broker may not know a new partition yet. Raise the error with a code that is not in ``LASTING``, so that
                # ``patiently`` retries the request.
                raise KafkaException(KafkaError(KafkaError._UNKNOWN_PARTITION)) from error
            raise
        # If the partition's leader times out or disconnects, the client returns ``OFFSET_INVALID`` instead of raising an error.
        if position.offset == OFFSET_INVALID:
            raise KafkaException(KafkaError(KafkaError._TRANSPORT, "the leader of a partition did not answer"))
        return position

    def _abandon_overdue_request(self) -> None:
        """Replace the admin client if the coordinator has not answered for ``GROUP_PATIENCE_S``."""
        if self._group_answer is not None and not self._group_answer.done() and monotonic() > self._group_deadline:
            self._admin = AdminClient(self._admin_config)
            self._group_answer = None
            self._description = None

    def _ask_description(self) -> Future[Any]:
        [answer] = self._admin.describe_topics(TopicCollection([self.name]), request_timeout=ATTEMPT_S).values()
        return answer

    def _described(self, description: Any) -> None:
        found = str(description.topic_id)
        if self.id not in ("", found):
            remedy = "Restart this program to read the new topic, and store its results in a new table"
            raise RecordsDeleted(f"{self.name} was deleted and made again. {remedy}")
        self.id = found
        self.numbers = [partition.id for partition in description.partitions]
        self.below_minimum = {partition.id for partition in description.partitions if self._lacks_replicas(partition)}

    def _lacks_replicas(self, partition: Any) -> bool:
        # A leader is always in sync. So without such a replica, either the replicas are not reported, or there is no leader to
        # confirm an end offset.
        in_sync = getattr(partition, "isr", None)
        if not in_sync:
            return False
        # Kafka limits the minimum to the number of replicas.
        return len(in_sync) < min(self._least_in_sync, len(partition.replicas))

    def _result(self, answer: Future[T]) -> T:
        while not wait([answer], timeout=0.1).done:
            if self._stop.is_set():
                raise Stopped
        return answer.result()


def assigned_partitions(answer: Future[Any], topic: str) -> set[int] | None:
    """Return the topic's partitions that are assigned to a member, according to the answer of ``Topic.ask_about_group``.

    Return ``None`` if the group is rebalancing, or if the request has failed.
    """
    try:
        group = answer.result()
    except KafkaException:
        return None
    if group.state.name != "STABLE":
        return None
    assignments = [member.assignment for member in group.members if member.assignment is not None]
    return {each.partition for assignment in assignments for each in assignment.topic_partitions if each.topic == topic}
