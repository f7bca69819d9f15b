"""``Sink``: the destination of a collector's output.

``CallerSink`` passes the panes to the caller's loop. ``TableSink`` in ``following.py`` stores them in a table.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

from flocktime.stream._engine.asides import refuse_if_bad
from flocktime.stream._engine.engine import Engine
from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.redis._collecting.checkpoints import NOT_FOLLOWED, Checkpoints, StreamPosition
from flocktime.stream.redis._collecting.lease import Lease
from flocktime.stream.redis._collecting.replay import Replay
from flocktime.stream.redis._collecting.scan_gaps import check_losses
from flocktime.stream.redis._collecting.steps import Steps
from flocktime.stream.redis._entries import Batch, Entry, is_failed_step, with_id, with_record

#: Returns the entry that an aside's record came from, or ``None`` if the aside has no record, or its entry is no longer known.
EntryOf = Callable[[Aside], Entry | None]


class Sink(Protocol):
    """Receives a collector's outcomes, and stores and loads its checkpoints."""

    #: The earliest monotonic time for the next periodic checkpoint. A sink can raise it to make checkpoints less frequent.
    save_at: float

    def stand_by(self, engine: Engine, /) -> Steps[None]:
        """Raise ``ValueError`` if this collector must not wait for the collector that holds the lease."""

    def resume(self, abandoned: Engine, /) -> Steps[tuple[Engine, StreamPosition]]:
        """Load the checkpoint from which the collector continues, now that it holds the lease.

        ``abandoned`` is the engine that the collector has used so far. The returned engine replaces it.
        """

    def note_batch(self, batch: Batch, /) -> None:
        """Tell the sink which batch the collector is about to add to the windows."""

    def note_omitted(self, pane: Pane, /) -> None:
        """Tell the sink that it will not receive this pane, because the window may lack trimmed entries."""

    def may_include_lost_events(self) -> bool:
        """Whether the delivered results may include events that Redis has lost since, and that a writer can send again."""

    def claim_asides(self, engine: Engine, entry_of: EntryOf, /) -> None:
        """Handle the waiting asides, for which there is no ``aside`` function, before a checkpoint passes their entries."""

    def take(self, outcome: Pane | Aside) -> Pane | None:
        """Receive an outcome, and return the pane that the collector must yield, if any."""

    def advance(self, entries: int, *, is_at_end: bool) -> None:
        """Tell the sink that the collector has read a batch or delivered an outcome.

        ``entries`` is the number of entries read, or 0 after a delivery. ``is_at_end`` is true if the latest read has reached
        the end of the stream.
        """

    def save(self, engine: Engine, reached: StreamPosition) -> Steps[None]:
        """Store a checkpoint."""


class CallerSink:
    """A ``Sink`` that yields each pane to the caller's loop, and stores the checkpoint only in Redis."""

    save_at = 0.0

    def __init__(self, lease: Lease, checkpoints: Checkpoints) -> None:
        self._lease = lease
        self._checkpoints = checkpoints
        self._replay = Replay()

    def stand_by(self, _engine: Engine) -> Steps[None]:
        yield from ()

    def resume(self, abandoned: Engine) -> Steps[tuple[Engine, StreamPosition]]:
        engine, reached = yield from self._checkpoints.load()
        yield from check_losses(self._lease, engine, reached, self._checkpoints.furthest)
        self._checkpoints.furthest = StreamPosition()
        self._replay.begin(abandoned.windows, engine.windows)
        return engine, reached

    def note_batch(self, _batch: Batch) -> None:
        pass

    def note_omitted(self, _pane: Pane) -> None:
        pass

    def may_include_lost_events(self) -> bool:
        """Return true, because a failover also loses the only record of what the caller's loop has received."""
        return True

    def claim_asides(self, engine: Engine, entry_of: EntryOf) -> None:
        """Raise for a bad record now. At its delivery, a checkpoint could already have passed its entry."""
        for outcome in engine.windows.outcomes:
            if not isinstance(outcome, Aside):
                continue
            if entry := entry_of(outcome):
                refuse_if_bad(with_id(with_record(outcome, entry), entry))
            elif is_failed_step(outcome):
                try:
                    refuse_if_bad(outcome._replace(position=None))  # That position is not the id of an entry.
                except ValueError as error:
                    if outcome.position is not None:
                        error.add_note(
                            "A new filter misses a record that already waits in the checkpoint: correct step instead"
                        )
                    raise

    def take(self, outcome: Pane | Aside) -> Pane | None:
        return self._replay.link(outcome) if isinstance(outcome, Pane) else None

    def advance(self, entries: int, *, is_at_end: bool) -> None:
        """Do nothing, because the caller's loop stores each pane itself."""

    def save(self, engine: Engine, reached: StreamPosition) -> Steps[None]:
        """Save the checkpoint in Redis, and clear ``followed``, so that ``Table.follow`` sees that a loop has consumed panes.

        ``Table.follow`` treats a checkpoint as its own if ``followed`` equals the checkpoint's cursor. The cursor alone cannot
        reveal the caller's loop, because an idle stream also emits panes while its cursor stays the same.
        """
        yield from self._checkpoints.save(self._checkpoints.state_of(engine), reached, followed=NOT_FOLLOWED)
