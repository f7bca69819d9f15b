"""Assertions that a random test has reached its interesting outcomes. Without them, it could pass and check nothing."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

#: How often the running test has reached each outcome that it must reach.
_tally: Counter[str] = Counter()


def sometimes(condition: object, outcome: str) -> None:
    """Fail the running test at its end, unless ``condition`` was true in at least one call with this ``outcome``.

    Call it for every case, before any filter, because an outcome that is never mentioned is not required.
    Hypothesis draws other examples when the sources change. Give a rare outcome an ``@example``, or make it common.
    """
    _tally[outcome] += 1 if condition else 0


def missed_outcomes() -> list[str]:
    """The outcomes that the running test must reach, and has not reached so far."""
    return [outcome for outcome, count in _tally.items() if count == 0]


def place_of(call: Callable[..., Any]) -> str:
    """A name for a function or lambda, for use in an outcome."""
    return f"{call.__qualname__} in line {call.__code__.co_firstlineno}"


@contextmanager
def all_outcomes_reached() -> Iterator[None]:
    """Check the calls of ``sometimes`` in this block. ``conftest.py`` runs each test in such a block."""
    _tally.clear()
    yield
    if missed := missed_outcomes():
        raise AssertionError(f"the test never reached these outcomes: {'; '.join(missed)}")
