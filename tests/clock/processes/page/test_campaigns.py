"""The measurements of ``tests/campaigns/host_page``, shortened, with limits for busy machines.

``--campaign`` runs them in full.
"""

from __future__ import annotations

import sys
from pathlib import Path
from random import Random

import pytest

from flocktime import Clock
from tests.campaigns.host_page import power
from tests.campaigns.host_page.options import Options
from tests.campaigns.host_page.records import blocks, latest
from tests.campaigns.host_page.rows.kills import kills, reboots
from tests.campaigns.host_page.rows.prefork import prefork
from tests.campaigns.host_page.rows.speed import speed
from tests.campaigns.host_page.rows.takeover import takeover
from tests.campaigns.host_page.rows.throughput import throughput
from tests.campaigns.limits import STRICT, assert_limits
from tests.children import forked

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="reads the waits of a process from /proc")

#: How much longer starts and pauses may take on a busy machine, and how far ratios may be off.
BUSY = {
    "start": 40.0,
    "  less the time": 40.0,
    "  longest pause": 40.0,
    "    that was a wait": 20.0,
    "now": 1.6,
    "update": 1.6,
}


def _options(campaign: bool, seed: int) -> Options:
    short = Options(kills=30, stamps=50_000, trials=2, requests=2_000, blocks=10, seed=seed)
    return Options(seed=seed) if campaign else short


def test_killed_at_random_points(campaign: bool, seed: int) -> None:
    """Timestamps are unique and never go back, whenever processes are killed and whatever the OS clock shows then."""
    assert_limits(kills(_options(campaign, seed)), STRICT if campaign else BUSY)


def test_killed_with_the_machine(campaign: bool, seed: int) -> None:
    """The same holds after power failures, which lose the memory and perhaps the last write."""
    assert_limits(reboots(_options(campaign, seed)), STRICT if campaign else BUSY)


def test_all_at_full_rate(campaign: bool, seed: int) -> None:
    """The same holds for four processes at full rate."""
    assert_limits(throughput(_options(campaign, seed)))


def test_the_writer_is_killed(campaign: bool, seed: int) -> None:
    """If the process is killed that renews the lease, another one does so in time, and no timestamp is beyond the bound."""
    assert_limits(takeover(_options(campaign, seed)), STRICT if campaign else BUSY)


def test_behind_a_server(campaign: bool, seed: int) -> None:
    """The same holds for the workers of a server that inherit the clock of their master."""
    pytest.importorskip("gunicorn", reason="gunicorn is not installed")
    assert_limits(prefork(_options(campaign, seed)))


def test_as_fast_as_in_memory(campaign: bool, seed: int) -> None:
    """A clock on a page takes little longer than one in memory."""
    assert_limits(speed(_options(campaign, seed)), STRICT if campaign else BUSY)


def test_a_power_failure_leaves_what_is_durable(tmp_path: Path, rng: Random) -> None:
    """Confirmed records survive, and timestamps continue above all earlier ones, although the memory is gone."""
    path = tmp_path / "page"

    def run() -> tuple[str, bytes]:
        clock = Clock.open(path)
        assert clock.page is not None
        return clock.page.found, clock.now().to_bytes()

    last = b""
    for number in range(20):
        # In a process of its own: the memory cannot be replaced while a process has it open.
        [(found, issued)] = forked([run], tmp_path)
        assert found == ("restarted" if number else "created")
        assert issued > last
        last, record, before = issued, latest(path), path.read_bytes()
        power.fail(path, blocks(path), rng)
        assert path.read_bytes() == before
        assert latest(path) == record
