"""The live page in Chromium never calls clocks or timestamps right without evidence, and ``flocktime status`` agrees."""

from __future__ import annotations

import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace

import pytest

from flocktime import Clock, DriftError
from flocktime.cli._shared.status_text import summary
from flocktime.cli._shared.tcp import Address
from flocktime.cli.main import main
from flocktime.cli.node.server import StatusServer
from flocktime.flock import Flock
from flocktime.testing import SkewedSource
from tests.backends import needs_compiled_backend
from tests.flock.flocks import HOUR_S, ROUND_S, TIMEOUT_S, flocks, introduce, together
from tests.waiting import until
from tests.web.pages import opened
from tests.web.verdicts import GOOD, RUNBOOK, TOGETHER, verdict

pytestmark = [pytest.mark.processes, needs_compiled_backend]


@pytest.fixture(autouse=True)
def _quick_samples_and_a_long_timeout(monkeypatch):
    monkeypatch.setattr("flocktime.web._history._EVERY_S", ROUND_S)
    monkeypatch.setattr("flocktime.cli.node.server.TIMEOUT_S", TIMEOUT_S)


def member(name, source, **options):
    return Flock("127.0.0.1:0", name=name, round=ROUND_S, anchor=False, source=source, **options)


@contextmanager
def right_peers(count, *others):
    """Start members with correct clocks, and return the first once they are synchronised."""
    with flocks(count) as members:
        introduce([*members, *others])
        together(members)
        yield members[0]


@contextmanager
def page_of(browser, flock):
    with (
        closing(StatusServer(Address("127.0.0.1", 0), flock)) as server,
        opened(browser, f"http://{server.address}/") as page,
    ):
        yield page


def shows(page, *patterns):
    """Wait until the page's text matches all patterns at the same time."""

    def matches():
        text = page.inner_text("body").replace("\xa0", " ")
        return all(re.search(pattern, text) for pattern in patterns)

    until(matches)


def test_timestamps_that_were_issued_an_hour_ahead(browser):
    """Both pages point to the runbook, also after the OS clock is corrected. A new epoch ends the report."""
    source = SkewedSource(HOUR_S)
    with member("payments", source) as payments:
        payments.clock.now()
        with right_peers(3, payments) as peer, page_of(browser, payments) as own, page_of(browser, peer) as other:
            own_title = r"The timestamps of payments are (1 h|59\.\d min) in the future"
            other_title = f"The timestamps of {payments.address} are in the future"
            shows(own, own_title, "Its OS clock is 1 h ahead", RUNBOOK)
            shows(other, other_title, "Its OS clock is 1 h ahead", RUNBOOK)
            for width in (400, 1100):
                other.set_viewport_size({"width": width, "height": 750})
                assert other.evaluate("document.documentElement.scrollWidth") == width
            source.set_wall(-HOUR_S)
            shows(own, own_title, "agrees, timestamps ahead", RUNBOOK)
            shows(other, other_title, "agrees, timestamps ahead", RUNBOOK)
            peer.clock.advance_epoch("payments was an hour ahead", force=True)
            shows(own, "All 4 clocks agree")
            shows(other, "All 4 clocks agree")


def test_a_stray_client_does_not_keep_a_repaired_peer_blamed(browser):
    """The page recovers after a new epoch, although the member keeps rejecting a client that is not a peer."""
    source = SkewedSource(HOUR_S)
    with member("payments", source) as payments:
        payments.clock.now()
        source.set_wall(-HOUR_S)
        with right_peers(3, payments) as peer, page_of(browser, peer) as page:
            shows(page, f"The timestamps of {payments.address} are in the future")
            peer.clock.advance_epoch("payments was an hour ahead", force=True)
            stray = Clock(source=SkewedSource(HOUR_S))
            stray.update(peer.clock.now())
            with rejecting(peer.clock, stray):
                shows(page, "All 4 clocks agree")
                assert "reject" not in page.inner_text("body")


@contextmanager
def rejecting(clock, client):
    """Let ``clock`` reject the timestamps of ``client`` without a pause."""
    stop = threading.Event()

    def send():
        while not stop.wait(0.002):
            with pytest.raises(DriftError):
                clock.update(client.now())

    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(send)
        try:
            yield
        finally:
            stop.set()
        sending.result()


@pytest.mark.parametrize("offset_ms", [400, 900, -400])
def test_an_os_clock_that_is_less_than_a_second_off(browser, offset_ms):
    """The host's own page, a peer's page and the peer's status all show the offset."""
    # Load can move the whole flock by some milliseconds while it starts.
    size = rf"({abs(offset_ms) // 100 - 1}[5-9]|{abs(offset_ms) // 100}[0-4])\d"
    side = "ahead" if offset_ms > 0 else "behind"
    source = SkewedSource()
    with member("payments", source) as payments, right_peers(3, payments) as peer:
        together([payments])
        source.set_wall(offset_ms / 1000)
        with page_of(browser, payments) as own, page_of(browser, peer) as other:
            shows(own, f"The OS clock of payments is {size} ms {side}")
            shows(other, f"The OS clock of {payments.address} is {size} ms {side}", f"agrees, OS clock .{size} ms")
        expected = rf"{payments.address} \(node \w+, 0\.{size}\d+ s {side}\)"
        until(lambda: re.search(expected, dict(summary(peer.status())).get("OS clocks", "")))


MONITOR = replace(GOOD, name="watcher:1", state="monitoring", verdict="wrong", offset_us=-830.0, os_offset_us=-830.0)
ITS_PEER = replace(GOOD, offset_us=830.0)
AS_A_PEER_SEES_IT = replace(TOGETHER, peers=(GOOD, GOOD, MONITOR))
AS_IT_SEES_ITSELF = replace(
    TOGETHER, state="monitoring", steering=False, suspects_itself=True, offset_us=830.0, peers=(ITS_PEER,) * 3
)


@pytest.mark.parametrize("status", [AS_IT_SEES_ITSELF, AS_A_PEER_SEES_IT], ids=["own", "peer"])
def test_a_corrected_monitor(browser, monkeypatch, capsys, status):
    """An OS clock is never corrected to the microsecond. The report ends at once, while the flock still distrusts it.

    The distrust lasts only 40 rounds, so the status is frozen. Otherwise a slow browser would miss the fault.
    """
    monkeypatch.setattr(Flock, "status", lambda flock: status)
    with member("watcher", SkewedSource()) as watcher, page_of(browser, watcher) as page:
        assert page.inner_text("h1") == "All 4 clocks agree."
        assert main(["status", page.url.split("/")[2]]) == 0
    assert "wrong" not in capsys.readouterr().out


def test_the_page_of_one_of_two_wrong_hosts(browser):
    """The headline names both hosts."""
    with ExitStack() as stack:
        payments = stack.enter_context(member("payments", SkewedSource(HOUR_S)))
        mail = stack.enter_context(member("mail", SkewedSource(-HOUR_S)))
        stack.enter_context(right_peers(4, payments, mail))
        page = stack.enter_context(page_of(browser, payments))
        shows(page, f"2 clocks are wrong: payments, {mail.address}. The other 4 agree.")


def test_a_member_that_is_returning_to_a_corrected_os_clock():
    """Nobody is told to correct an OS clock that is already right."""
    returning = replace(GOOD, name="payments:1", verdict="wrong", offset_us=-12_000.0, os_clock_us=-900.0)
    assert "recovers by itself" in verdict(TOGETHER, GOOD, GOOD, returning).remedy


def test_agreement_states_the_distance_of_the_os_clocks():
    """An offset that is too small for the headline is still visible."""
    found = verdict(TOGETHER, GOOD, replace(GOOD, name="stock:1", os_clock_us=-80_000.0), os_offset_us=0.0)
    assert found.tone == "good"
    assert found.reason.endswith("The OS clocks are within 80 ms of the flock.")
