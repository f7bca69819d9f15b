"""The live page in Chromium claims no more than it knows about members that it does not hear, and about events."""

from __future__ import annotations

import asyncio
import re
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from dataclasses import replace

import pytest

import flocktime.stream as fs
from flocktime import Clock, DriftError, EventBuffer, Timestamp
from flocktime.testing import SkewedSource
from flocktime.web import EventFeed, LivePage
from flocktime.web._history import History
from tests.backends import needs_compiled_backend
from tests.docs.pages import recipe
from tests.flock.flocks import HOUR_S, flocks, together
from tests.servers import served
from tests.stamps import NOW_US
from tests.waiting import LIMIT_S, until
from tests.web.verdicts import GOOD, TOGETHER

pytestmark = pytest.mark.processes

HOUR_US = HOUR_S * 1e6
OTHERS = tuple(replace(GOOD, name=f"10.0.0.{node}:7700", node=node) for node in range(10, 48))
PAYMENTS = replace(GOOD, name="payments:7700", node=1)


def unheard(peer, rounds, **changes):
    return replace(peer, verdict="silent", offset_us=None, error_us=None, silent_rounds=rounds, **changes)


class Tab:
    """One narrow tab and one server, whose application the tests replace."""

    def __init__(self, page):
        self.page = page
        self.app = None
        self.url = ""

    async def __call__(self, *request):
        await self.app(*request)

    def open(self, app):
        self.page.goto("about:blank")
        self.app = app
        self.page.goto(self.url)
        self.page.wait_for_selector("tbody tr")
        return self.page

    def open_feed(self, feed):
        return self.open(LivePage(feed=feed, private_only=True))

    @property
    def is_healthy(self):
        return "royalblue" in self.page.get_attribute("link[rel=icon]", "href")

    def state_of(self, name):
        return self.page.locator("#clocks tr", has_text=name).locator("td").last.inner_text().replace("\xa0", " ")


@pytest.fixture(scope="module")
def tab(browser):
    errors = []
    with ExitStack() as stack:
        context = stack.enter_context(browser.new_context(viewport={"width": 320, "height": 640}))
        context.set_default_timeout(LIMIT_S * 1000)
        tab = Tab(context.new_page())
        tab.page.on("pageerror", lambda error: errors.append(str(error)))
        tab.url = stack.enter_context(served(tab)).url
        yield tab
        tab.page.close()
    assert errors == []


class Member:
    """A member of a flock of 40 with a real clock. The test decides what it hears in each round."""

    def __init__(self, **changes):
        self.clock = Clock()
        self.now = replace(TOGETHER, peers=(*OTHERS, PAYMENTS), **changes)
        self.history = History(self)
        self.app = LivePage(feed=EventFeed(), private_only=True)
        self.app._history, self.app._feed = self.history, None
        self.hear(PAYMENTS)

    def status(self):
        return self.now

    def hear(self, *peers, rounds=1, is_in_future=False, others=OTHERS, **changes):
        """Let rounds pass, and sample a status with these peers beside the healthy others."""
        if is_in_future:
            with suppress(DriftError):
                self.clock.update(Clock(node=PAYMENTS.node, source=SkewedSource(HOUR_S)).now())
        self.now = replace(self.now, round=self.now.round + rounds, peers=(*others, *peers), **changes)
        self.history._sample()


@pytest.fixture(autouse=True)
def _no_sampling_thread(monkeypatch):
    monkeypatch.setattr("flocktime.web._history._run", lambda history: None)


@pytest.mark.parametrize(
    ("faulty", "is_in_future", "headline"),
    [
        (PAYMENTS, True, "The timestamps of payments:7700 are in the future."),
        (
            replace(PAYMENTS, verdict="wrong", os_offset_us=HOUR_US),
            False,
            "The OS clock of payments:7700 is 1 h ahead.",
        ),
        (replace(PAYMENTS, os_clock_us=400_000.0), False, "The OS clock of payments:7700 is 400 ms ahead."),
        (replace(PAYMENTS, offset_us=HOUR_US), False, "payments:7700 is 1 h ahead."),
    ],
    ids=["timestamps", "OS clock", "nearby OS clock", "clock"],
)
def test_a_warning_lasts_until_the_peer_is_heard_without_the_fault(tab, faulty, is_in_future, headline):
    """The peer is first skipped for some rounds, then no longer polled, and finally forgotten by the member."""
    member = Member()
    member.hear(faulty, is_in_future=is_in_future)
    for rounds, peers in [(12, [replace(faulty, silent_rounds=12)]), (100, [unheard(PAYMENTS, 112)]), (600, [])]:
        member.hear(*peers, rounds=rounds)
        page = tab.open(member.app)
        assert page.inner_text("h1").replace("\xa0", " ").startswith(headline)
        assert not tab.is_healthy
    assert tab.state_of("payments").startswith("last heard: ")
    member.now = replace(member.now, peers=(*OTHERS, PAYMENTS))  # No sample has checked its timestamps yet.
    assert not tab.open(member.app).inner_text("h1").startswith("All")
    member.hear(PAYMENTS)
    assert tab.open(member.app).inner_text("h1") == "All 40 clocks agree."
    assert tab.is_healthy


@pytest.mark.parametrize("ending", ["new epoch", "retired", "an hour"])
def test_a_warning_about_an_unheard_peer_ends(tab, ending):
    """A host that never returns does not keep the page red for ever."""
    member = Member()
    member.hear(PAYMENTS, is_in_future=True)
    member.hear(unheard(PAYMENTS, 20, unanswered_rounds=20 if ending == "retired" else 0), rounds=20)
    if ending == "new epoch":
        member.hear(unheard(PAYMENTS, 21), epoch=1)
    else:
        member.hear(rounds=600 if ending == "retired" else 3600)
    tab.open(member.app)
    assert tab.is_healthy


def test_a_warning_ends_when_a_small_flock_retires_the_peer(tab):
    """The warning stays while the peer is polled in vain, and ends once it is no longer listed."""
    member = Member()
    member.hear(PAYMENTS, is_in_future=True)
    for unanswered_rounds, is_healthy in [(20, False), (0, True)]:
        member.hear(unheard(PAYMENTS, 20, unanswered_rounds=unanswered_rounds), rounds=20, others=OTHERS[:3])
        tab.open(member.app)
        assert tab.is_healthy == is_healthy


def test_a_peer_that_nobody_asks_is_not_silent(tab):
    """Only a peer that leaves requests unanswered is silent."""
    member = Member()
    member.hear(unheard(PAYMENTS, 50))
    assert tab.open(member.app).inner_text("h1") == "39 clocks agree."
    assert (tab.state_of("payments"), tab.is_healthy) == ("not polled", True)
    member.hear(unheard(PAYMENTS, 50, unanswered_rounds=30))
    assert tab.open(member.app).inner_text("h1") == "39 clocks agree. 1 not heard."
    assert tab.state_of("payments") == "silent"


@needs_compiled_backend
def test_members_that_stop(tab):
    """Four of seven real members stop. The page warns, and gives a remedy."""
    with flocks(7) as members:
        together(members)
        app = LivePage(members[0], private_only=True)
        for member in members[3:]:
            member.close()
        page = tab.open(app)
        page.get_by_role("heading", name="4 of 7 members do not answer.").wait_for()
        assert page.inner_text("#remedy").startswith("Start the missing members")
        assert not tab.is_healthy


@pytest.mark.parametrize("state", ["synchronised", "joining"])
def test_a_member_whose_last_peer_has_stopped(tab, state):
    """The page does not promise a comparison, whatever state the member still has. A monitor has no vote either."""
    member = Member()
    stopped = unheard(PAYMENTS, 17, unanswered_rounds=16)
    member.now = replace(member.now, state=state, voters=0, offset_us=None, peers=(stopped,))
    assert tab.open(member.app).inner_text("h1") == "This clock, gateway, hears no other."
    member.now = replace(member.now, peers=(stopped, replace(GOOD, state="monitoring", verdict="listening")))
    assert tab.open(member.app).inner_text("#reason").startswith("Too few members vote")


@pytest.mark.parametrize("ahead_us", [200_000.0, -200_000.0])
def test_a_monitor_that_is_off_cannot_clear_a_rejected_peer(tab, ahead_us):
    """The monitor's own clock is in doubt, so it neither blames the peer nor says that the peer agrees."""
    member = Member(state="monitoring", steering=False, offset_us=-ahead_us)
    member.hear(PAYMENTS, is_in_future=True)
    page = tab.open(member.app)
    assert (tab.state_of("payments"), tab.state_of("10.0.0.10")) == ("cannot tell", "agrees")
    assert "payments:7700, and cannot tell" in page.inner_text("#warnings")


def test_a_long_state_fits_a_narrow_window(tab):
    """Nothing needs scrolling to the side, and the remedy makes sense without the sentence before it."""
    member = Member(timestamps_ahead_us=HOUR_US, os_offset_us=-412_000.0)
    member.hear(replace(PAYMENTS, os_clock_us=412_000.0, offset_us=-42_600.0, error_us=12_500.0), is_in_future=True)
    page = tab.open(member.app)
    assert tab.state_of("payments") == "agrees, OS clock +412 ms, timestamps ahead"
    assert page.evaluate("document.documentElement.scrollWidth") == 320
    assert page.inner_text("#remedy").startswith("Other hosts may reject this member's timestamps.")


def test_stale_values_are_marked_wherever_the_user_has_scrolled(tab):
    """The notice is in the window while the headline is not, and it ends when the server answers again."""
    member = Member()
    with tab.page.context.browser.new_context(viewport={"width": 320, "height": 640}) as context:
        tab.app = member.app
        page = context.new_page()
        page.clock.install()
        page.goto(tab.url)
        page.locator("#clocks tbody tr").last.scroll_into_view_if_needed()
        context.set_offline(True)
        page.clock.run_for(6000)
        notice = page.get_by_text("All values are out of date")
        assert page.locator("h1").bounding_box()["y"] < 0 < notice.bounding_box()["y"] < 640
        context.set_offline(False)
        page.clock.run_for(2000)
        notice.wait_for(state="detached")


def test_the_example_shows_that_its_buffer_has_dropped_events(tab):
    """The buffer overflows, although the feed could keep all events."""
    example = recipe("../examples/integrations/README.md", "LivePage(flock, feed")
    buffer = EventBuffer(10, overflow="drop_oldest")

    def publish(events):
        async def once():
            publishing = asyncio.create_task(example["publish"](buffer))
            await asyncio.sleep(0)
            publishing.cancel()

        buffer.push_many(events)
        with ThreadPoolExecutor(1) as pool:  # Playwright runs an event loop in this thread.
            pool.submit(lambda: asyncio.run(once())).result()

    publish(["first"])
    page = tab.open_feed(example["feed"])
    page.get_by_text("Complete up to").wait_for()
    publish([*range(14), "last"])
    page.get_by_role("cell", name="last").wait_for()
    assert page.get_by_text("Events may be missing").is_visible()
    assert "Complete" not in page.inner_text("body")


@pytest.mark.parametrize(("logical", "suffix"), [(0, ""), (7, ", counter 7")])
def test_the_complete_range_begins_at_the_first_delivered_event(tab, logical, suffix):
    """The event just before it was evicted."""
    first = Timestamp(NOW_US, logical)
    feed = EventFeed(capacity=1)
    feed.publish([(Timestamp.from_int(first.to_int() - 1), "evicted"), (first, "kept")])
    note = tab.open_feed(feed).get_by_text("Complete up to").inner_text()
    exact = re.search(r"_(.*)Z", str(first))[1].replace("T", " ")
    assert f"starting at {exact}{suffix}." in note


def test_a_rounded_result_has_a_mark(tab):
    """Sums of money keep their cents."""
    expected = {19999.99: "19999.99", 1234567.89: "1234567.89", 0.1 + 0.2: "≈0.3", 1 / 3: "≈0.333333333333"}
    sums = fs.Stream(time="at", unit="s").window(fs.Tumbling(1), by="key").agg(total=fs.sum("price"))
    feed = EventFeed()
    feed.publish(list(sums.run([{"at": 0, "key": key, "price": price} for key, price in enumerate(expected)])))
    page = tab.open_feed(feed)
    assert page.locator("#events td:nth-child(3)").all_inner_texts() == list(expected.values())
    assert page.evaluate("document.documentElement.scrollWidth") == 320


def test_the_filter_adds_no_rows_during_a_pause(tab):
    """Events and windows that arrive during the pause appear only after it."""
    clock, feed = Clock(), EventFeed()
    counts = fs.Stream(time="at", unit="s").window(fs.Tumbling(1), by="key").agg(orders=fs.count())
    feed.publish([(clock.now(), "tea 1"), (clock.now(), "cake")])
    page = tab.open_feed(feed)
    page.get_by_role("button", name="Pause").click()
    page.get_by_text("The events are paused").wait_for()
    feed.publish([(clock.now(), "tea 2"), *counts.run([{"at": 0, "key": "tea"}])])
    feed.publish([(clock.now(), "too long" * 10_000)])  # Its gap shows that the page has received everything.
    page.get_by_text("Events may be missing").wait_for()
    page.get_by_role("searchbox").fill("tea")
    page.get_by_role("cell", name="cake").wait_for(state="detached")
    assert page.locator("#events tbody tr").count() == 1
    page.get_by_role("button", name="Resume").click()
    until(lambda: page.locator("#events tbody tr").count() == 3)
