"""Provides the names of the former module ``flocktime.stream.sources``, so that existing programs keep working."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from typing import Any

from flocktime.stream._engine.asides import described_aside, log_some, remedy_for
from flocktime.stream._engine.loops import TICK_S, is_buffer
from flocktime.stream.outcomes import Pane
from flocktime.stream.run import Run

__all__ = ["TICK_S", "described_aside", "is_buffer", "log_some", "panes", "panes_async", "remedy_for"]


def panes(run: Run, records: Any, aside: Any, finish: bool = True) -> Iterator[Pane]:
    """Call ``run.panes``. This function exists for backward compatibility."""
    return run.panes(records, aside=aside, finish=finish)


def panes_async(run: Run, records: Any, aside: Any, finish: bool = True) -> AsyncIterator[Pane]:
    """Call ``run.panes_async``. This function exists for backward compatibility."""
    return run.panes_async(records, aside=aside, finish=finish)
