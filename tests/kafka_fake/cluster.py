"""A fake Kafka cluster in simulated time. It replaces the clients of confluent-kafka, and reports failures as they do."""

import json
import sys
import threading
import time
from collections import deque
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from types import SimpleNamespace

from confluent_kafka import OFFSET_INVALID, KafkaError, KafkaException

from flocktime.stream.kafka import results
from flocktime.stream.kafka._client import sample as _sample

START_MS = 1_772_366_400_000
EARLIEST, LATEST = -2, -1
TAIL = -2000


def answered(value):
    future = Future()
    future.set_result(value)
    return future


def failed(code):
    """The answer of the admin client to a request that has failed."""
    future = Future()
    future.set_exception(KafkaException(KafkaError(code)))
    return future


def item(partition, offset=OFFSET_INVALID, ms=0, value=None, code=None, epoch=0, key=None):
    """A message, or an error among the messages."""
    return SimpleNamespace(
        partition=lambda: partition,
        offset=lambda: offset,
        timestamp=lambda: (2, ms),
        key=lambda: key,
        value=lambda: value,
        leader_epoch=lambda: epoch,
        error=lambda: None if code is None else KafkaError(code),
    )


class Bystander:
    """A ``Consumer`` outside the group, which begins at an offset relative to the end of each partition."""

    def __init__(self, cluster, settings):
        self.settings = settings
        self.is_closed = False
        self._cluster = cluster
        self._positions = {}
        self._answers_at = cluster.now + cluster.connect_s
        cluster.bystanders.append(self)

    def assign(self, partitions):
        for each in partitions:
            wanted = len(self._cluster.logs[each.partition]) - (TAIL - each.offset)
            self._positions[each.partition] = max(wanted, self._cluster.oldest[each.partition])

    def list_topics(self, _topic, _timeout):
        pass

    def pause(self, partitions):
        for each in partitions:
            del self._positions[each.partition]

    def consume(self, count, timeout):
        cluster = self._cluster
        answering = self._positions.keys() - cluster.silent
        if not answering or cluster.now < self._answers_at:
            cluster.now += timeout
            return []
        number = min(answering)
        log = cluster.logs[number]
        found = log[self._positions[number] :][:count]
        self._positions[number] += len(found)
        return found or [item(number, len(log), code=KafkaError._PARTITION_EOF)]

    def close(self):
        self.is_closed = True


class Cluster:
    """One topic and one consumer group. The object is both the member's ``Consumer`` and the ``AdminClient``.

    Attributes:
        now: The simulated monotonic time, in seconds.
        config: The settings that ``results`` passes to the client.
        settings: The settings of the topic.
        replicas, isr: The brokers of each partition, and those that are in sync.
        epoch: The leader epoch of new messages.
        oldest: By partition, the oldest offset that retention has not deleted.
        commits: By partition, the group's offset and its metadata.
        hung: The partitions whose leader does not answer.
        fails: Receives the number of each request for offsets, and returns whether the connection breaks.
        at_poll: Is called before each poll.
        errors: Items that the next poll returns before any message.
        waited: The seconds that requests have waited for hung leaders.
        assignable: The partitions that the next rebalance assigns, or ``None`` for all.
        of_others: The partitions of other members.
        bystanders: The consumers that have read a sample.
        connect_s: How long such a consumer waits for its first message.
        silent: The partitions that send nothing to such a consumer.
    """

    def __init__(self, monkeypatch, partitions=1):
        self.now = 0.0
        self.topic_id = "first"
        self.logs = [[] for _ in range(partitions)]
        self.config = {"group.id": "group"}
        self.settings = {}
        self.replicas = [1]
        self.isr = [1]
        self.epoch = 0
        self.oldest = [0] * partitions
        self.commits = {}
        self.hung = set()
        self.fails = lambda _: False
        self.at_poll = lambda: None
        self.errors = deque()
        self.requests = 0
        self.waited = 0.0
        self.assignable = None
        self.of_others = []
        self.bystanders = []
        self.connect_s = 0
        self.silent = set()
        self.rebalances = 0
        self._on_revoke = lambda *_: None
        self._positions = {}
        self._reported_ends = {}
        self._is_joining = False
        for name, module in list(sys.modules.items()):
            if name.startswith(("flocktime.stream.kafka.", "flocktime.stream._table.")):
                for client in {"Consumer", "AdminClient"} & vars(module).keys():
                    monkeypatch.setattr(module, client, lambda _: self)
                if "monotonic" in vars(module):
                    monkeypatch.setattr(module, "monotonic", lambda: self.now)
        monkeypatch.setattr(_sample, "Consumer", partial(Bystander, self))

    def send(self, second, partition=0, message_key=None, **fields):
        ms = START_MS + round(1000 * second)
        log = self.logs[partition]
        value = json.dumps({"at": ms, **fields}).encode()
        log.append(item(partition, len(log), ms, value, epoch=self.epoch, key=message_key))

    def results(self, query, seconds=10, **options):
        """The results of a collector that stops after this many simulated seconds."""
        end = self.now + seconds
        stop = SimpleNamespace(is_set=lambda: self.now >= end)
        return results(query, self.config, "topic", stop=stop, **options)

    def rebalance(self, numbers):
        """Revoke the member's partitions, and assign these partitions at its next poll."""
        self.unsubscribe()
        self.assignable = numbers
        self._is_joining = True

    def forget_member(self):
        """Drop a member that has ended without leaving the group."""
        self._positions = {}
        self._reported_ends = {}
        self.assignable = None

    @contextmanager
    def frozen_member(self):
        """Let another member work in the block. Afterwards, the current member continues as if it still had its partitions."""
        names = "_positions", "_reported_ends", "_is_joining", "_on_assign", "_on_revoke"
        own = {name: getattr(self, name) for name in names}
        yield
        vars(self).update(own)

    # The methods of AdminClient.

    def describe_topics(self, *_, **__):
        partitions = [SimpleNamespace(id=each, replicas=self.replicas, isr=self.isr) for each in range(len(self.logs))]
        return {"topic": answered(SimpleNamespace(topic_id=self.topic_id, partitions=partitions))}

    def describe_configs(self, *_, **__):
        entries = {name: SimpleNamespace(value=value) for name, value in self.settings.items()}
        return {"topic": answered(entries)}

    def describe_consumer_groups(self, *_, **__):
        partitions = [SimpleNamespace(topic="topic", partition=each) for each in [*self._positions, *self.of_others]]
        members = [SimpleNamespace(assignment=SimpleNamespace(topic_partitions=partitions))]
        return {"group": answered(SimpleNamespace(state=SimpleNamespace(name="STABLE"), members=members))}

    def list_offsets(self, request, request_timeout):
        self.requests += 1
        is_broken = self.fails(self.requests)
        if self.hung & {each.partition for each in request}:
            self.now += request_timeout
            self.waited += request_timeout
        answers = {}
        for each, spec in request.items():
            is_unanswered = is_broken or each.partition in self.hung
            offset = OFFSET_INVALID if is_unanswered else self._offset(each.partition, spec._value)
            has_timestamp = spec._value >= 0 and offset >= 0
            timestamp = self.logs[each.partition][offset].timestamp()[1] if has_timestamp else -1
            answers[each] = answered(SimpleNamespace(offset=offset, timestamp=timestamp))
        return answers

    def _offset(self, number, wanted):
        log = self.logs[number]
        oldest = self.oldest[number]
        if wanted == EARLIEST:
            return oldest
        if wanted == LATEST:
            return len(log)
        return next((message.offset() for message in log[oldest:] if message.timestamp()[1] >= wanted), -1)

    # The methods of Consumer.

    def subscribe(self, _topics, on_assign, on_revoke):
        self._on_assign = on_assign
        self._on_revoke = on_revoke
        self._is_joining = True

    def unsubscribe(self):
        self._on_revoke(self, [SimpleNamespace(partition=number) for number in self._positions])
        self._positions = {}
        self._reported_ends = {}

    close = unsubscribe

    def incremental_assign(self, partitions):
        self._positions |= {each.partition: each.offset for each in partitions}

    def assign(self, partitions):
        self._positions = {each.partition: each.offset for each in partitions}

    def committed(self, partitions, _timeout):
        found = []
        for each in partitions:
            offset, metadata = self.commits.get(each.partition, (OFFSET_INVALID, None))
            found.append(
                SimpleNamespace(partition=each.partition, offset=offset, metadata=metadata, leader_epoch=0, error=None)
            )
        return found

    def store_offsets(self, offsets):
        self.commits |= {each.partition: (each.offset, each.metadata) for each in offsets}

    def position(self, partitions):
        return [SimpleNamespace(offset=self._positions.get(each.partition, OFFSET_INVALID)) for each in partitions]

    def get_watermark_offsets(self, *_, **__):
        return OFFSET_INVALID, OFFSET_INVALID

    def consume(self, _count, timeout):
        self.now += timeout
        self.at_poll()
        if self._is_joining:
            self._rebalance()
        found = list(self.errors)
        self.errors.clear()
        for number, position in self._positions.items():
            log = self.logs[number]
            if 0 <= position < self.oldest[number]:
                found.append(item(number, code=KafkaError._AUTO_OFFSET_RESET))
                self._positions[number] = OFFSET_INVALID
            elif position >= 0 and number not in self.hung and self._reported_ends.get(number) != len(log):
                found += [*log[position:], item(number, len(log), code=KafkaError._PARTITION_EOF)]
                self._positions[number] = self._reported_ends[number] = len(log)
        return found

    def _rebalance(self):
        numbers = range(len(self.logs)) if self.assignable is None else self.assignable
        self.assignable = None
        self.rebalances += 1
        self._is_joining = False
        self._on_assign(self, [SimpleNamespace(partition=number) for number in numbers])


def replace_sleep(monkeypatch, pass_time):
    """Replace ``time.sleep`` in this thread only. A thread of an earlier test would otherwise race through the simulated time."""
    thread, sleep = threading.current_thread(), time.sleep

    def dispatch(seconds):
        if threading.current_thread() is thread:
            pass_time(seconds)
        else:
            sleep(seconds)

    monkeypatch.setattr(time, "sleep", dispatch)
