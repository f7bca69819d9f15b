"""flocktime reads the caller's settings as librdkafka does."""

import pytest
from confluent_kafka import Consumer

from flocktime.stream.kafka._client.member import consumer_settings
from tests.kafka_fake.collector import cluster_fixture, collector_fixture  # noqa: F401


@pytest.mark.parametrize("protocol", ["consumer", "CONSUMER", " Consumer", "CLASSIC"])
def test_the_client_accepts_the_defaults_for_each_spelling_of_the_protocol(protocol):
    """The new protocol forbids an assignment strategy. The client has no broker, so it connects to nothing."""
    settings = consumer_settings({"group.id": "group", "group.protocol": protocol, "log_level": 0})
    Consumer(settings).close()
    assert ("partition.assignment.strategy" in settings) == (protocol == "CLASSIC")


def test_an_alias_cannot_override_a_setting_that_flocktime_needs():
    """The client applies the settings in order. With ``latest``, it would skip deleted messages silently."""
    settings = consumer_settings({"auto.offset.reset": "latest", "topic.auto.offset.reset": "latest"})
    assert [value for name, value in settings.items() if name.endswith("auto.offset.reset")][-1] == "error"


def test_an_interval_may_be_the_text_of_a_float(cluster, collector):
    """The client accepts that text."""
    cluster.config["max.poll.interval.ms"] = "300000.0"
    cluster.send(0)
    collector.run()
    assert collector.counts() == [1]
