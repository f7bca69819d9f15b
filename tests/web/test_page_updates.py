"""The live page in Chromium while its service restarts, and while the user points at it or selects text."""

from __future__ import annotations

import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from flocktime import Clock
from flocktime.flock import Flock
from flocktime.web import EventFeed, LivePage
from tests.addresses import reserved_port
from tests.backends import needs_compiled_backend
from tests.servers import served
from tests.waiting import LIMIT_S, until
from tests.web.pages import PALE, opened

pytestmark = pytest.mark.processes

NGINX = shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")
#: Apart from the paths of files, all settings are the defaults.
NGINX_CONFIGURATION = """
daemon off;
master_process off;
pid nginx.pid;
events {}
http {
  access_log off;
  client_body_temp_path body;
  fastcgi_temp_path fastcgi;
  proxy_temp_path proxy;
  scgi_temp_path scgi;
  uwsgi_temp_path uwsgi;
  server {
    listen 127.0.0.1:%d;
    location /live/ { proxy_pass http://127.0.0.1:%d/; }
  }
}
"""


class Service:
    """One run of a service that publishes no watermarks."""

    def __init__(self, *events):
        self.clock, self.feed = Clock(), EventFeed()
        self.app = LivePage(feed=self.feed, private_only=True)
        self.publish(*events)

    def publish(self, *events):
        self.feed.publish([(self.clock.now(), event) for event in events])


@pytest.fixture
def page(browser):
    """A narrow tab that may report failed requests, but no errors of scripts."""
    errors = []
    with browser.new_context(viewport={"width": 360, "height": 640}) as context:
        context.set_default_timeout(LIMIT_S * 1000)
        page = context.new_page()
        page.on("pageerror", lambda error: errors.append(str(error)))
        yield page
    assert errors == []


@contextmanager
def behind_nginx(port, folder) -> Iterator[str]:
    """The address of a page that nginx forwards to a port."""
    own = reserved_port()
    (folder / "nginx.conf").write_text(NGINX_CONFIGURATION % (own, port), encoding="utf-8")
    with subprocess.Popen([NGINX, "-p", folder, "-c", "nginx.conf"]) as nginx:

        def is_listening():
            assert nginx.poll() is None, "nginx has exited"
            with socket.create_connection(("127.0.0.1", own)):
                return True

        try:
            until(is_listening, ignoring=(ConnectionRefusedError,))
            yield f"http://127.0.0.1:{own}/live/"
        finally:
            nginx.kill()


@pytest.mark.parametrize("later", [0, 22])
def test_a_gap_across_a_restart_stays_visible(page, monkeypatch, later):
    """An event is lost in a restart. The page says so whether the feed stays empty or fills the table, also with a filter."""
    monkeypatch.setattr("flocktime.web._feed.RESPONSE_S", 0.1)
    port, old = reserved_port(), Service("first")
    with served(old.app, port) as server:
        page.goto(server.url)
        page.get_by_text("Complete up to").wait_for()
    old.publish("lost")
    new = Service(*range(later))
    with served(new.app, port):
        page.get_by_text("Events may be missing. The feed has reported a gap after 20").wait_for()
        if not later:
            page.get_by_role("cell", name="Earlier events are missing.").wait_for()
            assert "Complete" not in page.inner_text("body")
        new.publish("last")
        page.get_by_role("searchbox").fill("last")
        page.get_by_text("The filter finds 1 of").wait_for()
        assert page.get_by_text("Events may be missing").is_visible()
        assert "Complete" not in page.inner_text("body")
        assert page.evaluate("document.documentElement.scrollWidth") == 360
        assert page.evaluate(PALE) == []


def test_errors_end_when_the_service_is_back(page):
    """A service without a flock stops and starts again. No error remains, and no gap appears, because the log is the same."""
    port, service = reserved_port(), Service("first")
    page.clock.install()
    with served(service.app, port) as server:
        page.goto(server.url)
        page.get_by_text("Complete up to").wait_for()
    page.get_by_text("The feed was interrupted").wait_for()
    page.clock.fast_forward(5000)
    page.get_by_text("It cannot be reached").wait_for()
    service.publish("second")
    with served(service.app, port):
        page.get_by_role("cell", name="second").wait_for()
        until(lambda: page.inner_text("header").split() == ["flocktime", "Events", "of", "this", "service"])
        assert page.locator(".problem").all_inner_texts() == ["", ""]


def test_a_refused_feed_is_tried_again(page):
    """Some proxies answer with status 404 during a deployment."""
    page.clock.install()
    page.route("**/events?*", lambda route: route.fulfill(status=404))
    with served(Service("first").app) as server:
        page.goto(server.url)
        page.get_by_text("status 404").wait_for()
        assert "Complete" not in page.inner_text("body")
        page.unroute("**/events?*")
        page.clock.fast_forward(3000)
        page.get_by_role("cell", name="first").wait_for()
        assert "404" not in page.inner_text("body")


@pytest.mark.skipif(NGINX is None, reason="needs nginx")
def test_behind_a_reverse_proxy(page, monkeypatch, tmp_path):
    """Nginx passes each event on before the response ends. After its status 502 in a restart, the page reports the gap."""
    monkeypatch.setattr("flocktime.web._feed.RESPONSE_S", 10 * LIMIT_S)
    monkeypatch.setattr("flocktime.web._feed.SILENCE_S", 5)  # Frequent heartbeats would fill a buffer of the proxy.
    port, old = reserved_port(), Service("first")
    with behind_nginx(port, tmp_path) as url:
        with served(old.app, port):
            page.goto(url)
            page.get_by_role("cell", name="first").wait_for()
            old.publish("second")
            page.get_by_role("cell", name="second").wait_for()
        page.wait_for_event("response", lambda response: response.status == 502 and "/events?" in response.url)
        with served(Service("third").app, port):
            page.get_by_role("cell", name="third").wait_for()
            assert page.get_by_text("Events may be missing").is_visible()


@pytest.mark.parametrize("action", ["tap", "hover"])
def test_a_pointer_does_not_stop_the_list(browser, action):
    """After a tap, or under a resting mouse, new events appear and the filter works."""
    service = Service("first")
    with served(service.app) as server, opened(browser, server.url, has_touch=action == "tap") as page:
        getattr(page.get_by_role("cell", name="first"), action)()
        service.publish("second")
        page.get_by_role("cell", name="second").wait_for()
        page.get_by_role("searchbox").press_sequentially("sec")
        page.get_by_role("cell", name="first").wait_for(state="detached")


@pytest.mark.parametrize("is_by_button", [False, True])
def test_a_pause_is_visible(browser, is_by_button):
    """A selection or the button pauses the list, and the page says so. A gap is reported even then."""
    service = Service("first")
    with served(service.app) as server, opened(browser, server.url) as page:
        if is_by_button:
            page.get_by_role("button", name="Pause").click()
        else:
            page.get_by_text("first").dblclick(position={"x": 5, "y": 5})
        page.get_by_text("The events are paused").wait_for()
        service.publish(*range(30), "too long" * 10_000, "last")
        page.get_by_text("Events may be missing").wait_for()
        assert page.locator("#events td div").all_inner_texts() == ["first"]
        assert "Complete" not in page.inner_text("body")
        if is_by_button:
            page.get_by_role("button", name="Resume").click()
        else:
            assert page.evaluate("getSelection().toString()").strip() == "first"
            page.get_by_role("searchbox").click()
        page.get_by_role("cell", name="last").wait_for()
        page.get_by_text("The events are paused").wait_for(state="detached")


@needs_compiled_backend
def test_selected_text_about_clocks_stays(browser):
    """The line with the time changes each second, except while it is selected."""
    with (
        Flock("127.0.0.1:0", name="gateway") as member,
        served(LivePage(member, private_only=True)) as server,
        opened(browser, server.url) as page,
    ):
        select = "line => { getSelection().selectAllChildren(line); return getSelection().toString(); }"
        selected = page.locator("#source").evaluate(select)
        page.get_by_text("The clocks are paused").wait_for()
        page.wait_for_event("response")
        assert page.evaluate("getSelection().toString()") == selected
        page.evaluate("getSelection().empty()")
        until(lambda: page.inner_text("#source") != selected)
        assert page.inner_text("#paused").strip() == ""
