"""What an idle partition computes for the windows that are due or have closed."""

import flocktime.stream as fs
from flocktime.stream._open_windows import aligned
from tests.stream.kafka_messages import partition, reading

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
