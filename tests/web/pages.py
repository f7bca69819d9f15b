"""Opens and inspects the live page in a browser."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from playwright.sync_api import Browser, Page


#: A name that would run a script if the page took it for HTML.
MARKUP = "<img src=x onerror=alert(1)>"

#: All texts with less contrast than 4.5 : 1, which WCAG asks for.
PALE = """
() => {
  const luminance = (colour) => {
    const [r, g, b] = colour.match(/[\\d.]+/g).map((part) => part / 255).map((part) =>
      part <= 0.04045 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4);
    return 0.2126 * r + 0.7152 * g + 0.0722 * b + 0.05;
  };
  const paper = luminance(getComputedStyle(document.documentElement).backgroundColor);
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  const found = [];
  while (texts.nextNode()) {
    const { parentElement: element, data } = texts.currentNode;
    if (!data.trim() || element.tagName === "title") continue;
    const style = getComputedStyle(element);
    const ink = luminance(element.closest("svg") ? style.fill : style.color);
    const contrast = Math.max(ink, paper) / Math.min(ink, paper);
    if (contrast < 4.5) found.push([data, contrast]);
  }
  return found;
}
"""


@contextmanager
def opened(browser: Browser, url: str, **options: Any) -> Iterator[Page]:
    """A tab that must not report an error, or ask another host."""
    from playwright.sync_api import Request

    problems: list[str] = []

    def check(request: Request) -> None:
        if not request.url.startswith(("http://127.0.0.1:", "data:")):
            problems.append(request.url)

    with browser.new_context(**options) as context:
        context.set_default_timeout(120_000)  # a busy machine needs long for thousands of events
        page = context.new_page()
        page.on("request", check)
        page.on("pageerror", lambda error: problems.append(str(error)))
        page.on("console", lambda message: problems.append(message.text))
        page.goto(url)
        page.wait_for_selector("tbody tr")
        yield page
    assert problems == []
