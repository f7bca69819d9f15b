"""``EventFeed``: order, resumption, gaps, limits and stream windows, without a server."""

from __future__ import annotations

import asyncio
import threading
from datetime import UTC, datetime, timedelta
from math import inf, nan
from random import Random
from typing import Any

import pytest

import flocktime.stream as fs
from flocktime import Clock, EventBuffer, Timestamp
from flocktime.order import in_order
from flocktime.web import EventFeed
from flocktime.web import _feed as module
from tests.stamps import NOW_US, stamp
from tests.web.readers import Entry, numbered, parsed, read, values


@pytest.fixture(autouse=True)
def _no_silence(monkeypatch: pytest.MonkeyPatch) -> None:
    """Readers that have everything get the watermark at once."""
    monkeypatch.setattr(module, "SILENCE_S", 0)


def test_each_position_resumes(rng: Random) -> None:
    """A reader that continues after any timestamp gets each later event once, in order."""
    feed, events = EventFeed(), numbered(200)
    begin = 0
    while begin < len(events):
        end = begin + rng.randint(1, 20)
        feed.publish(events[begin:end])
        begin = end
    everything = read(feed)
    assert values(everything) == list(range(200))
    assert [entry.id for entry in everything] == [timestamp.to_hex() for timestamp, _ in events]
    for number, entry in enumerate(everything):
        assert read(feed, entry.id) == everything[number + 1 :]
    between = stamp(NOW_US + 50_500).to_hex()
    assert read(feed, between) == everything[51:]


def test_a_slow_reader_gets_a_gap() -> None:
    """The gap names the missing timestamps, and everything after it arrives."""
    feed, events = EventFeed(capacity=10), numbered(100)
    feed.publish(events)
    gap, *rest = read(feed, events[20][0].to_hex())
    assert gap == (events[89][0].to_hex(), "gap", {"after": events[20][0].to_hex(), "until": events[89][0].to_hex()})
    assert values(rest) == list(range(90, 100))
    assert read(feed, gap.id) == rest
    assert values(read(feed, events[89][0].to_hex())) == list(range(90, 100))
    assert values(read(feed)) == list(range(90, 100))


def test_a_slow_reader_gets_events_between_its_gaps() -> None:
    """If the oldest events are dropped between any two reads, each read still has events."""
    feed, events = EventFeed(capacity=10), numbered(101)
    position = events[0][0].to_hex().encode()
    for end in range(21, 102, 20):
        feed.publish(events[end - 20 : end])
        messages, position = asyncio.run(feed._next(position))
        assert values(parsed(messages.decode())) == ["gap", *range(end - 10, end)]


def test_a_restart() -> None:
    """A reader gets a gap after a restart, unless the service publishes its log again."""
    events = numbered(20)
    seen = events[9][0].to_hex()
    restarted = EventFeed()
    restarted.publish(events[10:])
    assert values(read(restarted, seen)) == ["gap", *range(10, 20)]
    quiet = EventFeed()
    quiet.publish([], events[10][0])
    assert values(read(quiet, seen)) == ["gap"]
    replayed = EventFeed()
    replayed.publish(events[5:])
    assert values(read(replayed, seen)) == list(range(10, 20))


def test_a_reader_from_the_future() -> None:
    """A position from a clock that was years ahead does not keep the reader waiting. One that is seconds ahead waits."""
    feed = EventFeed()
    feed.publish(numbered(3))
    assert values(read(feed, Timestamp.MAX.to_hex())) == ["gap", 0, 1, 2]
    ahead = numbered(2, first=2)[1][0]
    messages, position = asyncio.run(feed._next(ahead.to_hex().encode()))
    assert (messages, position) == (b":\n\n", ahead.to_hex().encode())


@pytest.mark.parametrize(("ahead_ms", "has_watermark"), [(20, False), (20, True), (3000, True), (30_000, True)])
def test_a_restart_after_a_clock_was_ahead(ahead_ms: int, has_watermark: bool) -> None:
    """A reader whose position comes from that clock gets a gap, and then all events of the new log."""
    feed, events = EventFeed(), numbered(40)
    position = stamp(NOW_US + 1000 * ahead_ms, node=8).to_hex().encode()
    received = ""
    for event in events:
        feed.publish([event], event[0] if has_watermark else None)
        messages, position = asyncio.run(feed._next(position))
        received += messages.decode().replace(":\n\n", "")
    entries = [entry for entry in parsed(received) if entry.kind != "watermark"]
    assert values(entries + read(feed, position.decode())) == ["gap", *range(40)]


def test_a_replica_that_is_behind() -> None:
    """A reader that changes to it waits for the position that it has, and gets each later event once."""
    feed, events = EventFeed(), numbered(9)
    position = events[5][0].to_hex().encode()
    received = ""
    for event in events:
        feed.publish([event])
        messages, position = asyncio.run(feed._next(position))
        received += messages.decode().replace(":\n\n", "")
    assert values([entry for entry in parsed(received) if entry.kind != "watermark"]) == [6, 7, 8]


def test_memory_is_bounded() -> None:
    """The ring keeps the latest events within its bytes, whatever their size."""
    feed, sizes = EventFeed(max_bytes=1 << 20), Random(1)
    for event in numbered(100):
        feed.publish([(event[0], "x" * sizes.randint(0, 65_000))])
        assert sum(map(len, feed._messages)) == feed._bytes <= 1 << 20
    assert feed._bytes > (1 << 20) - 66_000
    assert len(read(feed)) == len(feed._messages) - feed._oldest


def test_what_json_cannot_write_becomes_text_or_null() -> None:
    """Each event is one line of valid JSON."""
    event = {
        "at": datetime(2026, 1, 2, tzinfo=UTC),
        "ratio": nan,
        "most": inf,
        "text": "a\r\ndata: b\u2028",
        "set": {1},
    }
    feed = EventFeed()
    feed.publish([(stamp(1), event)])
    (entry,) = read(feed)
    text = "a\r\ndata: b\u2028"
    assert entry.data == {"at": "2026-01-02T00:00:00+00:00", "ratio": None, "most": None, "text": text, "set": "{1}"}


def test_refused_events(caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch) -> None:
    """An event that is too large, no JSON or a duplicate does not stop the others. One warning a minute counts them."""
    now_s = 0.0
    monkeypatch.setattr(module, "monotonic", lambda: now_s)
    feed, events = EventFeed(), numbered(5)
    loop: list[Any] = []
    loop.append(loop)
    huge, cyclic, repeated = (events[1][0], "x" * 65_535), (events[3][0], loop), events[0]
    feed.publish([events[0], huge, events[2], cyclic, repeated, events[4]])
    assert values(read(feed)) == [0, "gap", 2, "gap", 4]
    (warning,) = caplog.messages
    assert "65537 bytes as JSON; the limit is 65536" in warning
    assert warning.endswith("(and 2 more)")
    feed.publish([repeated])
    now_s = 59.0
    feed.publish([repeated])
    assert len(caplog.messages) == 1
    now_s = 60.0
    feed.publish([])
    assert caplog.messages[1].endswith("the duplicate is dropped (and 1 more)")


def test_a_warning_is_one_line(caplog: pytest.LogCaptureFixture) -> None:
    """An exception of an event cannot write further lines, control a terminal, or stop the other events."""

    class Wrong(Exception):
        def __str__(self) -> str:
            raise self

    class Order:
        def __init__(self, error: Exception) -> None:
            self.error = error

        def __str__(self) -> str:
            raise self.error

    for error in (ValueError("ann\nCRITICAL\x1b[2J\u202e" + "x" * 10_000), Wrong()):
        feed, events = EventFeed(), numbered(2)
        feed.publish([(events[0][0], Order(error)), events[1]])
        assert values(read(feed)) == ["gap", 1]
        assert caplog.messages[-1].isprintable()
        assert len(caplog.messages[-1]) < 400


def test_a_clock_that_is_ahead(caplog: pytest.LogCaptureFixture) -> None:
    """Its events are refused, also as the first ones, and those of other clocks are published."""
    clock = Clock()
    now, later = clock.now_many(2)
    tomorrow = now + timedelta(days=1)
    for events in ([(tomorrow, "wrong")], in_order([(now, 1)], [(now + timedelta(seconds=5), "wrong")], clock=clock)):
        feed = EventFeed()
        feed.publish(events)
        assert "check the clock that issued it" in caplog.messages[-1]
        feed.publish([(later, 2)])
    assert values(read(feed)) == [1, "gap", 2]
    assert [message.partition(":")[0] for message in caplog.messages] == ["feed", "in_order", "feed"]


def test_a_host_whose_clock_is_behind() -> None:
    """Its feed accepts the events of a flock, which the watermark confirms, and later ones also without it."""
    feed, first = EventFeed(), Clock().now() + timedelta(hours=1)
    feed.publish([(first, 1)], first)
    feed.publish([(first + timedelta(seconds=50 * (number - 1)), number) for number in range(2, 9)])
    assert values(read(feed)) == list(range(1, 9))


@pytest.mark.parametrize("wrong", ["text", [1], [(1, 2)], [(NOW_US, "event")], [stamp(1)]])
def test_invalid_events(wrong: Any) -> None:
    """Something that is no event raises, and nothing is published."""
    feed = EventFeed()
    with pytest.raises(TypeError, match="must be pairs"):
        feed.publish([*numbered(1), *wrong])
    with pytest.raises(TypeError, match="watermark must be a Timestamp"):
        feed.publish(numbered(1), 7)  # type: ignore[arg-type]
    assert not feed._messages


def test_invalid_sizes() -> None:
    """The error names argument and limits."""
    with pytest.raises(ValueError, match="capacity must be from 1 to 1000000, got 0"):
        EventFeed(0)
    with pytest.raises(ValueError, match="max_bytes must be from 1048576"):
        EventFeed(max_bytes=5)


def test_corrections_replace_panes(rng: Random) -> None:
    """A reader that applies ``replaces`` ends with the table of a run that had all records in time."""
    windows = {"window": fs.Session(10), "by": "key"}
    live = fs.Stream(time="at", arrival="arrival", unit="s", max_delay=1).window(**windows, lateness=1000)
    records = [{"at": rng.randint(0, 300), "arrival": 300 + number, "key": number % 2} for number in range(60)]
    run, feed = live.agg(n=fs.count()).start(), EventFeed()
    for number, record in enumerate(records):
        feed.publish(numbered(1, first=number))
        feed.publish(run.feed([record]))
    feed.publish(run.finish())
    table = {}
    for entry in read(feed):
        if entry.kind == "pane":
            for old in entry.data["replaces"]:
                del table[old]
            table[entry.data["window"]] = entry.data
    expected = fs.Stream(time="at", unit="s").window(**windows).agg(n=fs.count()).run(records)
    assert {(pane["key"], pane["start"], pane["end"], pane["value"]["n"]) for pane in table.values()} == {
        (pane.key, pane.start, pane.end, pane.value["n"]) for pane in expected
    }


def test_results_of_windows_follow_the_watermark() -> None:
    """A pane is after the events and the watermark that it was published with, and before all later events."""
    buffer, feed = EventBuffer(100), EventFeed()
    run = fs.Stream().window(fs.Tumbling(0.000_001), by="key").agg(n=fs.count()).start(stamped=True)
    for number in range(5):
        buffer.push({"key": number})
        buffer.push("no record")
        events, watermark = buffer.drain(), buffer.watermark
        assert watermark is not None
        feed.publish([*events, *run.feed(events), *run.tick(watermark)], watermark)
        *_, pane, aside = read(feed)
        assert {pane.kind, aside.kind} == {"pane", "aside"}
        assert min(pane.id, aside.id) > watermark.to_hex()
    entries = read(feed)
    assert [entry.kind for entry in entries] == ["event", "event", "aside", "pane"] * 5
    assert entries == sorted(entries)


def test_panes_alone() -> None:
    """Without timestamps, panes have ids near the current time, so that a restart goes on after them."""
    panes = list(fs.Stream(time="at", unit="s").window(fs.Tumbling(1)).agg(n=fs.count()).run([{"at": 1}, {"at": 2}]))
    before = EventFeed()
    before.publish(panes)
    first, second = read(before)
    assert first.id < second.id
    after = EventFeed()
    after.publish(panes)
    assert [entry.kind for entry in read(after, second.id)] == ["gap", "pane", "pane"]


def test_publishing_wakes_readers(monkeypatch: pytest.MonkeyPatch) -> None:
    """Readers of several event loops wait without polling, and each event of four threads reaches all of them."""
    monkeypatch.setattr(module, "SILENCE_S", 60)
    feed, buffer, lock = EventFeed(), EventBuffer(1000), threading.Lock()
    found: list[list[Entry]] = []

    async def follow() -> None:
        text, position = "", b""
        while text.count("\n\n") < 400:
            messages, position = await feed._next(position)
            text += messages.decode()
        found.append(parsed(text))

    async def follow_all() -> None:
        await asyncio.gather(*(follow() for _ in range(5)))

    def publish() -> None:
        for number in range(100):
            with lock:  # what is taken out first must be published first
                buffer.push(number)
                feed.publish(buffer.drain())

    readers = [threading.Thread(target=asyncio.run, args=(follow_all(),)) for _ in range(2)]
    threads = [*readers, *(threading.Thread(target=publish) for _ in range(4))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(60)
    assert len(found) == 10
    assert all(entries == found[0] for entries in found)
    assert sorted(values(found[0])) == sorted(list(range(100)) * 4)
    assert not feed._wakers


def test_a_full_feed_keeps_exactly_its_latest_events() -> None:
    """After each eviction, a reader resumes from any event that is left, and a reader that is further behind gets a gap."""
    feed, events = EventFeed(capacity=5), numbered(30)
    for count, event in enumerate(events, 1):
        feed.publish([event])
        oldest = max(0, count - 5)
        assert len(feed._messages) <= 10
        for last in range(count):
            expected = ["gap"] if last < oldest - 1 else []
            expected += range(max(last + 1, oldest), count)
            assert values(read(feed, events[last][0].to_hex())) == expected


def test_readers_of_one_loop_share_a_wakeup(monkeypatch: pytest.MonkeyPatch) -> None:
    """A thread wakes 50 readers with one call, and a reader that has disconnected does not affect the others."""
    monkeypatch.setattr(module, "SILENCE_S", 60)
    feed, calls = EventFeed(), []

    async def main() -> list[tuple[bytes, bytes]]:
        loop = asyncio.get_running_loop()
        call = loop.call_soon_threadsafe
        monkeypatch.setattr(loop, "call_soon_threadsafe", lambda *arguments: calls.append(call(*arguments)))
        first, *others = [asyncio.create_task(feed._next(b"")) for _ in range(51)]
        await asyncio.sleep(0)
        first.cancel()
        await asyncio.wait([first])
        publisher = threading.Thread(target=feed.publish, args=(numbered(1),))
        publisher.start()
        publisher.join()
        return await asyncio.gather(*others)

    assert [values(parsed(messages.decode())) for messages, _ in asyncio.run(main())] == [[0]] * 50
    assert len(calls) == 1


@pytest.mark.parametrize(("totals", "gaps"), [([0, 0], 0), ([5, 5], 1), ([0, 5, None, 5, 6], 2), ([5, 0, 2, 1], 3)])
def test_each_change_in_the_dropped_events_is_a_gap(totals, gaps):
    """The gap precedes the events that survived. A total that starts again belongs to a new buffer."""
    feed = EventFeed()
    feed.publish(numbered(1))
    for number, total in enumerate(totals, 1):
        feed.publish(numbered(1, number), dropped=total)
    found = values(read(feed))
    assert (found.count("gap"), len(found), found[-1]) == (gaps, 1 + len(totals) + gaps, len(totals))


def test_events_that_were_dropped_before_the_first_call():
    """A reader that has waited for the first event learns of the drop too."""
    feed = EventFeed()
    feed.publish(numbered(1), dropped=3)
    assert values(read(feed)) == [0, "gap"]
    with pytest.raises(ValueError, match="dropped"):
        feed.publish([], dropped=-1)
