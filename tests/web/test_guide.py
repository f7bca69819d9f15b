"""A reader follows ``docs/guide/browser.md``, in Chromium."""

from __future__ import annotations

import re

import pytest

from tests.docs.pages import blocks, recipe, source
from tests.repository import ROOT
from tests.servers import served
from tests.waiting import LIMIT_S

pytestmark = pytest.mark.processes

GUIDE = "guide/browser.md"
START = "// The example starts here.\n"


@pytest.fixture
def shop(browser, tmp_path, monkeypatch):
    """A tab without cookies, and the address of the guide's service, which runs in ``tmp_path``."""
    monkeypatch.chdir(tmp_path)
    with served(recipe(GUIDE, "SESSIONS = ")["app"]) as server, browser.new_context() as context:
        context.set_default_timeout(LIMIT_S * 1000)
        yield context.new_page(), server.url


def test_the_page_shows_an_order(shop, tmp_path):
    """The two files of the guide are enough for a page that sends an order and shows its event."""
    page, url = shop
    (tmp_path / "index.html").write_text(source(GUIDE, START), encoding="utf-8")
    with page.expect_response("**/events?*") as feed:
        page.goto(url)
    assert feed.value.status == 200
    page.get_by_role("button", name="Order tea").click()
    page.get_by_text(re.compile(r"^00000_\S+ tea")).wait_for()


def test_the_examples_run_in_the_page(shop, tmp_path):
    """Each example runs to its end in the guide's page. ``docs.test.js`` compares the output."""
    page, url = shop
    errors = []
    page.on("pageerror", lambda error: errors.append(str(error)))
    guide = ROOT / "docs" / GUIDE
    _, *examples = [block.code for block in blocks(guide, guide.read_text(encoding="utf-8")) if block.language == "js"]
    beginning = source(GUIDE, START).partition(START)[0]
    for code in examples:
        html = f'{beginning}{code}document.body.append("finished");</script>'
        (tmp_path / "index.html").write_text(html, encoding="utf-8")
        page.goto(url)
        page.get_by_text("finished").wait_for()
    assert examples
    assert errors == []
