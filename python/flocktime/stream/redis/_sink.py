"""Where a collector's output goes: to the caller's loop, or to a table, which ``_following.py`` implements."""

from __future__ import annotations

from typing import Protocol

from flocktime.stream._engine.engine import Engine
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.redis._checkpoints import NOT_FOLLOWED, Checkpoints, Place
from flocktime.stream.redis._replay import Replay
from flocktime.stream.redis._steps import Steps


class Sink(Protocol):
    """Receives the outcomes, and keeps the checkpoint that fits them."""

    #: The monotonic time before which the sink wants no periodic checkpoint.
    save_at: float

    def resume(self, abandoned: Engine, /) -> Steps[tuple[Engine, Place]]:
        """Load the checkpoint from which the collector continues, now that it holds the lease."""

    def take(self, outcome: Pane | Aside) -> Pane | None:
        """Receive an outcome, and return the pane that the collector must yield, if any."""

    def advance(self, entries: int, *, is_at_end: bool) -> None:
        """Note the end of a step, which has read so many entries. ``is_at_end`` is false during a backlog."""

    def save(self, engine: Engine, place: Place) -> Steps[None]:
        """Store a checkpoint."""


class CallerSink:
    """The caller's loop gets each pane, and only Redis has the checkpoint."""

    save_at = 0.0

    def __init__(self, checkpoints: Checkpoints) -> None:
        self._checkpoints, self._replay = checkpoints, Replay()

    def resume(self, abandoned: Engine) -> Steps[tuple[Engine, Place]]:
        engine, place = yield from self._checkpoints.load()
        self._replay.begin(abandoned.windows, engine.windows)
        return engine, place

    def take(self, outcome: Pane | Aside) -> Pane | None:
        return self._replay.link(outcome) if isinstance(outcome, Pane) else None

    def advance(self, entries: int, *, is_at_end: bool) -> None:
        """The caller has already stored its panes."""

    def save(self, engine: Engine, place: Place) -> Steps[None]:
        """Remove the mark of ``follow``, which would still fit if this loop has only delivered waiting panes."""
        yield from self._checkpoints.save(self._checkpoints.state_of(engine), place, followed=NOT_FOLLOWED)
