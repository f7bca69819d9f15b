"""``Sample``: reads the latest messages of a topic, with a client that neither joins the consumer group nor commits."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import Any, Final

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from flocktime.stream.kafka._client.member import consumer_settings
from flocktime.stream.kafka._client.topic import ATTEMPT_S, Topic

#: The sample has this many messages in total, unless that breaks one of the limits for a partition.
_TOTAL: Final = 4_000
_LEAST_PER_PARTITION: Final = 10
_MOST_PER_PARTITION: Final = 500
#: The most messages in one poll, and how long the poll waits for them.
_BATCH: Final = 100
_POLL_S: Final = 0.1
#: librdkafka's ``RD_KAFKA_OFFSET_TAIL_BASE``. The logical offset ``_TAIL - n`` begins ``n`` offsets before the end that the
#: consumer can read. An offset that was calculated from ``Topic.ranges`` could lie behind an open transaction, and block.
_TAIL: Final = -2000
#: The caller's settings that concern only the real member.
_OF_THE_MEMBER: Final = {"group.instance.id", "on_commit", "stats_cb", "statistics.interval.ms"}
_OWN_SETTINGS: Final = {
    "enable.auto.commit": False,
    # Retention can delete a part of the sample. That is harmless, so do not let the client log its warning.
    "auto.offset.reset": "earliest",
    "log_level": 3,
    # The client notices the end of a partition only after a fetch has waited this long.
    "fetch.wait.max.ms": 100,
}


class Sample:
    """The latest messages of each partition. ``sizes`` contains the number of offsets in each partition that is not empty."""

    def __init__(self, topic: Topic, config: dict[str, Any], sizes: dict[int, int]) -> None:
        self._topic = topic
        per_partition = min(max(_TOTAL // len(sizes), _LEAST_PER_PARTITION), _MOST_PER_PARTITION)
        #: The number of messages that each unfinished partition must still deliver.
        self._missing = {number: min(size, per_partition) for number, size in sizes.items()}
        settings = {name: value for name, value in consumer_settings(config).items() if name not in _OF_THE_MEMBER}
        self._consumer = Consumer(settings | _OWN_SETTINGS)

    def close(self) -> None:
        self._consumer.close()

    def batches(self) -> Iterator[tuple[int, list[Any]]]:
        """Yield the number of a partition, and its next messages.

        The sample has no time limit of its own, because a distant broker would then make it too small to show anything.

        Raises:
            KafkaException: Kafka has rejected a request, or has sent nothing for ``PATIENCE_S``.
            Stopped: The stop flag was set.
        """
        name = self._topic.name
        # Without the leaders, the client would wait for half a second before it looks up the offsets.
        self._topic.patiently(lambda: self._consumer.list_topics(name, ATTEMPT_S))
        self._consumer.assign([TopicPartition(name, number, _TAIL - count) for number, count in self._missing.items()])
        while self._missing:
            yield from self._topic.patiently(self._poll).items()

    def _poll(self) -> dict[int, list[Any]]:
        """Return the next messages by partition. Raise ``KafkaException`` if no partition has made progress."""
        unfinished = len(self._missing)
        messages = defaultdict[int, list[Any]](list)
        failure = None
        for item in self._consumer.consume(_BATCH, _POLL_S):
            error = item.error()
            number = item.partition()
            if error and error.code() != KafkaError._PARTITION_EOF:
                failure = error
            elif number in self._missing:
                if not error:
                    messages[number].append(item)
                    self._missing[number] -= 1
                if error or not self._missing[number]:
                    self._finish(number)
        if not messages and len(self._missing) == unfinished:
            silence = f"partition {min(self._missing)} has not sent its latest messages"
            raise KafkaException(failure or KafkaError(KafkaError._TIMED_OUT, silence))
        return messages

    def _finish(self, number: int) -> None:
        """Stop fetching a partition, whose new messages would otherwise delay the other partitions."""
        del self._missing[number]
        self._consumer.pause([TopicPartition(self._topic.name, number)])
