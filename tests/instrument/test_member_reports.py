"""What an operator sees of an embedded member. The statuses and the time are made up."""

from __future__ import annotations

import sys
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from flocktime import Clock
from flocktime.cli.main import main
from flocktime.flock import FlockStatus, _page_files
from flocktime.integrations._instrument import reporting, startup
from flocktime.integrations._instrument.reporting import Reporter
from tests.interpreters import environment, run_python

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="host pages need Linux")

ALONE = FlockStatus("alone", steering=False, address=None, name="orders", node=7)
WRONG = replace(
    ALONE, state="synchronised", suspects_itself=True, round=20, reference_us=-2e6, counters={"accepted": 5}
)


@pytest.fixture
def page(tmp_path):
    return tmp_path / "page"


@pytest.fixture(autouse=True)
def now(monkeypatch):
    now = SimpleNamespace(s=0.0)
    for module in (_page_files, reporting):
        monkeypatch.setattr(module, "monotonic", lambda: now.s)
    return now


def test_unsynchronised_for_a_minute(page, now, caplog):
    """The host warns once, even if each member lives for only five seconds."""
    for now.s in range(0, 200, 5):
        Reporter(page).report(ALONE)
        assert len(caplog.records) == (1 if now.s >= 60 else 0)


def test_downtime_does_not_count(page, now, caplog):
    """A service that starts again has a new minute."""
    for now.s in (0, 600):
        Reporter(page).report(ALONE)
    assert not caplog.records


def test_problems_are_logged(page, caplog):
    """An embedded member logs the warnings of any member, once."""
    reporter = Reporter(page)
    reporter.report(WRONG)
    reporter.report(WRONG)
    assert caplog.text.count("clock is probably wrong") == 1


@pytest.mark.parametrize("discipline", ["synchronised", "stale"])
def test_watching_the_member(page, now, caplog, discipline):
    """Another process warns once about a lasting problem, and never about a member that only writes no report."""
    clock = SimpleNamespace(page=SimpleNamespace(discipline=discipline, discipline_writer=4711))
    watch = reporting.MemberWatch(clock, page)
    for now.s in range(0, 200, 5):
        watch.look()
        assert caplog.text.count("process 4711") == (1 if discipline == "stale" and now.s >= 15 else 0)


def test_another_boot(page, monkeypatch, caplog):
    """Neither a report nor a finished wait outlasts a reboot, even if another program opens the host page first."""
    _, clock = Clock.open(page), Clock.open(page)
    Reporter(page).report(ALONE)
    for boot in ("first", "first", "second"):
        for module in (startup, _page_files):
            monkeypatch.setattr(module, "boot_id", boot.strip)
        startup.wait_for_flock(clock, page, 0)
    assert caplog.text.count("FLOCKTIME_WAIT") == 2
    assert _page_files.read_report(page) is None


def test_the_status_command(page, now, monkeypatch, capsys):
    """It has the warnings and exit codes of a node. An old or damaged report counts as no answer."""
    monkeypatch.setenv("FLOCKTIME_PAGE", str(page))
    Reporter(page).report(ALONE)
    assert main(["status", str(page)]) == 1
    Reporter(page).report(WRONG)
    assert main(["status"]) == 0
    assert "probably wrong" in capsys.readouterr().out
    now.s = 11
    assert main(["status"]) == 2
    for damaged in ("", "[]", "{}"):
        Path(f"{page}.status").write_text(damaged)
        assert main(["status"]) == 2


def test_no_default_page(tmp_path, monkeypatch):
    """Without an address or a host page, the check itself has failed."""
    monkeypatch.delenv("FLOCKTIME_PAGE", raising=False)
    monkeypatch.setattr("flocktime.cli.status.default_folder", lambda: tmp_path)
    assert main(["status"]) == 3


WORKER = """
import sys, threading, time
from flocktime import Clock
from flocktime.flock import _page_files
from flocktime.integrations.prometheus import record
_page_files.monotonic = lambda: 0.0
recorded = threading.Event()
time.sleep = lambda _: (recorded.set(), sys.exit())
record(Clock.open(sys.argv[1]))
recorded.wait()
"""


@pytest.mark.parametrize("is_multiprocess", [False, True])
def test_metrics(page, tmp_path, is_multiprocess):
    """Any worker serves the member's metrics. Several workers neither multiply counters nor hide negative values."""
    registry = pytest.importorskip("prometheus_client").CollectorRegistry()
    from prometheus_client.multiprocess import MultiProcessCollector

    from flocktime.integrations.prometheus import FlocktimeCollector

    clock = Clock.open(page)
    Reporter(page).report(WRONG)
    if is_multiprocess:
        variables = environment(PROMETHEUS_MULTIPROC_DIR=str(tmp_path))
        for _ in range(2):
            run_python("-P", "-c", WORKER, page, env=variables)
        MultiProcessCollector(registry, str(tmp_path))
    else:
        registry.register(FlocktimeCollector(clock))
    assert registry.get_sample_value("flocktime_suspects_itself") == 1
    assert registry.get_sample_value("flocktime_split_seconds") == 0
    assert registry.get_sample_value("flocktime_reference_offset_seconds") == -2
    assert registry.get_sample_value("flocktime_packets_total", {"result": "accepted"}) == 5
