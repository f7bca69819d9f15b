"""After SIGTERM, a Kafka collector with a slow sink has enough time to leave its group."""

import signal
from types import SimpleNamespace

import pytest

import flocktime.stream as fs
from flocktime.stream import _stopping
from flocktime.stream.kafka import results
from tests.kafka_fake.collector import STREAM, cluster_fixture  # noqa: F401


@pytest.fixture(name="process")
def process_fixture(cluster, monkeypatch):
    """Records in simulated time when the process would be terminated, and when it ends by itself."""
    process = SimpleNamespace(deadline=None, ended=None)

    def timer(seconds, *_):
        process.deadline = cluster.now + seconds
        return SimpleNamespace(start=lambda: None)

    def end(_number):
        process.ended = cluster.now

    monkeypatch.setattr(_stopping.threading, "Timer", timer)
    monkeypatch.setattr(signal, "raise_signal", end)
    former = signal.signal(signal.SIGTERM, signal.SIG_DFL)
    yield process
    signal.signal(signal.SIGTERM, former)


@pytest.mark.slow
@pytest.mark.parametrize("overhead_s", [0.6, 1.0])
def test_a_long_step_ends_before_the_deadline(cluster, process, overhead_s):
    """The signal arrives as a full step begins. A hung sink would still be ended before Docker kills it, after 10 s."""
    for key in range(40_000):
        cluster.send(1, key=key)
    cluster.send(100, key=0)
    query = STREAM.window(fs.Tumbling(60), by="key").agg(n=fs.count())
    for number, (_, panes) in enumerate(results(query, cluster.config, "topic")):
        step_s = overhead_s + len(panes) / 1000
        if number >= 12 and step_s > 2:
            signalled = cluster.now
            signal.getsignal(signal.SIGTERM)(signal.SIGTERM, None)
        cluster.now += step_s
        assert number < 20, "no step has taken more than two seconds"
    assert process.ended < process.deadline < signalled + 10
