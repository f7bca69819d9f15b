"""The clock and the model obey every law, every mutant breaks one, and every law catches a mutant."""

from __future__ import annotations

from random import Random
from typing import Any

import pytest

from flocktime import Clock, ClockError, Timestamp
from flocktime.testing import ManualSource
from tests.clock.clock_model import ModelClock
from tests.clock.laws import LAWS, Law, broken_by
from tests.clock.mutants import MUTANTS
from tests.stamps import stamp
from tests.vectors.reading import MERGE_ERRORS, in_seconds, policies, vectors

#: Mistakes that implementations of the algorithm often make.
NAMED = {"ResetsOnEqualReading", "NoTickOnReceive", "IgnoresTheRemoteCounter", "DriftAgainstReceived"}


def _real(**options: Any) -> Any:
    return Clock(**in_seconds(options))


@pytest.mark.parametrize("law", LAWS, ids=lambda law: law.__name__)
def test_the_clock_obeys(law: Law, seed: int, campaign: bool) -> None:
    """The library's clock keeps the law for any seed."""
    for shift in range(200 if campaign else 10):
        broken = broken_by(law, _real, seed + shift)
        assert broken is None, f"seed {seed + shift}: {broken}"


@pytest.mark.parametrize("law", LAWS, ids=lambda law: law.__name__)
def test_the_model_obeys(law: Law, seed: int) -> None:
    """The model keeps every law, so that a mutant fails because of its one mistake."""
    for shift in range(3):
        broken = broken_by(law, ModelClock, seed + shift)
        assert broken is None, f"seed {seed + shift}: {broken}"


@pytest.mark.slow
@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.__name__)
def test_every_mutant_is_caught(mutant: type[ModelClock], seed: int) -> None:
    """A mutant breaks some law with each of three seeds."""
    assert mutant.__doc__
    for shift in range(3):
        caught = [law.__name__ for law in LAWS if broken_by(law, mutant, seed + shift)]
        assert caught, f"nobody notices with seed {seed + shift}: {mutant.__doc__}"


def test_the_mutants_of_usual_mistakes_are_there() -> None:
    """Usual mistakes are among the mutants."""
    assert {mutant.__name__ for mutant in MUTANTS} >= NAMED
    assert len(MUTANTS) >= 25


@pytest.mark.parametrize("law", LAWS, ids=lambda law: law.__name__)
def test_every_law_can_fail(law: Law, seed: int) -> None:
    """Each law catches at least one mutant."""
    assert any(broken_by(law, mutant, seed) for mutant in MUTANTS)


def _outcome(row: dict[str, Any], kind: type[ModelClock]) -> tuple[object, ...]:
    """The result of a model for a row of ``merge.json``."""
    source = ManualSource(start_us=int(row["reading_us"]))
    epoch, physical_us, logical = (int(row[f"state_{field}"]) for field in ("epoch", "physical_us", "logical"))
    clock = kind(
        source=source,
        node=int(row["node"]),
        **policies(row),
        last=None if (physical_us, logical) == (0, 0) else stamp(physical_us, logical, int(row["node"]), epoch),
    )
    if row.get("gate") == "shut":
        clock.stepped_ns = clock.monotonic_ns()
    try:
        if row["rule"] == "tick":
            issued = clock.now()
        elif row["rule"] == "reset":
            issued = clock.reset("a row")
        elif row["rule"] == "advance_epoch":
            issued = clock.advance_epoch("a row", force=True)
        else:
            remote = stamp(*(int(row[f"remote_{field}"]) for field in ("physical_us", "logical", "node", "epoch")))
            issued = clock.update(remote, trusted=row["gate"] == "open")
    except ClockError as refusal:
        assert clock.last is not None
        return type(refusal).__name__, clock.last.physical_us, clock.last.logical
    return issued.epoch, issued.physical_us, issued.logical


def _expected(row: dict[str, Any]) -> tuple[object, ...]:
    if row["error"] is None:
        return tuple(int(row[field]) for field in ("epoch", "physical_us", "logical"))
    return MERGE_ERRORS[row["error"]].__name__, int(row["state_physical_us"]), int(row["state_logical"])


def test_the_model_agrees_with_the_vectors() -> None:
    """The model gives the results of the vectors, which were computed independently."""
    for row in vectors("merge.json"):
        assert _outcome(row, ModelClock) == _expected(row), row["name"]


#: Mutants that a single step with one timestamp does not reveal.
OF_MANY_STEPS = {"NewcomersAreBound", "NeverBegins", "MinuteOfWallTime", "RefusalsSpendTheMinute", "KeepsHalfABatch"}


@pytest.mark.parametrize(
    "mutant", [kind for kind in MUTANTS if kind.__name__ not in OF_MANY_STEPS], ids=lambda kind: kind.__name__
)
def test_the_vectors_catch_every_mutant_of_one_step(mutant: type[ModelClock]) -> None:
    """An implementation in another language with this mistake fails a row of ``merge.json``."""
    assert any(_outcome(row, mutant) != _expected(row) for row in vectors("merge.json"))


def test_wide_networks_stay_causal(seed: int) -> None:
    """Fifty clocks with wrong times exchange a thousand messages, and timestamps increase along every chain."""
    rng = Random(seed)
    print(f"seed {seed}")
    sources = [ManualSource(start_us=1_767_225_600_000_000 + rng.randrange(-(10**12), 10**12)) for _ in range(50)]
    clocks = [Clock(node=i, source=source, max_drift=None) for i, source in enumerate(sources)]
    # For each clock, the latest timestamp of every node in its causal past.
    clocks_seen: list[dict[int, Timestamp]] = [{} for _ in clocks]
    for _ in range(1_000):
        sender, receiver = rng.sample(range(50), 2)
        sources[receiver].advance(rng.randrange(1_000))
        sent = clocks[sender].now()
        clocks_seen[sender][sender] = sent
        got = clocks[receiver].update(sent)
        known = clocks_seen[receiver]
        for node, ts in clocks_seen[sender].items():
            known[node] = max(ts, known.get(node, Timestamp.MIN))
        assert all(ts < got for ts in known.values())
        known[receiver] = got
