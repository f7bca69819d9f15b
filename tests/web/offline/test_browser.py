"""The example in Chromium, with its server in a process of its own."""

from __future__ import annotations

import socket
import subprocess
import sys
from datetime import UTC, datetime, timedelta

import httpx
import pytest

from flocktime import Clock, Timestamp
from tests.interpreters import environment
from tests.repository import ROOT
from tests.waiting import LIMIT_S, until

pytestmark = pytest.mark.processes

#: Gives a tab a second store on the page's storage, for the test's own calls.
OPEN = """async () => {
  const { openStorage } = await import("/storage.js");
  const { EMPTY, openStore } = await import("/store.js");
  globalThis.storage = await openStorage("notes of ann", EMPTY);
  globalThis.store = await openStore("/sync", storage);
}"""
#: Starts 60 edits at once, and does not wait for them.
WRITE = """(prefix) => {
  globalThis.writes = Promise.all(Array.from({ length: 60 }, (_, index) => store.set(prefix + index, "written")));
}"""
COUNT = "async () => [...(await storage.read()).cells.values()].filter((cell) => cell.value === 'written').length"


@pytest.fixture(scope="module")
def url(tmp_path_factory):
    database = f"sqlite:///{tmp_path_factory.mktemp('offline')}/notes.db"
    with socket.create_server(("127.0.0.1", 0)) as listener:
        options = [f"--fd={listener.fileno()}", "--log-level=warning", "--timeout-keep-alive=600"]
        command = [sys.executable, "-B", "-m", "uvicorn", "server:app", f"--app-dir={ROOT}/examples/offline", *options]
        with subprocess.Popen(command, env=environment(DATABASE=database), pass_fds=[listener.fileno()]) as server:
            yield "http://{}:{}".format(*listener.getsockname())
            server.kill()


@pytest.fixture
def devices(browser):
    """Two browser profiles, whose pages must not throw errors."""
    errors = []
    with browser.new_context() as phone, browser.new_context() as laptop:
        for device in (phone, laptop):
            device.set_default_timeout(LIMIT_S * 1000)
            device.on("weberror", lambda error: errors.append(str(error.error)))
        yield phone, laptop
    assert errors == []


def new_tab(device, url):
    tab = device.new_page()
    tab.goto(url)
    tab.get_by_text("Synchronised").wait_for()
    tab.evaluate(OPEN)
    return tab


def wait_for_title(tab, title):
    tab.wait_for_function("(title) => document.querySelector('input').value === title", arg=title, polling=50)


@pytest.mark.parametrize("address", ["10.0.0.9", "8.8.8.8"])
def test_a_header_does_not_move_the_epoch(url, address):
    """A client learns the server's time, and cannot raise the server's epoch, even from a private network."""
    headers = {"cookie": "session=ann-secret", "x-forwarded-for": address, "flocktime": Clock(epoch=1).now().to_hex()}
    response = httpx.post(f"{url}/sync", json={"edits": [], "since": 0}, headers=headers, timeout=LIMIT_S)
    assert Timestamp.from_hex(response.headers["flocktime"]).epoch == 0


def test_two_offline_tabs_lose_no_edit(devices, url):
    """Simultaneous edits of two tabs reach the server in several uploads, and a new device downloads them in several pages."""
    phone, laptop = devices
    first, second = new_tab(phone, url), new_tab(phone, url)
    phone.set_offline(True)
    first.evaluate(WRITE, "first/")
    second.evaluate(WRITE, "second/")
    first.evaluate("writes")
    second.evaluate("writes")
    first.get_by_text("Saved on this device only").wait_for()
    assert first.evaluate("async () => (await storage.read()).outbox.length") == 120
    second.close()

    phone.set_offline(False)
    first.get_by_text("Synchronised").wait_for()
    assert new_tab(laptop, url).evaluate(COUNT) == 120


def test_a_wrong_clock_and_a_rejected_edit(devices, url):
    """The page reports a rejected edit, and stores the next edit. A phone that is a year ahead does not lock the title."""
    phone, laptop = devices
    phone.clock.set_system_time(datetime.now(UTC) + timedelta(days=365))
    phone.route("**/sync", lambda route: route.abort())  # The phone has never learnt the server's time.
    tab = phone.new_page()
    tab.goto(url)
    tab.evaluate(OPEN)
    tab.evaluate("store.set('title', '<b>\\0')")
    tab.get_by_label("Title").fill("from the phone")
    until(lambda: tab.evaluate("store.get('title')") == "from the phone")
    assert tab.evaluate("store.set('text', 'x'.repeat(10_000)).catch((error) => error.name)") == "RangeError"
    tab.reload()
    wait_for_title(tab, "from the phone")

    phone.unroute("**/sync")
    tab.get_by_text(r'The server rejected the title "<b>\u0000"').wait_for()
    tab.get_by_role("button", name="Dismiss").click()
    tab.get_by_role("listitem").wait_for(state="detached")
    other = new_tab(laptop, url)
    wait_for_title(other, "from the phone")
    other.get_by_label("Title").fill("from the laptop")
    wait_for_title(tab, "from the laptop")
