"""The workloads of the processes on a page. Each runs in a child of the template process.

A process records each timestamp in its journal before it continues.
"""

from __future__ import annotations

import random
import resource
from itertools import count
from pathlib import Path
from time import monotonic_ns
from typing import TYPE_CHECKING, Any

from flocktime import Clock, Timestamp
from flocktime.testing import SkewedSource
from tests.campaigns.host_page.journal import CAPACITY, STARTED, Journal
from tests.campaigns.host_page.records import confirmed_bound, mapped, memory

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

__all__ = [
    "BEGUN", "BEYOND_BOUND", "GAPS", "GAP_WORDS", "LAST_NS", "PAGE_STATE", "PAGE_STATES", "QUEUED_NS", "REGRESSIONS", "STAMPS",
    "WORKLOADS",
]  # fmt: skip

#: How often the latest timestamp of another process, and one of an unrelated clock, is merged.
MERGE_EVERY, STRANGER_EVERY = 32, 128
#: Header words: start and end of the work, and the counters of ``at_full_rate``.
BEGUN, ENDED, STAMPS, BEYOND_BOUND, REGRESSIONS, LAST_NS, GAPS = 1, 2, 3, 4, 5, 6, 7
#: How long the start waited for a processor, and the state of the page: an index of ``PAGE_STATES``, plus one.
QUEUED_NS, PAGE_STATE = 8, 9
PAGE_STATES = ("created", "attached", "restarted", "restored", "damaged")
#: Gaps between timestamps: the end, the duration, and whether the process waited. The newest overwrite the oldest.
GAP_WORDS = range(16, 496, 3)
LEAST_GAP_NS = 1_000_000


def until_killed(path: str, journal: str, *, peers: Sequence[str], offset_s: float, lease_s: float, seed: int) -> None:
    """Open the page with a skewed OS clock, and issue timestamps. The header contains the duration of the start."""
    notes, others = Journal(Path(journal)), [Journal(Path(one)) for one in peers]
    chance = random.Random(seed)
    source = SkewedSource(offset_s)
    note, queued_ns, began = notes.noting(), _queued_ns(), monotonic_ns()
    clock = Clock.open(path, source=source, lease=lease_s, max_drift=None)
    first, took_ns = clock.now(), monotonic_ns() - began
    note(first.to_bytes())
    notes[QUEUED_NS] = _queued_ns() - queued_ns
    notes[STARTED] = took_ns
    notes[PAGE_STATE] = 1 + PAGE_STATES.index(clock.page.found if clock.page is not None else "")
    ahead_s = chance.choice((-10.0, 0.0, 0.3))
    stranger = Clock(source=SkewedSource(offset_s + ahead_s))
    _mix(clock, note, others, stranger)


def _mix(
    clock: Clock, note: Callable[[bytes], None], others: Sequence[Journal], stranger: Clock, most: int = 0
) -> None:
    """Issue and merge timestamps, ``most`` times or until the journal is full."""
    numbers = range(most) if most else count()
    for number in numbers:
        if others and number % MERGE_EVERY == 0:
            # An empty journal yields zero, which is in the past.
            stamp = clock.update(Timestamp.from_bytes(others[number // MERGE_EVERY % len(others)].latest()))
        elif number % STRANGER_EVERY == 1:
            stamp = clock.update(stranger.now())
        else:
            stamp = clock.now()
        try:
            note(stamp.to_bytes())
        except IndexError:
            return


def fixed_count(path: str, journal: str, peers: Sequence[str], stamps: int, begin_ns: int) -> None:
    """Open the page, wait until ``begin_ns``, so that all processes begin together, and issue ``stamps`` timestamps."""
    notes = Journal(Path(journal), max(CAPACITY, stamps))
    others = [Journal(Path(one), max(CAPACITY, stamps)) for one in peers]
    clock, stranger = Clock.open(path), Clock(source=SkewedSource(0.1))
    notes[STARTED] = 1
    while monotonic_ns() < begin_ns:
        pass
    notes[BEGUN] = monotonic_ns()
    _mix(clock, notes.noting(), others, stranger, stamps)
    notes[ENDED] = monotonic_ns()


def at_full_rate(path: str, journal: str, lease_s: float) -> None:
    """Issue timestamps at full rate, and check that each is above the previous one and below the durable bound.

    If the thread has given up the processor since the previous gap, the gap counts as a wait. Otherwise the scheduler caused it.
    """
    notes, clock = Journal(Path(journal)), Clock.open(path, lease=lease_s)
    page = Path(path)
    bound = confirmed_bound(mapped(page), mapped(memory(page) or page))
    last, gaps, waits, past = bytes(16), 0, _waits(), monotonic_ns()
    notes[STARTED] = 1
    for number in count(1):
        stamp = clock.now().to_bytes()
        if stamp[:8] >= bound():  # read after the timestamp, because a record is confirmed before it is used
            notes[BEYOND_BOUND] += 1
        if stamp <= last:
            notes[REGRESSIONS] += 1
        now, last = monotonic_ns(), stamp
        if now - past >= LEAST_GAP_NS:
            word = GAP_WORDS[gaps % len(GAP_WORDS)]
            waited, waits = waits, _waits()
            notes[word], notes[word + 1], notes[word + 2] = now, now - past, waits > waited
            gaps += 1
            notes[GAPS] = gaps
        past = now
        notes[LAST_NS] = now
        notes[STAMPS] = number


def _queued_ns() -> int:
    """The total time for which this thread was ready to run but had no processor."""
    return int(Path("/proc/thread-self/schedstat").read_text().split()[1])


def _waits() -> int:
    """The number of voluntary context switches of this thread."""
    return resource.getrusage(resource.RUSAGE_THREAD).ru_nvcsw


WORKLOADS: dict[str, Callable[..., Any]] = {
    "until_killed": until_killed, "fixed_count": fixed_count, "at_full_rate": at_full_rate,
}  # fmt: skip
