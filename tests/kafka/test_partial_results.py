"""The sample of a new consumer group, on a real broker."""

import json

import pytest
from confluent_kafka import Producer

from flocktime.stream.kafka import results
from tests.kafka.broker import until
from tests.kafka.jobs import HOUR, a_log, now, positions, running, truth

pytestmark = pytest.mark.processes


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_split_keys_are_refused(broker, settings, protocol):
    """The sample ends before an open transaction, and begins after the messages that retention has deleted."""
    events = a_log(2400, now() - HOUR, partitions=2, every=100)
    broker.create(settings.topic, 3)
    broker.send(settings.topic, events[:-100])
    broker.send(settings.topic, events[-100:], transaction="commit")
    broker.delete_before(settings.topic, 1000, partition=1)
    producer = Producer({"bootstrap.servers": broker.address, "transactional.id": f"{settings.topic}-open"})
    producer.init_transactions(60)
    producer.begin_transaction()
    for _ in range(600):
        producer.produce(settings.topic, json.dumps(events[-1].value), partition=1, timestamp=events[-1].ms)
    assert producer.flush(60) == 0
    config = {"bootstrap.servers": broker.address, "group.id": settings.topic, "group.protocol": protocol}
    try:
        with pytest.raises(ValueError, match="of the latest 699 records are in windows that are split"):
            next(results(settings.query(), config, settings.topic))
    finally:
        producer.abort_transaction(60)
    assert max(broker.positions(settings.topic, settings.topic)) < 0


@pytest.mark.parametrize("is_empty_at_first", [False, True])
def test_whole_keys_are_counted_once(broker, settings, is_empty_at_first):
    """The sample moves no offset, whether it is read before the member joins or afterwards."""
    events = a_log(1800, now() - HOUR, partitions=3, every=100)
    broker.create(settings.topic, 3)
    if not is_empty_at_first:
        broker.send(settings.topic, events)
    with running(settings, per_partition=False) as member:
        if is_empty_at_first:
            group = settings.config["group.id"]
            until(lambda: broker.admin.describe_consumer_groups([group])[group].result().members)
            broker.send(settings.topic, events)
        until(lambda: member.has(truth(settings, events)) and positions(broker, settings) == [600] * 3)
