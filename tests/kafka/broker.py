"""Apache Kafka on this machine: brokers in KRaft mode on loopback, and what tests do with their topics."""

from __future__ import annotations

import json
import socket
import struct
import subprocess
from base64 import urlsafe_b64encode
from collections.abc import Iterable, Iterator, Sized
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple
from uuid import uuid4

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from tests import waiting
from tests.addresses import reserved_port

SETTINGS = """\
process.roles={roles}
node.id={number}
controller.quorum.voters=1@127.0.0.1:{controller}
listeners=PLAINTEXT://127.0.0.1:{port},LOGIN://127.0.0.1:{login}{listener}
advertised.listeners=PLAINTEXT://127.0.0.1:{port},LOGIN://127.0.0.1:{login}
controller.listener.names=CONTROLLER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,LOGIN:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
sasl.enabled.mechanisms=OAUTHBEARER
listener.name.login.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule \
required unsecuredLoginStringClaim_sub="broker";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
inter.broker.listener.name=PLAINTEXT
log.dirs={folder}/data
offsets.topic.replication.factor={replicas}
offsets.topic.num.partitions=4
transaction.state.log.replication.factor={replicas}
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=4
group.initial.rebalance.delay.ms=0
group.min.session.timeout.ms=1000
group.consumer.min.session.timeout.ms=1000
group.consumer.session.timeout.ms=3000
group.consumer.min.heartbeat.interval.ms=100
group.consumer.heartbeat.interval.ms=500
broker.session.timeout.ms={session_ms}
broker.heartbeat.interval.ms=500
auto.create.topics.enable=false
leader.imbalance.check.interval.seconds=1
log.cleaner.backoff.ms=200
# By default, this buffer would take half of the heap.
log.cleaner.dedupe.buffer.size=16777216
log.retention.check.interval.ms=500
"""


#: A broker may be starting, or may no longer lead a partition or group.
until = partial(waiting.until, pause_s=0.1, ignoring=[KafkaException])


class Event(NamedTuple):
    """A message: its partition, its value, and its timestamp in milliseconds."""

    partition: int
    value: Any
    ms: int


class Node:
    """A process of a broker, which may be killed and started again."""

    def __init__(self, folder: Path, command: list[str]) -> None:
        self.folder, self._command = folder, command
        self.start()

    def start(self) -> None:
        """Start it. Its log continues."""
        with (self.folder / "log").open("a") as log:
            self._process = subprocess.Popen(self._command, stdout=log, stderr=log)

    def is_running(self) -> bool:
        """Whether the process has not ended."""
        return self._process.poll() is None

    def kill(self) -> None:
        """End it at once."""
        self._process.kill()
        self._process.wait()


class Broker:
    """Apache Kafka, which takes a topic for each test. The first of its nodes is the controller too."""

    def __init__(self, addresses: list[str], nodes: list[Node], login_address: str) -> None:
        self.address, self.nodes = ",".join(addresses), nodes
        #: It takes unsigned tokens, whose users have only the rights that a test gives them.
        self.login_address = login_address
        self.admin = AdminClient({"bootstrap.servers": self.address, "log_level": 0})

    def is_ready(self) -> bool:
        """Whether all nodes answer."""
        with suppress(KafkaException):
            return len(self.admin.list_topics(timeout=1).brokers) == len(self.nodes)
        return False

    def log(self) -> str:
        """What the nodes say."""
        return "\n".join((node.folder / "log").read_text() for node in self.nodes)

    def create(self, topic: str, partitions: int = 1, **settings: str) -> None:
        """Make a topic, and wait until a broker knows it. In the names of settings, ``_`` stands for a dot."""
        config = {name.replace("_", "."): value for name, value in settings.items()}
        [done] = self.admin.create_topics([NewTopic(topic, partitions, len(self.nodes), config=config)]).values()
        done.result()  # This is the controller's reply. A broker applies the change a moment later.
        until(lambda: topic in self.admin.list_topics(timeout=10).topics, self.log, pause_s=0.01)

    def leaders(self, topic: str) -> set[int]:
        """The numbers of the nodes that lead its partitions."""
        return {each.leader for each in self.admin.list_topics(topic, timeout=10).topics[topic].partitions.values()}

    def move_leaders(self, topic: str) -> None:
        """Make the next replica of each partition its leader, while all nodes keep running."""

        def partitions() -> dict[int, Any]:
            return self.admin.list_topics(topic, timeout=10).topics[topic].partitions

        replicas = {number: each.replicas[1:] + each.replicas[:1] for number, each in until(partitions).items()}
        host, port = self.address.split(",")[0].split(":")
        with socket.create_connection((host, int(port))) as connection:
            send_frame(connection, _reassignment(topic, replicas))
            receive_frame(connection)
        # Once a second, the controller elects the first replica of each partition.
        wanted = {number: nodes[0] for number, nodes in replicas.items()}
        until(lambda: {number: each.leader for number, each in partitions().items()} == wanted, self.log)

    def delete(self, topic: str) -> None:
        """Delete a topic."""
        [done] = self.admin.delete_topics([topic]).values()
        done.result()
        until(lambda: topic not in self.admin.list_topics(timeout=10).topics)

    def delete_before(self, topic: str, offset: int, partition: int = 0) -> None:
        """Delete the first messages, as retention does."""
        [done] = self.admin.delete_records([TopicPartition(topic, partition, offset)]).values()
        done.result()

    def send(self, topic: str, events: Iterable[Event], transaction: str | None = None, **config: Any) -> None:
        """Send messages in this order; values that are no bytes as JSON. A ``transaction`` ends by "commit" or "abort"."""
        config |= {"transactional.id": topic} if transaction else {}
        ordered = {"enable.idempotence": True}  # otherwise a message that is sent again may come after later ones
        producer = Producer({"bootstrap.servers": self.address, "linger.ms": 5, **ordered, **config})
        if transaction:
            producer.init_transactions(60)
            producer.begin_transaction()
        for partition, value, ms in events:
            data = value if isinstance(value, bytes | None) else json.dumps(value)
            while True:
                with suppress(BufferError):
                    producer.produce(topic, data, partition=partition, timestamp=ms)
                    break
                producer.poll(0.1)
        assert producer.flush(60) == 0, f"messages were not delivered:\n{self.log()}"
        if transaction:
            getattr(producer, f"{transaction}_transaction")(60)

    def move_offset(self, topic: str, group: str, offset: int, partition: int = 0) -> None:
        """Do what ``kafka-consumer-groups.sh --reset-offsets`` does, as soon as the group has no member."""
        request = ConsumerGroupTopicPartitions(group, [TopicPartition(topic, partition, offset)])

        def move() -> bool:
            self.admin.alter_consumer_group_offsets([request])[group].result()
            return self.positions(topic, group)[partition] == offset

        until(move)

    def positions(self, topic: str, group: str) -> list[int]:
        """What a group has committed for each partition; a negative number for nothing."""
        consumer = Consumer({"bootstrap.servers": self.address, "group.id": group})
        numbers = self.admin.list_topics(topic, timeout=60).topics[topic].partitions
        found = consumer.committed([TopicPartition(topic, number) for number in sorted(numbers)], 60)
        consumer.close()
        return [each.offset for each in found]

    def read(self, topic: str) -> list[Event]:
        """All messages of a topic, by partition."""
        consumer = Consumer({"bootstrap.servers": self.address, "group.id": "test", "enable.partition.eof": True})
        numbers = list(self.admin.list_topics(topic, timeout=10).topics[topic].partitions)
        consumer.assign([TopicPartition(topic, number, 0) for number in numbers])
        found, ended = list[Event](), 0
        while ended < len(numbers):
            for message in consumer.consume(10_000, 1):
                ended += message.error() is not None
                if not message.error():
                    found.append(Event(message.partition(), message.value(), message.timestamp()[1]))
        consumer.close()
        return found


def send_frame(connection: socket.socket, frame: bytes) -> None:
    """Send a request or a reply of Kafka's protocol."""
    connection.sendall(len(frame).to_bytes(4) + frame)


def receive_frame(connection: socket.socket) -> bytes:
    """Receive a request or a reply. Raises ``ConnectionError`` if the other side has closed the connection."""
    size = int.from_bytes(connection.recv(4, socket.MSG_WAITALL))
    frame = connection.recv(size, socket.MSG_WAITALL)
    if size == 0 or len(frame) < size:
        raise ConnectionError("the connection was closed")
    return frame


def _reassignment(topic: str, replicas: dict[int, list[int]]) -> bytes:
    """The request AlterPartitionReassignments in version 0, which confluent-kafka does not offer."""

    def length(items: Sized) -> bytes:
        assert len(items) < 127, "a greater length needs a second byte"
        return bytes([len(items) + 1])

    no_tags = b"\0"
    # The API key, its version, the correlation id, and the length of the client id.
    request = struct.pack(">hhih", 45, 0, 1, 0) + no_tags
    timeout_ms = 60_000
    request += timeout_ms.to_bytes(4) + length([topic]) + length(topic) + topic.encode() + length(replicas)
    for number, nodes in replicas.items():
        request += number.to_bytes(4) + length(nodes) + b"".join(node.to_bytes(4) for node in nodes) + no_tags
    return request + no_tags + no_tags  # They end the topic and the request.


@contextmanager
def started(folder: Path, jars: str, replicas: int = 1, session_s: int = 3) -> Iterator[Broker]:
    """Run brokers that all have each partition. The heap of each one has 256 MB.

    A broker loses its partitions after ``session_s`` without a heartbeat. A short time suits tests that kill a broker, but a busy
    machine can exceed it too.
    """
    controller, *others = (reserved_port() for _ in range(2 * replicas + 1))
    ports, logins = others[:replicas], others[replicas:]

    def tool(name: str, *arguments: str) -> list[str]:
        quiet = "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"
        fast = "-XX:TieredStopAtLevel=1"  # to compile more would take longer than the tests
        return ["java", "-Xmx256m", "-XX:+UseSerialGC", fast, quiet, "-cp", f"{jars}/*", name, *arguments]

    cluster = urlsafe_b64encode(uuid4().bytes).decode().rstrip("=")
    nodes = list[Node]()
    try:
        for number, port in enumerate(ports, 1):
            own = folder / str(number)
            own.mkdir()
            roles, listener = "broker", ""
            if number == 1:
                roles, listener = "broker,controller", f",CONTROLLER://127.0.0.1:{controller}"
            settings = own / "server.properties"
            values = {"number": number, "port": port, "controller": controller, "folder": own, "replicas": replicas}
            values["session_ms"] = 1000 * session_s
            settings.write_text(
                SETTINGS.format(login=logins[number - 1], roles=roles, listener=listener, **values), encoding="utf-8"
            )
            form = tool("kafka.tools.StorageTool", "format", f"--cluster-id={cluster}", "-c", str(settings))
            subprocess.run(form, check=True, stdout=subprocess.DEVNULL)
            nodes.append(Node(own, tool("kafka.Kafka", str(settings))))
        broker = Broker([f"127.0.0.1:{port}" for port in ports], nodes, f"127.0.0.1:{logins[0]}")
        until(broker.is_ready, broker.log)
        yield broker
    finally:
        for node in nodes:
            node.kill()
