"""The embedded member under uWSGI. The peers are five minutes behind."""

from __future__ import annotations

import os
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import pytest

from flocktime import Clock, Flock
from flocktime.flock import new_key
from flocktime.flock._page_files import read_report
from flocktime.testing import SkewedSource
from tests.instrument.programs import member_address
from tests.instrument.uwsgi_server import Uwsgi
from tests.waiting import until

pytestmark = [pytest.mark.processes, pytest.mark.skipif(sys.platform != "linux", reason="host pages need Linux")]

KEY = new_key()
SKEW_S = 300


@pytest.fixture
def on_servers(tmp_path):
    """A function that runs a check on several servers at once, because each server spends most of its time waiting."""
    if "LATEST_UWSGI" not in os.environ:
        pytest.skip("uWSGI is installed by ./check instrument")

    def run_one(check, folder, options, *, has_peers=True, sitecustomize=""):
        folder.mkdir()
        (folder / "sitecustomize.py").write_text(sitecustomize)
        with ExitStack() as stack:
            variables = start_peers(stack) if has_peers else {}
            server = stack.enter_context(closing(Uwsgi(os.environ["LATEST_UWSGI"], folder, options, **variables)))
            try:
                check(server)
                assert "Traceback" not in server.log.read_text()
            except Exception as error:
                error.add_note(f"{options}\n{server.log.read_text()}")
                raise

    def run(check, *servers, **settings):
        with ThreadPoolExecutor(len(servers)) as pool:
            runs = [pool.submit(run_one, check, tmp_path / str(n), each, **settings) for n, each in enumerate(servers)]
        for finished in runs:
            finished.result()

    return run


def start_peers(stack):
    peers = [stack.enter_context(Flock("127.0.0.1:0", key=KEY, source=SkewedSource(-SKEW_S))) for _ in range(3)]
    addresses = [peer.address for peer in peers]
    for peer in peers:
        peer.set_peers(addresses)
    return {"FLOCKTIME_PEERS": ",".join(addresses), "FLOCKTIME_KEY": KEY, "FLOCKTIME_LISTEN": member_address()}


def member(server):
    page = Clock.open(server.page).page
    return page.discipline_writer if page.discipline == "synchronised" else None


def wait_for_status(server):
    begun_s = time.monotonic()
    until(lambda: (new := read_report(server.page)) and new.written_s > begun_s and new.status.state == "synchronised")


def test_settings(on_servers):
    """Workers and their replacements have the flock's time. The member keeps reporting."""

    def check(server):
        assert server.ask()["behind_s"] > SKEW_S / 2
        if "--master" in server.process.args:
            assert server.ask()["behind_s"] > SKEW_S / 2
            until(lambda: "Respawned uWSGI worker" in server.log.read_text())
        wait_for_status(server)

    on_servers(
        check,
        "",
        "--master --max-requests=1",
        "--master --max-requests=1 --lazy-apps",
        "--master --max-requests=1 --py-call-uwsgi-fork-hooks",
    )


def test_a_worker_becomes_the_member(on_servers):
    """A worker gets the lock and the port, also after a call in sitecustomize.py. The application's own hook runs once."""

    def check(server):
        answer = server.ask()
        assert answer["hooks"] == [answer["pid"]]
        until(lambda: member(server) == answer["pid"])
        wait_for_status(server)

    servers = "--master --threads=2", "--master", ""
    on_servers(check, *servers, sitecustomize="import flocktime; flocktime.instrument()")


def test_a_reload(on_servers):
    """After SIGHUP, the reloaded application has the flock's time, and the host has a member again."""

    def check(server):
        assert server.ask()["pid"] != server.ask()["pid"]  # a master that replaces workers is ready for signals
        signalled_s = time.monotonic()
        server.process.send_signal(signal.SIGHUP)
        until(lambda: server.log.read_text().count("*** Starting uWSGI") == 2)
        answer = server.ask()
        assert answer["loaded"] > signalled_s
        assert answer["behind_s"] > SKEW_S / 2
        until(lambda: (report := read_report(server.page)) and report.written_s > answer["loaded"])
        until(lambda: member(server))

    # A debug build of the core aborts if uWSGI closes the member's socket. With safe-fd, exec closes it instead.
    options = "--master --max-requests=1 " + " ".join(f"--safe-fd={number}" for number in range(3, 32))
    on_servers(check, options)


def test_workers_that_leave_the_host_without_a_member(on_servers):
    """One warning names the setting that keeps the member in the master."""

    def check(server):
        first = server.ask()["pid"]
        until(lambda: member(server) == first)
        os.kill(first, signal.SIGSTOP)
        until(lambda: Clock.open(server.page).page.discipline == "stale")
        os.kill(first, signal.SIGKILL)
        until(lambda: "Respawned uWSGI worker" in server.log.read_text())
        assert server.ask()["pid"] != first
        assert server.log.read_text().count("Set py-call-uwsgi-fork-hooks = true") == 1

    impatient = "from flocktime.integrations._instrument import uwsgi; uwsgi._VACANT_S = 0"
    on_servers(check, "--master", sitecustomize=impatient)


def test_a_host_page_alone(on_servers):
    """Without peers, replaced workers issue timestamps."""

    def check(server):
        assert server.ask()["pid"] != server.ask()["pid"]

    on_servers(check, "--master --max-requests=1", has_peers=False)
