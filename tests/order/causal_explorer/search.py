"""Tries every schedule of a history. The search is breadth-first, so it reports a shortest schedule that fails."""

import pickle
from collections import deque

from tests.order.causal_explorer.promises import broken_promises
from tests.order.causal_explorer.snapshots import fingerprint, snapshot
from tests.order.causal_explorer.world import World


class BrokenPromise(AssertionError):
    """The message names the functions of ``promises`` that have returned false."""


def explore(history, condition):
    """Return the number of states. Any exception gets a note with the history and the schedule that reproduce it."""
    start = World(history, condition)
    seen = set()
    queue = deque([(snapshot(start), start.moves(), ())])
    while queue:
        state, moves, earlier = queue.popleft()
        for move in moves:
            world = pickle.loads(state)
            schedule = (*earlier, " ".join(move))
            try:
                observed = world.step(*move)
                following = world.moves()
                # Save the state before the checks. They read ``applied``, which makes the buffer process calls of ``advance``.
                if (key := fingerprint(world)) not in seen:
                    seen.add(key)
                    queue.append((snapshot(world), following, schedule))
                if broken := broken_promises(world, observed):
                    raise BrokenPromise(", ".join(broken))
            except Exception as error:
                error.add_note(f"history: {history}\nschedule: {', '.join(schedule)}")
                raise
    return len(seen)
