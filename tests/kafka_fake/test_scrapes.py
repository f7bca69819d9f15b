"""A scrape of the Prometheus metrics does not wait for a Kafka collector's poll, and still shows a stalled partition's lag."""

# pytest: slow

from concurrent.futures import ThreadPoolExecutor

import pytest
from prometheus_client import CollectorRegistry

from flocktime import Clock
from flocktime.integrations.prometheus import FlocktimeCollector
from tests.kafka_fake.collector import MINUTES, cluster_fixture, send  # noqa: F401
from tests.waiting import LIMIT_S


@pytest.fixture(name="scrape")
def scrape_fixture(monkeypatch):
    """A function that reads the lag in another thread, as an HTTP server does."""
    readers = set()  # Other tests leave half-built readers behind.
    monkeypatch.setattr("flocktime.stream.kafka.readers", readers)
    monkeypatch.setattr("flocktime.stream.kafka._reader.readers", readers)
    registry = CollectorRegistry()
    registry.register(FlocktimeCollector(Clock()))
    with ThreadPoolExecutor(1) as thread:
        yield lambda: thread.submit(registry.get_sample_value, "flocktime_kafka_lag", {"partition": "topic/0"}).result(
            LIMIT_S
        )


def test_a_scrape_does_not_call_a_polling_client(cluster, scrape):
    """Since confluent-kafka 2.16, such a call waits until the poll has ended, and usually for many more polls."""
    calls, calls_of_scrapes, lags = [], [], []

    def watermarks(*_, **__):
        calls.append(cluster.now)
        return 0, 1

    def scrape_during_the_poll():
        calls.clear()
        lags.append(scrape())
        calls_of_scrapes.extend(calls)

    send(cluster, [1])
    cluster.get_watermark_offsets = watermarks
    cluster.at_poll = scrape_during_the_poll
    list(cluster.results(MINUTES, 2))
    assert lags[-1] == 0
    assert not calls_of_scrapes


def test_the_lag_rises_behind_an_open_transaction(cluster, scrape):
    """The transaction hides 100 new messages per second, so all polls are empty. Each scrape happens during a poll."""
    lags = []
    send(cluster, [1])
    cluster.get_watermark_offsets = lambda *_, **__: (0, 1 + round(100 * cluster.now))
    cluster.at_poll = lambda: lags.append(scrape())
    list(cluster.results(MINUTES, 10))
    assert 880 <= lags[-1] <= 1005


def test_the_lag_rises_while_the_sink_is_blocked(cluster, scrape):
    """The loop does not poll meanwhile, so the scrape itself must ask the client."""
    send(cluster, [1, 100])
    source = cluster.results(MINUTES)
    next(source)
    before = scrape()
    cluster.get_watermark_offsets = lambda *_, **__: (0, 502)
    after = scrape()
    list(source)
    assert after == before + 500
