"""The judge notices each kind of violation, and accepts what the module's contract allows."""

from collections import Counter

import pytest

from flocktime import Timestamp
from tests.campaigns.pipeline.judging import Output, Sent, judge

LOST, TWICE = "acknowledged events in no window and no aside", "events counted twice"


def at(second):
    return Timestamp(second * 1_000_000)


def pane(*steps, key="a", start=0, end=9, replaces=()):
    window = [key, at(start).to_datetime().isoformat(), at(end).to_datetime().isoformat()]
    return {"window": window, "ids": [f"a/{step}" for step in steps], "replaces": [each["window"] for each in replaces]}


def aside(step, position=0, reason="late"):
    return {"aside": f"a/{step}", "position": position, "reason": reason}


def violations(output, notes=(), stored=None):
    """Process 1 has pushed the steps 1, 2 and 3 of order a, at those seconds. By default, the table matches the output."""
    pushed = [
        {"what": "pushed", "pid": 1, "event": {"id": f"a/{step}", "order": "a"}, "timestamp": str(at(step))}
        for step in (1, 2, 3)
    ]
    rows = Output(output if stored is None else stored).windows
    return +Counter(judge(Sent([*pushed, *notes]), Output(output), rows, "order"))


def test_repeated_and_replaced_output_is_correct():
    """A successor repeats the output since the last checkpoint."""
    first = pane(1, end=2)
    assert not violations([first, pane(1, 2, replaces=[first]), aside(3)] * 2)


@pytest.mark.parametrize(
    ("violation", "output"),
    [
        (LOST, [pane(1, 2)]),
        (LOST, [pane(1, 2, 3), pane(1, 2)]),
        (TWICE, [pane(1, 2, 2, 3)]),
        (TWICE, [pane(1, end=2), pane(1, 2, 3)]),
        (TWICE, [pane(1, 2, 3), aside(3)]),
        (TWICE, [pane(1, 2), aside(3), aside(3, position=1)]),
        ("effects before causes", [pane(1, 3, 2)]),
        ("effects before causes", [pane(1, 3), pane(2, start=2)]),
        ("events that no service pushed", [pane(1, 2, 3, 4)]),
        ("events in a wrong window", [pane(1, 2, 3, end=3)]),
        ("events in a wrong window", [pane(1, 2), pane(3, key="b")]),
        ("asides that are not late", [pane(1, 2), aside(3, reason="bad")]),
    ],
)
def test_damage_is_noticed(violation, output):
    """Each wrong output violates exactly one invariant."""
    assert violations(output) == {violation: 1}


@pytest.mark.parametrize("stored", [[], [pane(1, 2)], [pane(1, 3, 2)], [pane(1, end=2), pane(1, 2, 3)]])
def test_a_wrong_table_is_noticed(stored):
    """Correct panes do not excuse a table with other rows."""
    assert violations([pane(1, 2, 3)], stored=stored) == {"wrong, missing or stale rows in the table": 1}


@pytest.mark.parametrize("end", ["killed", "gave up"])
def test_an_abnormal_end_excuses_only_its_own_unflushed_events(end):
    """The events up to a flush, and the events of other processes, must still arrive."""
    flushed = {"what": "flushed", "pid": 1, "timestamp": str(at(2))}
    assert violations([], [flushed, {"what": end, "pid": 1}]) == {LOST: 2}
    assert violations([], [flushed, {"what": end, "pid": 2}]) == {LOST: 3}
