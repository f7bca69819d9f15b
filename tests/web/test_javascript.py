"""``flocktime.js`` in Node. ``node --test`` in this folder runs the tests that need no service."""

from __future__ import annotations

import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

import httpx
import pytest

import flocktime
from flocktime import BACKEND, EventBuffer
from flocktime.web import EventFeed, LivePage
from tests.docs.pages import blocks
from tests.interpreters import environment
from tests.repository import ROOT
from tests.servers import PATIENCE_S, served
from tests.waiting import until
from tests.web.node import NODE, has_node


def service() -> Any:
    """The service of ``docs/guide/browser.md``, with the log of another one, also after a restart that has lost events."""
    page = ROOT / "docs" / "guide/browser.md"
    code = next(block.code for block in blocks(page, page.read_text(encoding="utf-8")) if block.mode == "service")
    namespace: dict[str, Any] = {"__name__": "service"}
    exec(code, namespace)
    buffer = EventBuffer(1000)
    buffer.push_many(range(1000))
    events = buffer.drain()
    for path, published in {"/log": events, "/restarted": events[800:]}.items():
        feed = EventFeed()
        feed.publish(published)
        namespace["app"].mount(path, LivePage(feed=feed, private_only=True))
    return namespace["app"]


@pytest.mark.skipif(BACKEND == "pure", reason="both wheels have the same flocktime.js")
@pytest.mark.skipif(not has_node(), reason="there is no Node 26 or newer")
def test_javascript() -> None:
    """The module passes its own tests, with the vectors of Python and Rust and with a real service."""
    with served(service()) as server:
        address = "http://{}:{}".format(*server.listener.getsockname())
        finished = subprocess.run(
            [str(NODE), "--test"],
            cwd=Path(__file__).parent,
            env=environment(FLOCKTIME_SERVICE=address),
            capture_output=True,
            text=True,
            timeout=300,
            check=False,
        )
    print(finished.stdout)  # with measured values, which "pytest -s" shows
    assert finished.returncode == 0


def test_a_feed_for_each_user(monkeypatch: pytest.MonkeyPatch) -> None:
    """The guide's service requires a login, and sends each user only that user's orders."""
    monkeypatch.setattr("flocktime.web._feed.RESPONSE_S", 0)
    ann, bob = ({"Cookie": f"session={user}-secret"} for user in ("ann", "bob"))
    with served(service()) as server, httpx.Client(base_url=server.url, trust_env=False, timeout=PATIENCE_S) as client:
        assert client.get("/events").status_code == 401
        assert client.get("/events?after=7", headers=ann).status_code == 400
        client.post("/orders?item=tea&price=3", headers=ann)
        until(lambda: "tea" in client.get("/events", headers=ann).text)
        assert "tea" not in client.get("/events", headers=bob).raise_for_status().text


@pytest.mark.skipif(not has_node() or not shutil.which("npm"), reason="there is no Node 26 or newer")
def test_npm_pack(tmp_path: Path) -> None:
    """The package contains only the module and its types, and has the version of the Python package."""
    command = [str(shutil.which("npm")), "pack", "--json", "--offline", "--no-update-notifier", f"--cache={tmp_path}"]
    (packed,) = json.loads(subprocess.check_output([*command, Path(flocktime.__file__).parent / "web"], cwd=tmp_path))
    assert {file["path"] for file in packed["files"]} == {"flocktime.js", "flocktime.d.ts", "package.json"}
    assert packed["version"] == flocktime.__version__, "raise the version in flocktime/web/package.json"
