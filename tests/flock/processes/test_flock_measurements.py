"""The measurements of ``tests/campaigns/flock``: short, with few members and wide limits. ``--campaign`` runs them in full."""

from __future__ import annotations

import math
import os
import shutil
import sys
from dataclasses import replace

import pytest

from tests.backends import needs_compiled_backend
from tests.campaigns.flock.namespaces import available
from tests.campaigns.flock.rows.chrony import PROGRAMS, chrony
from tests.campaigns.flock.rows.cost import PEERS, cost
from tests.campaigns.flock.rows.faults import faults
from tests.campaigns.flock.rows.flood import flood
from tests.campaigns.flock.rows.forks import forks
from tests.campaigns.flock.rows.intervals import intervals
from tests.campaigns.flock.rows.liars import liars
from tests.campaigns.flock.rows.partitions import partitions
from tests.campaigns.flock.rows.skew import busy, headers, loopback, relayed
from tests.campaigns.flock.rows.transit import transit
from tests.campaigns.flock.rows.upgrade import upgrade
from tests.campaigns.limits import STRICT, assert_limits, options_for

pytestmark = [pytest.mark.processes, needs_compiled_backend]

#: Allows a skew of a millisecond instead of 50 us: samples are worse on a busy machine, and in the pure-Python backend.
SKEW = 20.0
COMPILERS = ("cc", "gcc", "clang")


def test_skew_on_the_loopback(campaign: bool, seed: int) -> None:
    """Members whose clocks differ by 400 ms and 200 ppm synchronise, and their skew stays within the limit."""
    assert_limits(
        loopback(options_for(campaign, seed)),
        STRICT if campaign else {"pairwise skew": SKEW, "measurement error": SKEW},
    )


def test_skew_beside_busy_processes(campaign: bool, seed: int) -> None:
    """The same holds beside two busy processes."""
    if not campaign:
        pytest.skip("busy processes would disturb other tests; runs with --campaign")
    assert_limits(busy(options_for(campaign, seed)))


def test_skew_in_a_bad_network(campaign: bool, seed: int) -> None:
    """The same holds with delays of 1 ms +- 0.5 ms and a loss of 5 %."""
    assert_limits(
        relayed(options_for(campaign, seed)), STRICT if campaign else {"pairwise skew": SKEW, "measurement error": SKEW}
    )


def test_skew_with_headers_only(campaign: bool, seed: int) -> None:
    """The same holds without sockets, if the members exchange packets in the headers of requests."""
    assert_limits(
        headers(options_for(campaign, seed)), STRICT if campaign else {"pairwise skew": SKEW, "measurement error": SKEW}
    )


def test_faulty_members_do_not_affect_others(campaign: bool, seed: int) -> None:
    """All members report a clock in 2051 and one that jumps by an hour, and their own skew does not change."""
    options = options_for(campaign, seed, members=7)
    assert_limits(liars(options), STRICT if campaign else {"rms with them": SKEW})


def test_cost_is_small_and_constant(campaign: bool, seed: int) -> None:
    """Processor time and traffic are within their limits and do not grow with the number of members."""
    options = options_for(campaign, seed)
    factors = {"core, ": 2.0}
    assert_limits(cost(options, PEERS if campaign else (4, 8)), STRICT if campaign else {"4": 4.0, "8": 4.0, **factors})


@pytest.mark.skipif(not hasattr(os, "geteuid") or os.geteuid() != 0, reason="forging senders needs root")
@pytest.mark.skipif(not any(map(shutil.which, COMPILERS)), reason="the comparison needs a C compiler")
def test_a_flood_has_no_effect(campaign: bool, seed: int) -> None:
    """Invalid, forged and replayed packets are counted and get no reply. They use no memory, and the skew does not change."""
    options = options_for(campaign, seed)
    # How many datagrams a busy machine sends in a second shows nothing about the member.
    factors = {"processor time": 5.0, "p99 times": 5.0, "a second": math.inf}
    noisy = {f"{kind}: {what}": factor for kind in ("junk", "forged") for what, factor in factors.items()}
    assert_limits(flood(options), STRICT if campaign else noisy)


def test_members_recover_from_faults(campaign: bool, seed: int) -> None:
    """A member that was killed, stopped, frozen or set is synchronised again within 30 s. Its timestamps never go back."""
    assert_limits(faults(options_for(campaign, seed)), STRICT if campaign else {"time source": SKEW})


@pytest.mark.skipif(not hasattr(os, "geteuid") or os.geteuid() != 0, reason="network namespaces need root")
def test_partitions_heal(campaign: bool, seed: int) -> None:
    """The parts of a partitioned network drift apart slowly, and are synchronised again within 30 s."""
    refused = available()
    if refused is not None:
        pytest.skip(refused)
    # After half a second, the rates of the clocks are not exact yet, so the halves drift apart faster. This allows 1 ms.
    factors = {"two halves: largest skew meanwhile": 2.5}
    assert_limits(partitions(options_for(campaign, seed)), STRICT if campaign else factors)


@pytest.mark.skipif(not all(map(shutil.which, PROGRAMS)), reason="the comparison needs chrony and the VDE programs")
def test_the_comparison_with_chrony_runs(seed: int) -> None:
    """Members and chrony's clients synchronise over delayed links. Trend and skew need the full row of 30 minutes."""
    refused = available()
    if refused is not None:
        pytest.skip(refused)
    table = chrony(replace(options_for(False, seed), round_s=0.2, settle_s=12.0, seconds=2.0))
    figures = {figure.what: figure.value for figure in table.figures}
    assert (
        figures["least round trip between members"] >= 2000
    )  # nominally 4 ms or more, and far less without the delays
    assert all(math.isfinite(value) for value in figures.values()), figures


def test_a_rolling_restart_of_a_distant_flock(seed: int) -> None:
    """Three members that are 1.5 s ahead of their OS clocks are replaced twice, without an accusation or a step back."""
    options = replace(options_for(False, seed), round_s=0.05, settle_s=1.0, pause_s=0.5, seconds=1.0)
    assert_limits(upgrade(replace(options, other_python=sys.executable), sizes=(3,), ahead_s=(1.5,)), STRICT)


def test_one_way_delays(campaign: bool, seed: int) -> None:
    """They are measured within their stated errors, between members whose OS clocks are 194 ms apart."""
    assert_limits(transit(options_for(campaign, seed)), STRICT if campaign else {"error": SKEW})


def test_a_forked_child_is_detached(campaign: bool, seed: int) -> None:
    """The clock of a forked child follows the OS clock, its timestamps are unique, and the parent is not affected."""
    assert_limits(forks(options_for(campaign, seed)))


def test_intervals_contain_the_true_time(campaign: bool, seed: int) -> None:
    """All intervals contain it, although the clocks are wrong and one anchor states a false error bound."""
    options = options_for(campaign, seed, members=8, settle_s=2.0)
    assert_limits(intervals(options), STRICT if campaign else {"  interrupted": 100.0})
