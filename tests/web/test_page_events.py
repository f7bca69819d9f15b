"""The events and stream windows on the live page, in Chromium."""

from __future__ import annotations

from collections.abc import Iterable
from decimal import Decimal
from itertools import count
from typing import TYPE_CHECKING
from uuid import UUID

import pytest

import flocktime.stream as fs
from flocktime import Clock, EventBuffer
from flocktime.web import EventFeed, LivePage
from tests.servers import served
from tests.waiting import until
from tests.web.pages import MARKUP, PALE, opened

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page

pytestmark = pytest.mark.processes

#: The rows of the two tables.
WINDOWS, EVENTS = "#events table:first-of-type tr", "#events table:last-of-type tr"


def of_each(page: Page, selector: str, function: str) -> list[str]:
    """The results of a JavaScript function for all elements that match a CSS selector.

    A locator finds elements and reads them in two steps. A redraw in between removes them, and then they have no layout.
    """
    return list(page.evaluate(f"selector => [...document.querySelectorAll(selector)].map({function})", selector))


def texts(page: Page, selector: str) -> list[str]:
    return [" ".join(text.split()) for text in of_each(page, selector, "element => element.innerText")]


def test_events_and_corrections(browser: Browser) -> None:
    """Events are text, whatever they contain, and a corrected window replaces the earlier result."""
    stream = fs.Stream(time="at", arrival="received", unit="s", max_delay=0)
    run = stream.window(fs.Tumbling(60), by="path", lateness=60).agg(requests=fs.count()).start()
    buffer, feed = EventBuffer(10), EventFeed()

    def publish(*records: dict[str, object]) -> None:
        buffer.push_many(records)
        feed.publish([*buffer.drain(), *run.feed(records)], buffer.watermark)

    nested: list[object] = []
    for _ in range(900):  # near the limit of the JSON encoder
        nested = [nested]
    publish({"at": 1, "received": 1, "path": MARKUP}, {"at": 70, "received": 70, "path": "/cart", "nested": nested})
    with served(LivePage(feed=feed, private_only=True)) as server, opened(browser, f"{server.url}/") as page:
        page.get_by_text("path /cart, nested " + "[" * 901 + "]" * 901).wait_for()
        assert texts(page, "h1, #events h2") == [
            "Events of this service",
            "Stream windows",
            "Events in timestamp order",
        ]
        assert texts(page, WINDOWS) == [f"{MARKUP} requests 1 0"]
        page.get_by_text("Complete up to").wait_for()
        publish({"at": 2, "received": 71, "path": MARKUP}, {"at": 200, "received": 3, "path": "/lost"})
        page.get_by_text("0, corrected").wait_for()
        assert texts(page, WINDOWS) == [f"{MARKUP} requests 2 0, corrected"]
        page.get_by_text("Missing in its window (future): at 200, received 3, path /lost").wait_for()
        page.get_by_role("searchbox").fill("CART")
        page.get_by_text("path /lost").first.wait_for(state="detached")
        assert len(texts(page, EVENTS)) == 1


def counted(keys: Iterable[object]) -> EventFeed:
    """A feed with the number of requests of each key."""
    windows = fs.Stream(time="at", unit="s").window(fs.Tumbling(1), by="key").agg(requests=fs.count())
    feed = EventFeed()
    feed.publish(list(windows.run([{"at": 0, "key": key} for key in keys])))
    return feed


def published(*events: object) -> EventFeed:
    feed, clock = EventFeed(), Clock()
    feed.publish([(clock.now(), event) for event in events])
    return feed


def test_each_event_has_its_own_text(browser: Browser) -> None:
    """Nesting, types, empty values and invisible characters can all be told apart."""
    expected = [
        ({"order": {"id": 7, "qty": 2}, "id": 9}, "order {id 7, qty 2}, id 9"),
        ({"order": {"id": 7}, "qty": 2, "id": 9}, "order {id 7}, qty 2, id 9"),
        ({}, "{}"),
        ("{}", '"{}"'),
        ("", '""'),
        (None, "null"),
        ([{}, [], {"a": 1}], "[{}, [], {a 1}]"),
        ({"id": 9}, "id 9"),
        ({"id": "9"}, 'id "9"'),
        ("id 9", '"id 9"'),
        ({"a": "b c"}, "a b c"),
        ({"a b": "c"}, '"a b" c'),
        ({"a": "b, c d"}, 'a "b, c d"'),
        ("a  b", '"a  b"'),
        ("\u200b\u202e\n", r'"\u200b\u202e\n"'),
    ]
    feed = published(*(event for event, _ in expected))
    with served(LivePage(feed=feed, private_only=True)) as server, opened(browser, f"{server.url}/") as page:
        page.locator(EVENTS).nth(len(expected) - 1).wait_for()
        assert of_each(page, f"{EVENTS} div", "cell => cell.innerText") == [text for _, text in expected]


def test_the_filter_searches_whole_events(browser: Browser) -> None:
    """A long event is shown whole. The filter finds its middle, and characters that the page escapes."""
    long = "\U0001f600" * 500 + "needle" + "\U0001f600" * 500
    feed = published(long, 'say "hi" to C:\\', "other")
    with served(LivePage(feed=feed, private_only=True)) as server, opened(browser, f"{server.url}/") as page:
        for typed, shown in {"NEEDLE": long, '"hi" to c:\\': r'"say \"hi\" to C:\\"'}.items():
            page.get_by_role("searchbox").fill(typed)
            until(lambda shown=shown: texts(page, f"{EVENTS} div") == [shown])
        page.get_by_text("The filter finds 1 of the 3 rows since").wait_for()


def test_a_long_key_is_cut_between_letters(browser: Browser) -> None:
    """An emoji of several code points stays whole, and the page says how much it has omitted."""
    family = "\U0001f468\u200d\U0001f469\u200d\U0001f467"
    feed = counted([family * 100])
    with served(LivePage(feed=feed, private_only=True)) as server, opened(browser, f"{server.url}/") as page:
        assert texts(page, f"{WINDOWS} td:first-child") == [
            f"{family * 25} [504 characters omitted] {family * 12} requests"
        ]


def test_large_numbers_keep_their_digits(browser: Browser) -> None:
    """An id of 64 bits is shown as the service has published it, also as the result of a window."""
    number = 1234567890123456789
    run = fs.Stream(time="at", unit="ns").window(fs.Tumbling(1)).agg(latest=fs.last("order")).start()
    record = {"at": 1_700_000_000_123_456_789, "order": number}
    feed = EventFeed()
    feed.publish([(Clock().now(), [number, -number, 2**200]), *run.feed([record]), *run.finish()])
    with served(LivePage(feed=feed, private_only=True)) as server, opened(browser, f"{server.url}/") as page:
        page.get_by_text(f"[{number}, -{number}, {2**200}]").wait_for()
        assert texts(page, WINDOWS) == [f"latest {number} 1700000000000000000"]


def test_a_text_keeps_its_direction(browser: Browser) -> None:
    """Letters and marks that are written from right to left do not move the fields beside them, however long the text is."""
    feed, clock = EventFeed(), Clock()
    names = ["eve", "eve\u202e", "eve\u200f", "\u05d0\u05d1", "\u2067eve", "\u05d0\u2069\u05d1"]
    names += [letters * 300 for letters in ("\u05d0", "a\u05d0", "\u05d0\u2069")]
    feed.publish(
        [(clock.now(), [name, 12349, "end"]) for name in names] + [(clock.now(), {name: 12349}) for name in names]
    )
    with served(LivePage(feed=feed, private_only=True)) as server, opened(browser, f"{server.url}/") as page:
        page.locator(EVENTS).nth(2 * len(names) - 1).wait_for()
        order = """cell => {
          const texts = document.createTreeWalker(cell, NodeFilter.SHOW_TEXT), range = document.createRange(), found = [];
          for (let text; (text = texts.nextNode()); ) {
            for (let i = 0; i < text.data.length; i++) {
              range.setStart(text, i), range.setEnd(text, i + 1);
              const { x, y } = range.getBoundingClientRect();
              if (text.data[i] < "~") found.push([y, x, text.data[i]]); // others may be a little higher in the same line
            }
          }
          return found.sort((one, other) => one[0] - other[0] || one[1] - other[1]).map(([, , letter]) => letter).join("");
        }"""
        rows = of_each(page, "#events .event td:last-child", order)
        assert len(rows) == 2 * len(names)
        assert all(row.endswith(", 12349, end]") for row in rows[: len(names)])
        assert all(row.endswith(" 12349") for row in rows[len(names) :])


def test_each_key_has_its_own_rows(browser: Browser) -> None:
    """Keys that look the same are not mixed: numbers and texts, other types and their text, and long ones."""
    url, identity = "https://shop.example/" + "x" * 1000, UUID(int=7)
    groups = [
        [7, "7"],
        [True, "true"],
        [identity, str(identity)],
        [f"{url}1{url}", f"{url}2{url}"],
        [2**60, str(2**60)],
    ]
    keys = [key for group in groups for number, key in enumerate(group, 1) for _ in range(number)]
    with served(LivePage(feed=counted(keys), private_only=True)) as server, opened(browser, f"{server.url}/") as page:
        page.locator(WINDOWS).nth(9).wait_for()  # the page may be drawn before all chunks have arrived
        assert sorted(texts(page, "#events td:nth-child(3)")) == ["1"] * 5 + ["2"] * 5
        assert page.get_by_text('"7" requests').count() == 1
        assert len(set(texts(page, f"{WINDOWS} td:first-child"))) == len(set(keys))


@pytest.mark.parametrize(
    "keys",
    [
        [("a", 7), ("a", "7"), ("a, 7",), "[a, 7]", (("a", 7),), (("a", "7"),)],
        [None, "", " ", "null", ("null",), (None,), "'7'", '"7"', " 7", "7", 7, "7.0", 7.5, Decimal("7.10"), "7.10"],
        ["a b", "a  b", "a\tb", "a\u200eb", "a\u200fb", "1e5", 1e5, "100000", "0x7", "\u05d0", ("\u05d0",)],
    ],
)
def test_each_key_has_its_own_label(keys: list[object], browser: Browser) -> None:
    """A reader can tell all rows apart, whatever the types of their keys, also within tuples."""
    with served(LivePage(feed=counted(keys), private_only=True)) as server, opened(browser, f"{server.url}/") as page:
        page.locator(WINDOWS).nth(len(keys) - 1).wait_for()
        assert len(set(texts(page, f"{WINDOWS} td:first-child"))) == len(keys)


@pytest.mark.parametrize("count", [30, 3000, 9000])
def test_the_busiest_keys_are_visible(browser: Browser, count: int) -> None:
    """With more keys than rows, the page shows the greatest results, and finds the other ones or says that they are missing."""
    keys = [f"/{number:04}" for number in range(count)]
    busiest = keys[count // 3]
    with (
        served(LivePage(feed=counted([*keys, busiest]), private_only=True)) as server,
        opened(browser, f"{server.url}/") as page,
    ):
        page.get_by_text("more rows have smaller results").wait_for()
        page.get_by_text(f"{busiest} requests").wait_for()
        assert len(texts(page, WINDOWS)) == 20
        page.get_by_text("10 more rows" if count == 30 else "2980 more rows" if count == 3000 else "Keys").wait_for()
        assert page.get_by_text("are missing").count() == (count > 4000)
        if count < 4000:
            page.get_by_role("searchbox").fill(keys[-1])
            page.get_by_text(f"{keys[-1]} requests").wait_for()


def test_long_texts_fit(browser: Browser) -> None:
    """No event, key or result without spaces makes the page wider than the window. All texts have enough contrast."""
    url = "https://shop.example/login?token=" + "a1B2c3D4" * 50
    run = (
        fs.Stream(time="at", unit="ns")
        .window(fs.Tumbling(1), by="url")
        .agg(latest=fs.last("url"), n=fs.count())
        .start()
    )
    feed = EventFeed()
    feed.publish(
        [(Clock().now(), {"url": url}), *run.feed([{"at": 1_700_000_000_000_000_000, "url": url}, {}]), *run.finish()]
    )
    with served(LivePage(feed=feed, private_only=True)) as server:
        for width in (320, 1200):
            with opened(browser, f"{server.url}/", viewport={"width": width, "height": 640}) as page:
                page.locator("#events .aside").wait_for()
                assert page.evaluate("document.documentElement.scrollWidth") == width
                assert page.evaluate(PALE) == []


def test_a_hidden_page_has_no_connection(browser: Browser) -> None:
    """Browsers open only six connections to a server. When the page is visible again, it continues after its last event."""
    buffer, feed = EventBuffer(10), EventFeed()

    def publish(event: str) -> None:
        buffer.push(event)
        feed.publish(buffer.drain())

    def show(page: Page, is_visible: bool) -> None:
        page.evaluate(
            """isVisible => {
              Object.defineProperty(document, "hidden", { value: !isVisible, configurable: true });
              document.dispatchEvent(new Event("visibilitychange"));
            }""",
            is_visible,
        )

    publish("first")
    with served(LivePage(feed=feed, private_only=True)) as server, opened(browser, f"{server.url}/") as page:
        page.get_by_text("first").wait_for()
        show(page, is_visible=False)
        until(lambda: not feed._wakers)
        publish("second")
        show(page, is_visible=True)
        page.get_by_text("second").wait_for()
        assert [row.split()[1] for row in texts(page, EVENTS)] == ["first", "second"]


def test_an_open_page_does_not_grow(browser: Browser, campaign: bool) -> None:
    """After 8,000 events, or those of an hour with 100 a second, and after long ones, a page needs less than 10 MB."""
    buffer, feed = EventBuffer(4000), EventFeed(max_bytes=1 << 25)
    windows = fs.Stream().window(fs.Tumbling(0.001), by="path").agg(requests=fs.count(), latest=fs.last("number"))
    run, numbers = windows.start(stamped=True), count()

    def publish(events: int, note: str = "") -> str:
        """Returns the beginning of the last event, as the page shows it."""
        buffer.push_many({"number": next(numbers), "path": f"/{n % 30}", "note": note} for n in range(events))
        found, watermark = buffer.drain(), buffer.watermark
        feed.publish([*found, *run.feed(found)], watermark)
        return f"number {found[-1][1]['number']}, "

    publish(1)
    with served(LivePage(feed=feed, private_only=True)) as server, opened(browser, f"{server.url}/") as page:
        tools = page.context.new_cdp_session(page)
        tools.send("Performance.enable")
        for note in [""] * (90 if campaign else 2) + ["x" * 60_000]:
            last = publish(300 if note else 4000, note)
            page.get_by_text(last).wait_for()
            # Each redraw after the collection would add garbage to the count.
            page.get_by_role("button", name="Pause").click()
            tools.send("HeapProfiler.collectGarbage")
            metrics = {each["name"]: each["value"] for each in tools.send("Performance.getMetrics")["metrics"]}
            assert metrics["JSHeapUsedSize"] < 10_000_000
            assert metrics["Nodes"] < 1500
            page.get_by_role("button", name="Resume").click()
