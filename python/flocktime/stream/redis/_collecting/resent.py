"""The asides of resent entries, whose lost originals may already be included in a result.

After Redis has lost writes, the collector resumes from a checkpoint that lacks the lost entries, but the delivered results of
closed windows stay. A query with an event time computes the original window again, so it counts a resent event once. A query
without an event time would count the event a second time, in a later window. The collector therefore *withholds* it.
"""

from __future__ import annotations

from collections import deque

from flocktime.stream.outcomes import Aside, Pane
from flocktime.stream.redis._entries import Entry, Origins, is_resent


def relabel_late(outcomes: deque[Pane | Aside], origins: Origins) -> None:
    """Give the late asides of resent entries the reason ``"resent"``, so that nobody bills them without a check.

    Do not apply this to the asides for a user's function. A function that stores the late events would then lose some of them.
    """
    for _ in range(len(outcomes)):
        outcome = outcomes.popleft()
        if isinstance(outcome, Aside) and outcome.reason == "late":
            entry = origins.entry_of(outcome)
            if entry is not None and is_resent(entry):
                outcome = outcome._replace(reason="resent")
        outcomes.append(outcome)


def refuse_if_withheld(aside: Aside, entry: Entry) -> None:
    """Raise ``ValueError`` for a withheld event. Unlike a late event, it is not rejected by a setting that the user chose."""
    if aside.reason == "resent" and aside.position is None:
        raise ValueError(
            f"a writer has sent the entry {entry[0]} again after Redis lost it, and a query without time could count its event "
            "twice. Pass aside= to receive such events, or store the results with Table.follow. "
            "To count them in their original windows, use Stream(time='flocktime', max_delay=...) with lateness and a new name"
        )
