"""What an idle partition computes for the windows that are due or have closed."""

from types import SimpleNamespace

import flocktime.stream as fs
from flocktime.stream._open_windows import aligned
from flocktime.stream.kafka import _reader
from tests.kafka_fake.cluster import START_MS, Cluster
from tests.kafka_fake.messages import partition, reading

STREAM = fs.Stream(time="at", unit="ms", max_delay=1)
QUERY = STREAM.window(fs.Sliding(20, every=10), by="key", lateness=600, late=fs.Count(3)).agg(n=fs.count())


def test_a_pause_without_news_merges_no_slices(monkeypatch):
    """Otherwise each pause of a second would cost as much as all retained windows."""
    windows = partition(QUERY)
    windows.feed([reading(0, 5), reading(1, 102)])
    monkeypatch.delattr(aligned, "Merged")
    assert windows.silent(104_000) == []


def test_a_pause_shows_a_correction_that_waits_for_its_trigger():
    """The late record belongs to two closed windows."""
    windows = partition(QUERY)
    windows.feed([reading(0, 5), reading(1, 102), reading(2, 103, at=6000)])
    assert [(pane.end, pane.value["n"]) for pane in windows.silent(105_000)] == [(10_000, 2), (20_000, 2)]


def test_a_pause_skips_an_empty_window_between_open_windows():
    """The long delay keeps both tumbling windows open until the pause."""
    stream = fs.Stream(time="at", unit="ms", max_delay=100)
    windows = partition(stream.window(fs.Tumbling(10), by="key").agg(n=fs.count()))
    assert windows.feed([reading(0, 5), reading(1, 25)]) == []
    assert [(pane.end, pane.value["n"]) for pane in windows.silent(200_000)] == [(10_000, 1), (30_000, 1)]


def test_an_idle_partition_scans_its_windows_only_if_one_is_due(monkeypatch):
    """A one-day window that slides each minute has many slices, and an idle partition polls several times per second."""
    query = fs.Stream(time="at", unit="ms", max_delay=1).window(fs.Sliding(86_400, 60), by="key").agg(n=fs.count())
    cluster = Cluster(monkeypatch)
    monkeypatch.setattr(_reader, "time", SimpleNamespace(time=lambda: START_MS / 1000 + cluster.now))
    cluster.send(0, key="a")
    scans = []
    monkeypatch.setattr(aligned, "sorted", lambda slices: scans.append(cluster.now) or sorted(slices), raising=False)
    panes = [pane for _, step in cluster.results(query, 150) for pane in step]
    assert [(pane.kind, pane.end - START_MS) for pane in panes] == [("early", 60_000), ("early", 120_000)]
    assert 2 <= len(scans) <= 3
