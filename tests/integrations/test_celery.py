"""``connect`` with real Celery workers."""

# pytest: slow

from __future__ import annotations

import os
import signal
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from celery.contrib.testing.worker import start_worker
from celery.signals import before_task_publish, task_prerun

from flocktime import Clock, Timestamp
from flocktime.integrations.celery import connect
from flocktime.integrations.headers import counters, inject
from flocktime.testing import SkewedSource
from tests.celery_on_files import TIMEOUT_S, make_app, wait
from tests.docs.pages import recipe
from tests.integrations.conformance import SERVER_BEHIND_S, check_hostile_headers, check_order, clocks
from tests.interpreters import Python, environment
from tests.repository import ROOT

pytestmark = pytest.mark.processes


@pytest.fixture(autouse=True)
def _own_signals(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each test connects its own clock."""
    monkeypatch.setattr(before_task_publish, "receivers", [])
    monkeypatch.setattr(task_prerun, "receivers", [])


def test_connecting_again_replaces_the_clock() -> None:
    """Each task is then stamped and counted once, by the latest clock."""
    first, latest = Clock(), Clock()
    for clock in (first, latest, latest):
        connect(clock)
    sent: dict[str, str] = {}
    assert len(before_task_publish.send("reserve", headers=sent)) == 1
    assert Timestamp.from_hex(sent["flocktime"]).node == latest.node
    request = SimpleNamespace(headers={"flocktime": Clock().now().to_hex()}, origin="orders")
    task_prerun.send("reserve", task=SimpleNamespace(request=request))
    assert [counters(clock)["adopted"] for clock in (first, latest)] == [0, 1]


def test_a_solo_worker(caplog: pytest.LogCaptureFixture) -> None:
    """The documented program does what every integration must do. A task cannot have the same header twice."""
    on_a_page = 'Clock.open(os.environ.get("HOST_PAGE", "host.page"))'
    names = recipe("../examples/integrations/README.md", "import connect", (on_a_page, 'Clock(name="orders")'))
    app, reserve = names["app"], names["reserve"]
    app.conf.update(
        broker_url="memory://",
        broker_transport_options={"polling_interval": 0.01},
        result_backend="cache+memory://",
        worker_hijack_root_logger=False,
    )

    def send(headers: Any = ()) -> Timestamp:
        text = reserve.apply_async(["paper"], headers=dict(headers)).get(timeout=TIMEOUT_S)
        return Timestamp.from_str(text.removesuffix(" reserved paper"))

    caplog.set_level("WARNING")  # also restores the level that the worker sets
    with start_worker(app, pool="solo", perform_ping_check=False, loglevel="WARNING", shutdown_timeout=TIMEOUT_S):
        before_task_publish.receivers.clear()
        check_hostile_headers(names["clock"], send, caplog, without=["duplicate"])
        sender = Clock(source=SkewedSource(SERVER_BEHIND_S))
        before_task_publish.connect(lambda headers, **_: inject(sender, headers), weak=False)
        check_order(sender, send, answers=False)


def test_a_prefork_worker(tmp_path: Path) -> None:
    """A task in another process, whose OS clock is behind, issues a greater timestamp than its sender."""
    worker = [
        "-P", "-m", "celery", "--quiet", "--app", "tests.integrations.celery_worker",
        "worker", "--pool", "prefork", "--concurrency", "1", "--loglevel", "error",
        "--without-gossip", "--without-mingle", "--without-heartbeat",
    ]  # fmt: skip
    sender, _ = clocks()
    connect(sender)
    sent = sender.now()
    # A worker that runs already could read the file of a message before it is complete.
    result = make_app(tmp_path).send_task("now")
    process = Python(*worker, cwd=ROOT, env=environment(CELERY_FOLDER=str(tmp_path)), start_new_session=True)
    try:
        assert Timestamp.from_hex(wait(result)) > sent
    finally:
        os.killpg(process.pid, signal.SIGKILL)  # the worker takes seconds to end by itself
        process.wait(TIMEOUT_S)
