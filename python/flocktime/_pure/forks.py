"""Track the fork generation, which increases by one in each forked child, and replace the registered locks in the child."""

from __future__ import annotations

import os
import threading
from typing import TYPE_CHECKING
from weakref import WeakSet

if TYPE_CHECKING:
    from flocktime._pure.clock import Clock
    from flocktime._pure.event_buffer import EventBuffer
    from flocktime._pure.sources import OwnSource

#: The fork generation of this process. An object that has stored a different generation was inherited through a fork.
generation = 0

_locked: WeakSet[Clock | EventBuffer | OwnSource] = WeakSet()


def remember(owner: Clock | EventBuffer | OwnSource) -> None:
    """Give ``owner`` a new lock in every forked child."""
    _locked.add(owner)


def _entered_child() -> None:
    """Increment the generation in a forked child, and replace the registered locks.

    Only the forking thread exists in the child, so a lock that another thread held would never be released.
    """
    global generation
    generation += 1
    for owner in _locked:
        owner._lock = threading.RLock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_entered_child)
