"""One failed request never changes a result."""

from __future__ import annotations

import faulthandler
from collections import Counter
from contextlib import nullcontext
from fnmatch import fnmatchcase

import pytest

from tests.databases import postgres_primary
from tests.kafka.broker import started
from tests.kafka.conftest import kafka_jars
from tests.kafka.sweep.faults import MOVE, Fault, failures, requests_to_fail
from tests.kafka.sweep.protocol import ERRORS, role_of
from tests.kafka.sweep.scenarios import DEFAULT, SCENARIOS, THREE_BROKERS
from tests.kafka.sweep.sweep import Sweep, Verdict
from tests.waiting import LIMIT_S

pytestmark = pytest.mark.processes


@pytest.fixture(scope="module")
def broker(tmp_path_factory):
    """The trials keep the machine busy, so their broker must not lose its partitions after a late heartbeat."""
    with started(tmp_path_factory.mktemp("kafka"), kafka_jars(), session_s=LIMIT_S) as broker:
        yield broker


@pytest.fixture
def scenario(request, campaign):
    """The test's scenario, if the options select it."""
    pattern = request.config.getoption("--trial")
    if pattern is None:
        if request.param is not DEFAULT and not campaign:
            pytest.skip("this scenario runs with --campaign")
    elif not fnmatchcase(request.param.name, pattern.partition(":")[0]):
        pytest.skip("--trial selects another scenario")
    faulthandler.cancel_dump_traceback_later()  # Each wait of a trial has its own limit.
    return request.param


@pytest.fixture
def postgres(scenario):
    """A server if the scenario needs one. Each trial has up to three connections."""
    with postgres_primary("max_connections=300") if scenario.in_postgresql else nullcontext() as host:
        yield host


@pytest.fixture
def check_trials(pytestconfig, capsys):
    """A function that runs the selected trials, prints each trial that is not simply right, and judges the sweep."""
    pattern = (pytestconfig.getoption("--trial") or "").partition(":")[2] or "*"

    def check_trials(sweep, faults):
        selected = [fault for fault in faults if fnmatchcase(str(fault), pattern)]
        assert selected, f"{pattern!r} matches none of these trials: {' '.join(map(str, faults))}"
        outcomes, stalls = sweep.run(selected)
        with capsys.disabled():
            print_summary(sweep, outcomes, stalls)
        failed = [sweep.describe(each) for each in outcomes if each.verdict in (Verdict.WRONG, Verdict.STALLED)]
        assert not failed, "\n".join(["To repeat a trial, pass its name to --trial.", *failed])
        check_coverage(outcomes)

    return check_trials


def print_summary(sweep, outcomes, stalls):
    totals = Counter(outcome.verdict for outcome in outcomes)
    print(f"\n{sweep.scenario.name}: {len(outcomes)} trials,", ", ".join(f"{totals[each]} {each}" for each in Verdict))
    for stall in stalls:
        print("  repeated alone:", sweep.describe(stall))
    for outcome in outcomes:
        if outcome.verdict is not Verdict.RIGHT:
            print(" ", sweep.describe(outcome))


def check_coverage(outcomes):
    """Each effect was applied to each kind of request in ``ERRORS``. A collector may send other kinds only on a busy machine."""
    applied = {(each.fault.kind, each.fault.effect) for each in outcomes if each.verdict is not Verdict.MISSED}
    required = {(each.fault.kind, each.fault.effect) for each in outcomes if each.fault.kind in ERRORS}
    assert applied, "no fault was applied"
    assert required <= applied, f"these faults were never applied: {sorted(required - applied)}"


@pytest.mark.parametrize("scenario", SCENARIOS, ids=lambda scenario: scenario.name, indirect=True)
def test_each_request_fails(scenario, broker, postgres, tmp_path, check_trials):
    """The rows equal a batch, each aside is stored once, the progress is never ahead, and the log never advises a reset."""
    sweep = Sweep(broker, scenario, tmp_path, postgres=postgres)
    seen = sweep.count_requests()
    needed = {"Metadata", "ListOffsets", "Fetch"}
    if scenario.fails_resume or not scenario.is_scan:  # A new scan ignores the offsets of its group.
        needed.add("OffsetFetch")
    assert needed <= seen.keys(), "the collector has bypassed the relay"
    check_trials(sweep, failures(seen))


@pytest.mark.parametrize("scenario", [THREE_BROKERS], ids=lambda scenario: scenario.name, indirect=True)
def test_leaders_move_during_a_resume(scenario, tmp_path, check_trials):
    """The same holds if the leaders move between two fetches, so that the client validates its offsets with the new leaders.

    In addition, each trial moves the leaders again before one request, or fails one request to a leader.
    """
    with started(tmp_path, kafka_jars(), replicas=3, session_s=LIMIT_S) as cluster:
        # Two partitions have at most two leaders, so a reply precedes the third fetch.
        sweep = Sweep(cluster, scenario, tmp_path, always=[Fault("Fetch", 3, MOVE)])
        seen = sweep.count_requests()
        assert seen["OffsetForLeaderEpoch"] > 0
        moves = [Fault(kind, number, MOVE) for kind, number in requests_to_fail(seen)]
        at_leaders = [fault for fault in failures(seen) if role_of(fault.kind) == "leader"]
        check_trials(sweep, moves + at_leaders)
