"""The wait of ``instrument()`` and ``Clock.open`` for a restarted host page that is ahead. Sleeps are only recorded."""

import sys
import time
from types import SimpleNamespace

import pytest

from flocktime import Clock, Flock
from flocktime._common import lease_lead
from flocktime.integrations._instrument import environment
from flocktime.testing import ManualSource, SkewedSource
from tests.backends import needs_compiled_backend
from tests.campaigns.host_page.records import memory
from tests.interpreters import run_python

pytestmark = [needs_compiled_backend, pytest.mark.skipif(sys.platform != "linux", reason="host pages need Linux")]

#: This runs in a new interpreter, because other tests of this folder start gRPC, after which a fork can hang.
USE_PAGE_AND_CRASH = """
import os, sys
from flocktime import Clock
from flocktime.testing import ManualSource

Clock.open(sys.argv[1], source=ManualSource(start_us=int(sys.argv[2]))).now()
os._exit(0)
"""


@pytest.mark.parametrize(
    ("down_s", "wait_s", "used_s", "expected_s"),
    [
        pytest.param(1, 10, 0, 2, id="a quick restart"),
        pytest.param(1, 1, 0, 1, id="a short limit"),
        pytest.param(1, 10, 9.5, 0.5, id="most of the limit is used"),
        pytest.param(1, 10, 11, 0, id="all of the limit is used"),
        pytest.param(5, 10, 0, 0, id="a slow restart"),
        pytest.param(-3600, 10, 0, 0, id="a wrong clock"),
    ],
)
def test_the_lead_is_waited_out(down_s, wait_s, used_s, expected_s, tmp_path, monkeypatch):
    """The start waits for a lead that the lease explains, within what is left of ``FLOCKTIME_WAIT``."""
    page, stopped_us, slept = tmp_path / "page", time.time_ns() // 1000, []
    run_python("-c", USE_PAGE_AND_CRASH, page, str(stopped_us))
    memory(page).unlink()
    clock = Clock.open(page, source=ManualSource(start_us=stopped_us + down_s * 1_000_000))
    monkeypatch.setenv("FLOCKTIME_PAGE", str(page))
    monkeypatch.setenv("FLOCKTIME_WAIT", str(wait_s))
    monkeypatch.setattr(environment, "_open_given", lambda _: (clock, page))
    monkeypatch.setattr(environment, "monotonic", iter([0, used_s]).__next__)
    monkeypatch.setattr(lease_lead, "time", SimpleNamespace(sleep=slept.append))
    environment.clock_from_environment()
    assert sum(slept) == pytest.approx(expected_s, abs=0.1)


@pytest.mark.parametrize(
    ("ahead_s", "options", "waits"),
    [
        pytest.param(50, {"lease": 60}, [10], id="a lead that the lease explains"),
        pytest.param(50, {"lease": 60, "max_drift": None}, [10], id="peers may have a drift limit"),
        pytest.param(50, {"lease": 60, "source": SkewedSource(0)}, [], id="a test's source"),
        pytest.param(3600, {"lease": 60}, [], id="a wrong clock"),
        pytest.param(-60, {}, [], id="a slow restart"),
    ],
)
def test_opening_a_restarted_page_waits(ahead_s, options, waits, tmp_path, monkeypatch):
    """Peers would reject the first timestamps. A second worker that opens the page meanwhile waits too."""
    page, slept = tmp_path / "page", []
    run_python("-c", USE_PAGE_AND_CRASH, page, str(time.time_ns() // 1000 + ahead_s * 1_000_000))
    memory(page).unlink()
    monkeypatch.setattr(lease_lead, "time", SimpleNamespace(sleep=slept.append))
    workers = [Clock.open(page, **options) for _ in range(2)]
    assert slept == waits * len(workers)


def test_a_member_on_a_restarted_page_waits_at_its_first_use(tmp_path, monkeypatch):
    """The constructor must not block, so that the member synchronises meanwhile."""
    page, slept = tmp_path / "page", []
    run_python("-c", USE_PAGE_AND_CRASH, page, str(time.time_ns() // 1000))
    memory(page).unlink()
    monkeypatch.setattr("flocktime.flock._flock.wait_out_lead", slept.append)
    monkeypatch.setattr(lease_lead, "wait_out_lead", slept.append)
    with Flock(page=page) as flock:
        assert not slept
        clocks = [flock.clock, flock.clock]
    assert slept == clocks[:1]
