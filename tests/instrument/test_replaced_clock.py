"""``instrument(clock)`` warns if the program still uses the clock that an earlier ``instrument()`` has created."""

from __future__ import annotations

import pytest

from tests.instrument.programs import run

IMPORTS = "import logging; from flocktime import Clock, instrument; from flocktime.testing import ManualSource; "


def test_replacing_a_clock_that_is_in_use_warns_once() -> None:
    """Whatever holds the earlier clock no longer learns the timestamps of requests. The warning names the remedy."""
    log = run(IMPORTS + "kept = instrument(); instrument(Clock()); instrument(); instrument(Clock())")
    assert log.count("Call instrument(clock) before you import") == 1


@pytest.mark.parametrize(
    "program",
    [
        "instrument(prefix=True); logging.info('started'); instrument(Clock())",
        "kept = instrument(); instrument(Clock(source=ManualSource())); instrument(); instrument(kept)",
        "kept = instrument(); instrument(kept)",
        "first = instrument(Clock()); second = instrument(Clock())",
    ],
    ids=["an unused clock", "a test's fixture", "the same clock", "an application factory"],
)
def test_a_documented_replacement_is_quiet(program: str) -> None:
    """These programs use one clock, or have chosen each of their clocks."""
    assert run(IMPORTS + program) == ""
