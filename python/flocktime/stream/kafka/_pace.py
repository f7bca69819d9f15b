"""Sizes the batches of the reader's loop. ``Pace`` keeps each batch (a *step*) short, and ``Backlog`` combines several polls."""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable
from itertools import islice
from typing import Final, NamedTuple

from flocktime._process.interrupts import raise_interrupt
from flocktime._process.monotonic import monotonic
from flocktime.stream.kafka._work import Work
from flocktime.stream.outcomes import Pane

#: The number of items in the first step, and the most items in a step, except in a backlog of ``follow``.
FIRST: Final = 32
MOST: Final = 10_000
#: If ``follow`` starts with a backlog, its first step has at most so many panes and characters, which take 2 s at 1 Mbit/s.
FIRST_IN_BACKLOG: Final = 5_000
FIRST_LENGTH: Final = 250_000
#: The smallest time budget of a step. It is short, so that a stop is noticed soon.
BUDGET_S: Final = 0.5
#: A probe moves the budget into this range, in multiples of the overhead. A full step takes about half of the budget, so the
#: overhead is then between 25 % and 7 % of a step. The range is wide, because the overhead of a real sink varies.
LEAST_OVERHEADS: Final = 8
MOST_OVERHEADS: Final = 30
#: The steps between two probes take at least this many overheads, and at least this many seconds. So probes cost at most 5 %.
PROBE_AFTER_OVERHEADS: Final = 20
PROBE_AFTER_S: Final = 10.0
#: A probe does not notice rare stalls, and short steps would suffer more of them. So if one of this many steps is too slow
#: after a probe has lowered the budget, the budget rises again.
TRIAL_STEPS: Final = 200
#: The longest time for which a ``Backlog`` gathers. Heartbeats wait for the flush too.
GATHER_S: Final = 1.0


class Step(NamedTuple):
    seconds: float
    items: int


class Pace:
    """Chooses the number of items of each step, so that a full step takes about half of a time budget.

    Each step has an *overhead* that does not depend on its items, such as the round trips to a distant database. Smaller steps
    only pay that overhead more often, so the budget must grow with the overhead. A single duration does not show whether the
    items or the overhead took the time. So ``Pace`` sometimes asks for a tiny step (a *probe*), and compares it with the step
    before.

    Args:
        limit_s: The largest budget.

    Attributes:
        size: The number of items for the next step.
    """

    _MOST = MOST
    #: After a full step that is longer than this, a probe may raise the budget.
    _PROBE_ABOVE_S = BUDGET_S / 4
    #: A step is full if it has this share of ``size``.
    _FULL = 1.0

    def __init__(self, limit_s: float) -> None:
        self.size = FIRST
        self._limit_s = limit_s
        self._budget_s = min(BUDGET_S, limit_s)
        #: The duration of the latest probe.
        self._probe_s = 0.0
        self._has_shrunk = False
        #: How many of the ``TRIAL_STEPS`` are left.
        self._trial_steps = 0
        self._until_probe_s = 0.0
        #: If the next step is a probe, this is the step before it.
        self._before_probe: Step | None = None
        self._size_after_probe = FIRST
        self._has_measured = False

    @property
    def step_s(self) -> float:
        """How long a full step should take."""
        return self._budget_s / 2

    def skip_small_steps(self) -> None:
        """Begin with a large step, unless a step was measured already. The items must not be slow to handle."""
        if not self._has_measured:
            self.size = min(FIRST_IN_BACKLOG, self._MOST)

    def fit_first_step(self, waiting: Iterable[object]) -> None:
        """Shorten a large first step if its panes are wide, because the link may be slow."""
        if self._has_measured or self.size <= FIRST:
            return
        panes = (item for item in waiting if isinstance(item, Pane))
        longest = max(map(_length, islice(panes, FIRST)), default=1)
        self.size = max(FIRST, min(self.size, FIRST_LENGTH // longest))

    def took(self, seconds: float, items: int) -> None:
        """Record the duration of a step, and adjust ``size``."""
        step = Step(max(seconds, 1e-6), items)
        self._has_measured = True
        self._until_probe_s -= seconds
        if self._before_probe is not None:
            self._after_probe(self._before_probe, step)
        elif seconds > self._budget_s:
            self._after_slow_step(step)
        else:
            self._after_timely_step(step)

    def _after_timely_step(self, step: Step) -> None:
        self._has_shrunk = False
        self._trial_steps = max(self._trial_steps - 1, 0)
        is_full = step.items >= self._FULL * self.size
        if is_full and 2 * step.seconds < self._budget_s:
            self._fit(step)
        if is_full and math.isclose(step.seconds, self._probe_s, rel_tol=0.03):
            # The items cost almost nothing, so the step can grow even if the limit leaves no room for a larger budget.
            self.size = max(self.size, min(2 * step.items, self._MOST))
        may_be_too_small = is_full and step.seconds > self._PROBE_ABOVE_S
        may_be_too_large = step.seconds > BUDGET_S
        if self._until_probe_s <= 0 and (may_be_too_small or may_be_too_large):
            self._before_probe = step
            self._size_after_probe = self.size
            self.size = 2 if step.items == 1 else 1

    def _after_slow_step(self, step: Step) -> None:
        if self._has_shrunk or self._trial_steps:
            # Shrinking has not helped, so the step's cost is mostly overhead.
            self._set_budget(4 * step.seconds)
        if self._trial_steps:
            self._postpone_probe(step.seconds)  # The next probe would be just as wrong.
            self._trial_steps = 0
        self._has_shrunk = True
        self._fit(step)

    def _after_probe(self, before: Step, probe: Step) -> None:
        self._before_probe = None
        self.size = self._size_after_probe
        self._probe_s = probe.seconds
        overhead_s = _overhead(before, probe)
        self._postpone_probe(overhead_s)
        if probe.seconds > 3 * before.seconds:
            return  # The probe has stalled, so it shows nothing about the usual overhead.
        former_s = self._budget_s
        # Stay below the limit, so that a stall in a longer step is not more likely to exceed the poll interval.
        least_s = min(self._least_budget_s(overhead_s), 0.75 * self._limit_s)
        most_s = MOST_OVERHEADS * overhead_s
        self._set_budget(min(max(former_s, least_s), most_s))
        if self._budget_s < former_s:
            self._trial_steps = TRIAL_STEPS
        if self._budget_s != former_s:
            self._fit(before)

    def _least_budget_s(self, overhead_s: float) -> float:
        return LEAST_OVERHEADS * overhead_s

    def _fit(self, step: Step) -> None:
        """Choose the size at which this step would have taken half of the budget, if it had no overhead."""
        fitting = step.items * self.step_s / step.seconds
        self.size = max(1, min(round(fitting), self._MOST))

    def _set_budget(self, seconds: float) -> None:
        self._budget_s = min(max(seconds, BUDGET_S), self._limit_s)

    def _postpone_probe(self, overhead_s: float) -> None:
        self._until_probe_s = max(PROBE_AFTER_OVERHEADS * overhead_s, PROBE_AFTER_S)


class TablePace(Pace):
    """The pace of ``follow``. No caller receives its steps, so they can be larger, and pay for fewer round trips."""

    _MOST = 50_000
    _PROBE_ABOVE_S = BUDGET_S / 8
    #: The reader also counts the commit points of an outbox, so a step in a backlog often lacks a few panes.
    _FULL = 0.9
    #: The budget is doubled only up to this time, so that a step over a very slow link does not delay a stop even more.
    _DOUBLED_UP_TO_S = 2.0

    def _least_budget_s(self, overhead_s: float) -> float:
        usual_s = super()._least_budget_s(overhead_s)
        return max(usual_s, min(2 * usual_s, self._DOUBLED_UP_TO_S))


def _length(pane: Pane) -> int:
    """Estimate the length of a pane's row."""
    try:
        return len(repr((pane.key, pane.value)))
    except Exception as error:
        raise_interrupt(error)
        return FIRST_LENGTH  # The value's class is the user's, so assume the worst.


def _overhead(one: Step, other: Step) -> float:
    """Estimate how long a step without items would take."""
    small, large = sorted([one, other], key=lambda step: step.items)
    if large.seconds <= small.seconds or large.items == small.items:
        return large.seconds
    per_item_s = (large.seconds - small.seconds) / (large.items - small.items)
    return max(small.seconds - per_item_s * small.items, 0.0)


class Backlog:
    """Decides when ``follow`` lets finished rows wait, so that they share a larger transaction.

    Each transaction costs a round trip. In a backlog, the rate matters more than the delay of a row, so the reader alternates
    between two phases. It *gathers* the outcomes of several polls in the outboxes, and then *flushes* all outboxes together.
    The sink has not received gathered outcomes, so a rebalance or a stop simply discards them.

    A phase lasts until the next poll. While the reader is live, it neither gathers nor flushes.
    """

    def __init__(self) -> None:
        self.is_gathering = False
        self.is_flushing = False
        self._allows_large_steps = False
        self._flush_at = 0.0

    def step_size(self, pace: Pace) -> int:
        """Return the most panes for the next step."""
        return pace.size if self._allows_large_steps else min(pace.size, MOST)

    def note_poll(self, partitions: Collection[Work], pace: Pace) -> None:
        """Choose the phase. The reader is behind if its inboxes are at least half full, and Kafka has still more messages."""
        received = sum(len(work.inbox) for work in partitions)
        is_behind = received >= MOST / 2 and sum(work.run.end - work.run.position for work in partitions) > received
        gathered = sum(len(work.outbox) for work in partitions)
        was_gathering = self.is_gathering
        if not was_gathering:
            self._flush_at = monotonic() + min(pace.step_s, GATHER_S)
        if is_behind:
            pace.skip_small_steps()  # The reader keeps no backlog for a table with a trigger.
        # The last messages of a backlog join the gathered rows, or they would need their own transaction.
        has_more = is_behind or (was_gathering and received > 0)
        self.is_gathering = has_more and gathered <= pace.size and monotonic() < self._flush_at
        self.is_flushing = was_gathering and not self.is_gathering
        self._allows_large_steps = has_more or (self._allows_large_steps and gathered > MOST)
