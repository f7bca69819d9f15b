"""``flocktime.replay`` as a notebook calls it."""

from __future__ import annotations

import copy
import pickle
from typing import TYPE_CHECKING

import pytest

from flocktime.replay import LogError, read_log, replay

if TYPE_CHECKING:
    from pathlib import Path

LOG = """\
2026-03-01 12:00:00.100 asks for stock
shop {"shop":1}
2026-03-01 12:00:00.040 looks into the shelf
stock {"stock":1, "shop":1}
2026-03-01 12:00:00.050 answers
stock {"stock":2, "shop":1}
2026-03-01 12:00:00.115 has the answer
shop {"shop":2, "stock":2}
"""


def test_a_log_is_read_from_a_path_or_from_lines(tmp_path: Path) -> None:
    """A path as text or ``Path``, an open file and a list of lines give the same recording."""
    path = tmp_path / "shop.log"
    path.write_text(LOG)
    recording = read_log(path)
    with path.open() as file:
        assert recording == read_log(str(path)) == read_log(file) == read_log(LOG.splitlines())
    assert recording.processes == ["shop", "stock"]


def test_the_result_has_verdicts_inversions_order_and_suspects() -> None:
    """One call answers what the wall clocks got wrong, what the causal order is, and whose clock is wrong."""
    result = replay(read_log(LOG.splitlines()))
    assert (result.by_wall_clock.judged, len(result.by_wall_clock.inverted), result.by_wall_clock.largest_us) == (
        4,
        1,
        60_000,
    )
    assert (result.by_timestamp.judged, result.by_timestamp.inverted, result.contradictions) == (4, [], 0)
    assert [(cause.line, effect.line) for cause, effect in result.inversions()] == [(2, 4)]
    assert [event.line for _, event in result.ordered()] == [2, 4, 6, 8]
    assert [(suspect.process, suspect.ahead) for suspect in result.diagnosis.suspects] == [
        ("stock", False),
        ("shop", True),
    ]
    assert result.diagnosis.largest == result.diagnosis.suspects[0]


def test_results_are_short_in_a_notebook() -> None:
    """The representation of a result is a summary, not a list of all events."""
    result = replay(read_log(LOG.splitlines()))
    assert repr(result.recording) == "<Recording of 4 events in 2 processes (vector clocks, text first)>"
    assert repr(result.by_wall_clock) == "<Verdict: 1 of 4 effects are sorted before their causes>"
    assert repr(result).startswith(
        "<ReplayResult: 1 of 4 effects before their causes by wall clock; stock is behind shop"
    )


def test_an_error_survives_a_process_pool() -> None:
    """A ``LogError`` can be copied and pickled, and its text has the line."""
    with pytest.raises(LogError) as refusal:
        read_log(['a {"a":1}', "x", 'a {"a":1}', "y"])
    error = refusal.value
    assert str(error) == "line 3: event 1 of 'a' is in the log twice: also on line 1"
    for twin in (copy.copy(error), pickle.loads(pickle.dumps(error))):
        assert (twin.line, twin.reason, str(twin)) == (3, error.reason, str(error))
