"""A reader gets every event or a gap, when it changes between processes and when several workers write a log."""

from __future__ import annotations

import asyncio
from itertools import count
from random import Random

import pytest

from flocktime import InvalidTimestamp
from flocktime.web import EventFeed
from flocktime.web import _feed as module
from tests.stamps import NOW_US, stamp
from tests.web.readers import MESSAGE, Entry, numbered, parsed, values


@pytest.fixture(autouse=True)
def _quick_responses(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each chunk of a response takes one second of a fake clock."""
    monkeypatch.setattr(module, "SILENCE_S", 0)
    monkeypatch.setattr(module, "monotonic", count().__next__)


def response(feed: EventFeed, last_id: str = "", **query: str) -> list[Entry]:
    async def collect() -> str:
        return "".join([chunk.decode() async for chunk in feed.stream(query, {"Last-Event-ID": last_id})])

    return parsed("".join(match[0] for match in MESSAGE.finditer(asyncio.run(collect()))))


def shown(entries: list[Entry]) -> list[object]:
    return [value for value in values(entries) if value != "watermark"]


def test_a_rolling_deployment() -> None:
    """Neither an event nor a watermark of the old process skips events of the new process."""
    old, new, events = EventFeed(), EventFeed(), numbered(3)
    old.publish(events[::2], stamp(NOW_US + 5000))
    new.publish([events[1]], stamp(NOW_US + 6000))
    for entry in response(old):
        assert shown(response(new, entry.id)) == ["gap", 1]
        assert shown(response(new, after=entry.id, resume="1")) == ["gap", 1]
    assert shown(response(new, after=response(old)[-1].id)) == ["gap", 1]  # as earlier clients resume
    assert shown(response(new, after=events[2][0].to_hex())) == []  # a time that the application has chosen


def test_a_position_in_text_form() -> None:
    """A page may put the text of ``event.stamp`` into a URL or a header by hand. It means the same as the digits."""
    feed, other, events = EventFeed(), EventFeed(), numbered(3)
    feed.publish(events)
    other.publish(events[::2])
    position = str(events[1][0])
    assert shown(response(feed, after=position)) == [2]
    assert shown(response(feed, position)) == [2]
    assert shown(response(other, after=position, resume="1")) == ["gap", 0, 2]


def test_overlapping_processes_are_reported(caplog: pytest.LogCaptureFixture) -> None:
    """No gap can announce the other process's later events, so one warning names the remedy. A plain restart logs nothing."""
    module._warn_of_rival.cache_clear()
    old, overlapping, restarted, events = EventFeed(), EventFeed(), EventFeed(), numbered(4)
    old.publish([events[1]])
    overlapping.publish(events[::2])
    restarted.publish([events[3]])
    last_id = response(old)[-1].id
    assert shown(response(restarted, last_id)) == ["gap", 3]
    assert not caplog.records
    for _ in range(2):
        assert shown(response(overlapping, last_id)) == ["gap", 0, 2]
    assert caplog.text.count("one shared log") == 1


@pytest.mark.parametrize("published", [0, 1])
def test_a_new_process_without_watermarks(published: int) -> None:
    """The reader does not wait for ever for a position that the new log never reaches."""
    new, events = EventFeed(), numbered(2)
    new.publish(events[:published])
    first = response(new, events[1][0].to_hex())
    assert shown(first + response(new, first[-1].id)) == ["gap", *range(published)]


def test_replicas_of_a_log_with_several_writers(rng: Random) -> None:
    """A reader that switches replicas gets each event once, although the log is out of order and has duplicates."""
    log = sorted(numbered(200), key=lambda event: event[1] + rng.uniform(0, 5))
    feeds = [EventFeed(capacity=30), EventFeed(capacity=50)]
    seen = response(feeds[0])
    for start in range(0, 200, 10):
        for feed in feeds:
            feed.publish(log[max(0, start - 3) : start + 10])
        seen += response(rng.choice(feeds), seen[-1].id)
    assert shown(seen) == [number for _, number in log]
    assert [entry.id for entry in seen] == sorted(entry.id for entry in seen)
    assert len(feeds[0]._late) <= 30


def test_idle_replicas() -> None:
    """Different watermarks after the same event cause no gap, and an event behind the watermark still arrives."""
    one, other = EventFeed(), EventFeed()
    one.publish(numbered(1), stamp(NOW_US + 5000))
    other.publish(numbered(1), stamp(NOW_US + 9000))
    assert shown(response(one, response(other)[-1].id)) == []
    other.publish(numbered(1, first=1))
    assert shown(response(other, response(one)[-1].id)) == [1]


def test_events_older_than_the_log() -> None:
    """They may or may not be duplicates, so they become one gap, which does not evict the log."""
    feed = EventFeed(capacity=5)
    feed.publish(numbered(100))
    for event in numbered(100):
        feed.publish([event])
    assert shown(response(feed)) == [96, 97, 98, 99, "gap"]


def test_invalid_requests() -> None:
    """The call raises, so that a route can still choose its status."""
    with pytest.raises(InvalidTimestamp):
        EventFeed().stream({"after": "7"}, {})
    with pytest.raises(TypeError, match="query must be a mapping"):
        EventFeed().stream("after=7", {})  # type: ignore[arg-type]


def test_a_first_burst_beyond_the_capacity() -> None:
    """A reader that was already waiting learns that it has missed events."""
    feed = EventFeed(capacity=3)
    _, position = asyncio.run(feed._next(b""))
    feed.publish(numbered(5))
    assert shown(response(feed, position.decode())) == ["gap", 2, 3, 4]


def test_further_dropped_events_do_not_replay_the_log() -> None:
    """Each gap replaces the one that the reader has just received."""
    feed = EventFeed(capacity=5)
    feed.publish(numbered(10))
    seen = response(feed)
    for second in range(1, 4):
        feed.publish(numbered(1), stamp(NOW_US + second * 1_000_000))
        seen = response(feed, seen[-1].id)
        assert shown(seen) == ["gap"]
