"""What holds for all logs. A failure prints a line that repeats it."""

from __future__ import annotations

from collections import Counter, defaultdict
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

import flocktime.stream as fs
from flocktime import Timestamp
from tests.reach import sometimes
from tests.stream.reference import Reference
from tests.stream.results import table
from tests.stream.strategies import ALIGNED, EXAMPLES, SESSIONS, Log, logs, outcomes, queries


def group_by(query: fs.Query, log: Log) -> dict[tuple[Any, int, Any, Any], list[int]]:
    """The values of each key and window by a filter and a ``GROUP BY``, as in SQL."""
    stream, window = query.windowed.stream, query.windowed.window
    keep: Any = stream.max_delay + query.windowed.lateness  # type: ignore[operator]
    groups, clock = defaultdict(list), -(10**9)
    for step in log:
        clock = max(clock, step if isinstance(step, int) else step["received"])
        if isinstance(step, dict) and step["at"] - clock <= stream.max_lead:  # type: ignore[operator]
            for start in range(-99, 999):
                on_grid = (start - window.offset) % window.step == 0  # type: ignore[operator, union-attr]
                if on_grid and start <= step["at"] < start + window.size and clock < start + window.size + keep:  # type: ignore
                    groups[step["key"], 0, start, start + window.size].append(step["value"])  # type: ignore
    return groups


@EXAMPLES
@given(queries(), logs(), st.integers(1, 40))
def test_the_fast_run_equals_the_reference(query: fs.Query, log: Log, chunk: int) -> None:
    """Both give the same outcomes in the same order, whatever the chunks are."""
    found = outcomes(query.start(), log, chunk)
    assert found == outcomes(Reference(query), log)
    sometimes(any(isinstance(outcome, fs.Pane) for outcome in found), "a pane")
    sometimes(any(isinstance(outcome, fs.Aside) for outcome in found), "a record that is set aside")


@EXAMPLES
@given(queries(), logs(steps_back=False))
def test_a_punctual_record_is_never_late(query: fs.Query, log: Log) -> None:
    """A record that arrives within ``max_delay`` is in all its windows, whatever all others do."""
    for outcome in outcomes(query.start(), log):
        is_late = isinstance(outcome, fs.Aside) and outcome.reason == "late"
        sometimes(is_late, "a late record")
        if is_late:
            assert outcome.record["received"] - outcome.record["at"] > query.windowed.stream.max_delay


@EXAMPLES
@given(queries(ALIGNED), logs())
def test_a_sink_ends_with_the_result_of_a_group_by(query: fs.Query, log: Log) -> None:
    """A sink that deletes replaced panes has the same values as a filter and a ``GROUP BY``, for all triggers."""
    rows = table(outcomes(query.start(), log))
    sometimes(rows, "a table has rows")
    assert {window: sorted(value["all"]) for window, value in rows.items()} == group_by(query, log)


@EXAMPLES
@given(queries(), logs(steps_back=False))
def test_partitions_give_the_same_table(query: fs.Query, log: Log) -> None:
    """Each key alone leads to the same final values as all keys together."""
    parts = [[step for step in log if isinstance(step, int) or step["key"] == key] for key in "ab"]
    alone = [table(outcomes(query.start(), part)) for part in parts]
    sometimes(all(alone), "both keys have rows")
    assert alone[0] | alone[1] == table(outcomes(query.start(), log))


@EXAMPLES
@given(queries(), logs())
def test_no_record_disappears(query: fs.Query, log: Log) -> None:
    """Each record is once in the final panes of each of its windows, or given to aside. The totals add up."""
    run = query.start()
    found = outcomes(run, log)
    counted = Counter(value for row in table(found).values() for value in row["all"])
    missed = {outcome.record["value"]: outcome for outcome in found if isinstance(outcome, fs.Aside)}
    shape = query.windowed.window
    windows = 1 if isinstance(shape, fs.Session) else shape.size // shape.step  # type: ignore[operator]
    for step in log:
        if isinstance(step, dict):
            aside = missed.get(step["value"])
            lost = 0 if aside is None else windows if aside.reason == "future" else len(aside.windows)
            assert counted[step["value"]] + lost == windows
    report = run.report()
    assert report.records == report.counted + report.late + report.future + report.full + report.bad
    assert (report.counted, report.open) == (len(counted), 0)


@EXAMPLES
@given(queries(SESSIONS | ALIGNED), logs(), logs())
def test_epochs_are_apart(query: fs.Query, one: Log, two: Log) -> None:
    """If an epoch ends in 2051 and the next one begins today, each leads to the outcomes that it has alone."""
    stream = fs.Stream(time="at", arrival="received", max_delay=query.windowed.stream.max_delay, max_lead=9)
    windowed = query.windowed
    timed = stream.window(
        windowed.window, by="key", lateness=windowed.lateness, early=windowed.early, late=windowed.late
    ).agg(**dict(query.folds))

    def stamped(log: Log, epoch: int) -> list[dict[str, Any]]:
        start = 2_556_000_000 if epoch == 0 else 1_700_000_000
        stamps = {"at", "received"}
        return [
            {
                name: Timestamp((start + value) * 1_000_000, epoch=epoch) if name in stamps else value
                for name, value in step.items()
            }
            for step in log
            if isinstance(step, dict)
        ]

    epochs = [stamped(one, 0), stamped(two, 1)]
    together = table(outcomes(timed.start(), epochs[0] + epochs[1]))  # type: ignore[arg-type]
    alone = [table(outcomes(timed.start(), epoch)) for epoch in epochs]  # type: ignore[arg-type]
    assert together == alone[0] | alone[1]
    assert {window[1] for window in alone[1]} <= {1}
