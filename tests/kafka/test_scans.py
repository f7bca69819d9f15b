"""A scan with timers on real brokers and PostgreSQL equals a plain loop, or is refused before it stores a wrong row."""

import json
import signal
from uuid import uuid4

import pytest
from confluent_kafka import ElectionType, Producer, TopicPartition
from confluent_kafka.admin import NewPartitions, NewTopic

from tests.kafka.broker import started, until
from tests.kafka.conftest import kafka_jars
from tests.kafka.job import Settings
from tests.kafka.jobs import now
from tests.kafka.live_events import LiveEvents
from tests.kafka.sweep.storage import InPostgreSQL
from tests.kafka_fake.timed_scan import MAX_DELAY_MS, Outcomes, Stored, parse_stored, selects

pytestmark = pytest.mark.processes


class Pipeline:
    """A topic, a schema, and the collectors between them. Each wait checks the tables, and fails at the first wrong row."""

    def __init__(self, broker, postgres, start, rng, partitions):
        self.broker = broker
        self.topic = f"scan-{uuid4().hex}"
        self.events = LiveEvents(rng, partitions)
        self.storage = InPostgreSQL(postgres)
        self.collectors = []
        self._start = start
        self._logs = []

    def close(self):
        self.storage.close()

    def start_collector(self):
        config = {"bootstrap.servers": self.broker.address, "group.id": self.topic}
        process, log = self._start(Settings(self.storage.url, self.topic, "outputs", config), "scan_job")
        self.collectors.append(process)
        self._logs.append(log)
        return process

    def end(self, collector, signal_number):
        collector.send_signal(signal_number)
        collector.wait()
        self.collectors.remove(collector)

    def log(self):
        return "\n".join(log() for log in self._logs)

    def send(self, count=30, **options):
        with self.events.sending(count) as messages:
            self.broker.send(self.topic, messages, **options)

    def abort(self, count=10):
        self.broker.send(self.topic, self.events.make(count), transaction="abort")

    def add_partition(self):
        total = self.events.partitions + 1
        self.broker.admin.create_partitions([NewPartitions(self.topic, total)])[self.topic].result()
        until(lambda: len(self.partitions()) == total)
        self.events.partitions = total

    def partitions(self):
        return self.broker.admin.list_topics(self.topic, timeout=10).topics[self.topic].partitions

    def checked(self):
        found = self.storage.read(*selects("outputs"))
        stored = Stored(Outcomes({}, {}), [], []) if found is None else parse_stored(*found)
        mistake = self.events.mistake_in(stored)
        assert mistake is None, f"{mistake}\n{self.log()}"
        return stored

    def wait(self, condition):
        def is_met():
            assert all(collector.poll() is None for collector in self.collectors), self.log()
            return condition(self.checked())

        until(is_met, self.log, pause_s=0.25)

    def keep_sending(self, seconds):
        end_ms = now() + 1000 * seconds

        def send_more(_):
            self.send()
            return now() > end_ms

        self.wait(send_more)

    def finish(self):
        self.wait(self.events.is_complete)
        stored = self.checked()
        counts = len(self.events.sent), len(self.events.slow), len(stored.late), stored.outcomes.count()
        print("{} events, {} slow, {} late, {} outcomes".format(*counts))


@pytest.fixture
def make_pipeline(postgres, start, rng):
    pipelines = []

    def make_pipeline(broker, partitions):
        pipelines.append(Pipeline(broker, postgres, start, rng, partitions))
        return pipelines[-1]

    yield make_pipeline
    for pipeline in pipelines:
        pipeline.close()


@pytest.fixture
def three_brokers(tmp_path, campaign):
    if not campaign:
        pytest.skip("three brokers take long to start")
    with started(tmp_path, kafka_jars(), replicas=3, session_s=6) as cluster:
        yield cluster


def test_a_standby_continues_after_a_kill(broker, make_pipeline):
    """It reads an added partition and skips aborted messages. Its timers fire although the log ends with an abort."""
    pipeline = make_pipeline(broker, partitions=2)
    broker.create(pipeline.topic, 2)
    pipeline.send()
    first = pipeline.start_collector()
    pipeline.wait(pipeline.events.has_reached)

    pipeline.start_collector()
    pipeline.abort()
    pipeline.add_partition()
    pipeline.send(transaction="commit")
    pipeline.end(first, signal.SIGKILL)
    pipeline.send()
    pipeline.abort()
    pipeline.finish()


@pytest.mark.parametrize("ending", ["commit", "abort"])
def test_an_open_transaction_makes_no_other_record_late(ending, broker, make_pipeline, campaign):
    """Kafka withholds all later messages of a partition until the transaction ends, so the timers must wait too."""
    if not campaign:
        pytest.skip("this long transaction runs with --campaign")
    pipeline = make_pipeline(broker, partitions=2)
    broker.create(pipeline.topic, 2)
    pipeline.send()
    pipeline.start_collector()
    pipeline.wait(pipeline.events.is_complete)

    producer = Producer({"bootstrap.servers": broker.address, "transactional.id": pipeline.topic})
    producer.init_transactions(60)
    producer.begin_transaction()
    with pipeline.events.sending(1 if ending == "commit" else 0) as committed:
        [message] = committed or pipeline.events.make(1)
        producer.produce(pipeline.topic, json.dumps(message.value), partition=0, timestamp=message.ms)
        producer.flush(60)
    pipeline.keep_sending(5 * MAX_DELAY_MS / 1000)
    getattr(producer, f"{ending}_transaction")(60)
    pipeline.finish()


def test_collectors_and_brokers_are_killed(three_brokers, make_pipeline, rng):
    """Meanwhile, a standby waits, a collector freezes, partitions are added, and transactions commit and abort."""
    pipeline = make_pipeline(three_brokers, partitions=3)
    three_brokers.create(pipeline.topic, 3, min_insync_replicas="2")
    pipeline.send()
    pipeline.start_collector()
    pipeline.wait(pipeline.events.has_reached)
    for node in three_brokers.nodes[1:]:  # The first node is the only controller.
        pipeline.start_collector()
        pipeline.add_partition()
        pipeline.abort()
        pipeline.send(transaction="commit")
        pipeline.keep_sending(rng.uniform(1, 3))
        node.kill()
        pipeline.keep_sending(10)
        pipeline.end(pipeline.collectors[0], signal.SIGKILL)
        node.start()
        pipeline.keep_sending(5)
        pipeline.wait(pipeline.events.has_reached)
        until(lambda: all(len(each.isrs) == 3 for each in pipeline.partitions().values()))

    [frozen] = pipeline.collectors
    frozen.send_signal(signal.SIGSTOP)
    pipeline.start_collector()
    pipeline.keep_sending(5)
    pipeline.wait(pipeline.events.has_reached)
    frozen.send_signal(signal.SIGCONT)
    pipeline.keep_sending(5)
    pipeline.abort()
    pipeline.finish()


def test_an_election_that_loses_messages(three_brokers, make_pipeline):
    """New messages refill the lost offsets. No collector skips them, whether it was running, frozen or stopped meanwhile."""
    _, leader, follower = three_brokers.nodes
    running, frozen, stopped = pipelines = [make_pipeline(three_brokers, partitions=1) for _ in range(3)]
    for pipeline in pipelines:
        topic = NewTopic(pipeline.topic, 1, replica_assignment=[[2, 3]])
        three_brokers.admin.create_topics([topic])[pipeline.topic].result()
        until(pipeline.partitions)
        pipeline.send()
        pipeline.start_collector()

    follower.kill()
    for pipeline in pipelines:
        until(lambda pipeline=pipeline: pipeline.partitions()[0].isrs == [2])
        pipeline.send()
    for pipeline in pipelines:
        pipeline.wait(pipeline.events.has_reached)
    frozen.collectors[0].send_signal(signal.SIGSTOP)
    stopped.end(stopped.collectors[0], signal.SIGTERM)

    leader.kill()
    follower.start()
    for pipeline in pipelines:
        until(lambda pipeline=pipeline: elect_any_replica(pipeline) == 3, three_brokers.log)
        pipeline.send(60)
        assert len(three_brokers.read(pipeline.topic)) == 90, "no message was lost"
    frozen.collectors[0].send_signal(signal.SIGCONT)
    stopped.start_collector()

    for pipeline in running, frozen, stopped:
        if is_refused(pipeline):
            pipeline.start_collector()
            assert is_refused(pipeline), "a restart has accepted the loss"


def elect_any_replica(pipeline):
    """Return the leader of the pipeline's only partition."""
    pipeline.broker.admin.elect_leaders(ElectionType.UNCLEAN, [TopicPartition(pipeline.topic, 0)]).result()
    return pipeline.partitions()[0].leader


def is_refused(pipeline):
    """Wait until the latest collector has stored everything, or has ended because of the lost messages."""
    collector = pipeline.collectors[-1]
    until(lambda: pipeline.events.is_complete(pipeline.checked()) or collector.poll() is not None, pipeline.log)
    pipeline.checked()
    if collector.poll() is None:
        return False
    assert "RecordsDeleted" in pipeline.log()
    print(pipeline.log().splitlines()[-1])
    return True
