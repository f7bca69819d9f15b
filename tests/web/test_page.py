"""The live page in Chromium, for a real flock on the loopback device."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING

import pytest

from flocktime._backend import SkewedSource
from flocktime.cli._shared.tcp import Address
from flocktime.cli.node.server import StatusServer
from flocktime.flock import Flock
from tests.backends import needs_compiled_backend
from tests.flock.flocks import TIMEOUT_S, flocks, introduce, together
from tests.waiting import until
from tests.web.pages import MARKUP, PALE, opened

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page

pytestmark = [pytest.mark.processes, needs_compiled_backend]


#: All parts of the names in the table that are not in one line. An address may break before its port only.
BROKEN = """
() => {
  const texts = document.createTreeWalker(document.querySelector("#clocks tbody"), NodeFilter.SHOW_TEXT);
  const found = [];
  while (texts.nextNode()) {
    const range = document.createRange();
    range.selectNodeContents(texts.currentNode);
    const { data, parentElement: element } = texts.currentNode;
    if (element.tagName === "BUTTON" && range.getClientRects().length > 1) found.push(data);
  }
  return found;
}
"""


@pytest.fixture(autouse=True)
def _long_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    """On a busy machine, a request may take longer than a node allows. The browser would report an error."""
    monkeypatch.setattr("flocktime.cli.node.server.TIMEOUT_S", TIMEOUT_S)


@contextmanager
def served(member: Flock) -> Iterator[str]:
    """The address of a member's page."""
    server = StatusServer(Address("127.0.0.1", 0), member)
    try:
        yield f"http://{server.address}/"
    finally:
        server.close()


def shows(page: Page, title: str) -> None:
    """Wait for a headline, which is the title too."""
    page.get_by_role("heading", name=title, exact=True).wait_for(timeout=TIMEOUT_S * 1000)
    # On a busy machine, the verdict may change for a moment between the two reads.
    until(lambda: page.title() == title.replace(" h ahead", "\xa0h ahead"))


def test_each_page_names_the_wrong_clock(browser: Browser) -> None:
    """One of eight clocks jumps by an hour. All eight pages say so, that of the wrong member too."""
    wrong = SkewedSource()
    with (
        flocks(7) as members,
        Flock("127.0.0.1:0", name="payments", round=0.05, anchor=False, source=wrong) as payments,
    ):
        introduce([*members, payments])
        together([*members, payments])
        with ExitStack() as stack:
            *urls, its_own = [stack.enter_context(served(member)) for member in [*members, payments]]
            page = stack.enter_context(opened(browser, urls[0]))
            shows(page, "All 8 clocks agree.")
            wrong.step(3600)
            for url in urls:
                if page.url != url:
                    page.goto(url)
                shows(page, f"{payments.address} is 1 h ahead. The other 7 agree.")
            for width in (1200, 500, 360):
                page.set_viewport_size({"width": width, "height": 900})
                assert [text for text in page.evaluate(BROKEN) if "(this one)" not in text] == [], width
            page.goto(its_own)
            shows(page, "This clock, payments, is 1 h ahead. The other 7 agree.")


def test_names_are_text(browser: Browser) -> None:
    """A name with markup is shown as it is."""
    with flocks(1) as (member,), Flock(name=MARKUP, round=0.05, anchor=False) as other:
        other.receive(member.header(to=MARKUP))
        other.header(to=MARKUP)
        with served(other) as url, opened(browser, url) as page:
            shows(page, f"This clock, {MARKUP}, hears no other.")
            assert MARKUP in page.locator("tbody").inner_text()
            other.header(to="constructor")  # JavaScript's objects have such a property
            page.get_by_role("button", name="constructor").wait_for()


def test_a_narrow_page_is_readable(browser: Browser) -> None:
    """At 320 pixels nothing needs scrolling to the side, and all texts have enough contrast, also those of old values."""
    size = {"width": 320, "height": 640}
    with (
        Flock("127.0.0.1:0", name="a-name-without-end-" * 10) as member,
        served(member) as url,
        opened(browser, url, viewport=size) as page,
    ):
        assert page.evaluate("document.documentElement.scrollWidth") == 320
        for scheme in ("light", "dark"):
            page.emulate_media(color_scheme=scheme)  # type: ignore[arg-type]
            for state in ("", "stale"):
                page.evaluate("state => { document.documentElement.className = state }", state)
                assert page.evaluate(PALE) == [], (scheme, state)


def test_a_keyboard_selects_a_clock(browser: Browser) -> None:
    """The button of a clock shows its last minute. It keeps the focus, and a selected text, while values change."""
    with Flock("127.0.0.1:0", name="gateway") as member, served(member) as url, opened(browser, url) as page:
        page.keyboard.press("Tab")
        page.keyboard.press("Enter")
        button = page.get_by_role("button", name="gateway (this one)", pressed=True)
        button.wait_for()
        assert page.locator("h2").first.inner_text() == "The last minute of gateway"
        button.evaluate("button => getSelection().selectAllChildren(button)")
        for _ in range(2):
            with page.expect_response("**/status?after=*"):
                pass
        assert button.evaluate("button => button === document.activeElement")
        assert page.evaluate("getSelection().toString()") == "gateway (this one)"


def test_a_node_that_does_not_answer(browser: Browser) -> None:
    """After four seconds the page says so, and shows the last values as old."""
    with Flock("127.0.0.1:0", name="gateway") as member, served(member) as url, browser.new_context() as context:
        page = context.new_page()
        page.clock.install()
        page.goto(url)
        shows(page, "This clock, gateway, hears no other.")
        context.set_offline(True)
        page.clock.run_for(6000)
        shows(page, "gateway does not answer.")
        assert "It cannot be reached. The values are from" in page.locator("#reason").inner_text()
        context.set_offline(False)
        page.clock.run_for(2000)
        shows(page, "This clock, gateway, hears no other.")
