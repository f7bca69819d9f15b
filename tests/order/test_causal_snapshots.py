"""``CausalBuffer.applied`` is an immutable snapshot, and reading one position does not copy the others."""

from __future__ import annotations

import copy
import pickle
from random import Random

import pytest

from flocktime.order import CausalBuffer, VersionVector
from flocktime.order import _progress as progress
from tests.tracing import count_steps


def apply(buffer, log, position):
    buffer.push(None, log, position)
    buffer.done(buffer.pop())


def test_a_kept_snapshot_never_changes(rng: Random, monkeypatch) -> None:
    """Snapshots that are first read at the end contain what a second buffer reported at their time."""
    monkeypatch.setattr(progress, "MANY", 4)  # Covered lanes are dropped often.
    buffers = [CausalBuffer(max_wait=None), CausalBuffer(max_wait=None)]
    lanes = [f"orders#{key}" for key in range(8)]
    names = [*lanes, "orders", "stock", "declared", "unknown"]
    popped, kept = [], []
    for position in range(1, 300):
        name, step = rng.choice([*lanes, "stock"]), rng.random()
        for buffer in buffers:
            if step < 0.1:
                buffer.progress.advance("declared", position)
            else:
                buffer.push(None, name, position)
        while all(pair := [buffer.pop() for buffer in buffers]):
            popped.append(pair)
        rng.shuffle(popped)
        while popped and rng.random() < 0.55:
            for buffer, delivery in zip(buffers, popped.pop(), strict=True):
                buffer.done(delivery)
        expected = dict(buffers[1].applied)
        assert [buffers[0].applied.get(name) for name in names] == [expected.get(name) for name in names]
        if rng.random() < 0.5:
            kept.append((buffers[0].applied, expected))
    for snapshot, expected in kept:
        assert [snapshot.get(name) for name in names] == [expected.get(name) for name in names]
        assert snapshot == expected


def test_a_snapshot_is_a_version_vector() -> None:
    """It can be compared, hashed, pushed as a dependency, and pickled without a reference to an internal class."""
    buffer, plain = CausalBuffer(max_wait=None), VersionVector({"a": 1})
    apply(buffer, "a", 1)
    snapshot = buffer.applied
    assert buffer.push(None, "b", 1, after=snapshot) == "ready"
    buffer.done(buffer.pop())
    assert 5 not in snapshot
    with pytest.raises(KeyError, match="b"):
        snapshot["b"]
    assert plain == snapshot == snapshot.from_header("a=1") == copy.deepcopy(snapshot)
    assert (hash(snapshot), repr(snapshot)) == (hash(plain), repr(plain))
    assert type(pickle.loads(pickle.dumps(snapshot))) is VersionVector


def test_reading_one_position_does_not_depend_on_the_number_of_logs() -> None:
    """A commit after each message takes as many steps with 1,000 logs as with 3 logs."""

    def steps(logs):
        buffer = CausalBuffer(applied=VersionVector({f"log{number}": 1 for number in range(logs)}), max_wait=None)

        def commit_each():
            for position in range(2, 10):
                apply(buffer, "log0", position)
                assert buffer.applied["log0"] == position

        return count_steps(commit_each)

    assert steps(1000) == steps(3)
