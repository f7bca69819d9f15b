"""The wait before a member's first timestamp. One timestamp from an OS clock that is ahead would keep the clock in the future."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from typing import Final

from flocktime._backend import Clock
from flocktime._process.monotonic import monotonic
from flocktime.flock._arguments import peer_names
from flocktime.flock.status import FlockStatus

#: How long listed peers have to answer. Running peers need about 0.15 s.
OFFSETS_S: Final = 0.5
#: Only a member's first peers are contacted at once. The offsets of later peers are known after two ordinary rounds.
LATER_OFFSETS_S: Final = 2.5
#: How long a member waits for its synchronisation, if its peers show that it is ahead.
_AHEAD_S: Final = 10.0
#: A single peer that is behind may be wrong itself.
_MIN_WITNESSES: Final = 2
_POLL_S: Final = 0.005
_ENDED: Final = ("stopped", "failed", "detached")


class FirstUse:
    """Decides whether the next use of a member's clock waits, and for which peers.

    The thread that looks up the peers refers to this object, which therefore must not keep the ``Flock`` alive.
    """

    def __init__(self, clock: Clock, *, may_wait: bool) -> None:
        self.must_wait = may_wait
        self._may_wait = may_wait
        self._clock = clock
        self._last_at_start = clock.last
        self._listed: Sequence[str] = ()
        self._has_had_peers = False
        self._offsets_due_s = 0.0

    def expect_peers(self) -> None:
        """Give the first peers their time to answer, even if a function has yet to find them."""
        self._offsets_due_s = monotonic() + OFFSETS_S

    def find_peers(self, find: Callable[[], Iterable[str]]) -> Sequence[str]:
        """Call the user's function for the peers, and note its result."""
        names = peer_names(find())
        # The function may find its peers in a moment, so an empty result does not end the wait.
        if names and self._can_protect_clock():
            self.note_peers(names)
        return names

    def note_peers(self, names: Sequence[str]) -> None:
        """Let the next use wait for the new peers in this list, unless it is too late to protect the clock."""
        has_new_peers = not set(names).issubset(self._listed)
        self._listed = names
        if not names:
            self._offsets_due_s = 0.0
        elif not self._has_had_peers:
            self._has_had_peers = True
            self.expect_peers()
            self.must_wait = self._may_wait
        elif has_new_peers and self._can_protect_clock():
            self._offsets_due_s = monotonic() + LATER_OFFSETS_S
            self.must_wait = self._may_wait

    def _can_protect_clock(self) -> bool:
        """Whether a wait is still pending, or the clock has not advanced since the member's start."""
        return self.must_wait or self._clock.last == self._last_at_start

    def wait(self, read: Callable[[], FlockStatus]) -> None:
        """Wait as ``wait_if_ahead`` does. All threads that arrive during the wait also wait."""
        wait_if_ahead(read, self._offsets_due_s, len(self._listed))
        self.must_wait = False


def wait_if_ahead(read: Callable[[], FlockStatus], offsets_due_s: float, entries: int) -> None:
    """Wait until the peers have shown whether the OS clock is ahead. If it is, wait until the clock follows the flock.

    Args:
        read: returns the member's status.
        offsets_due_s: the monotonic time after which silent peers are no longer awaited.
        entries: the length of the list of peers.
    """
    deadline_s = monotonic() + _AHEAD_S
    was_ahead = False
    while not (status := read()).steering and status.state not in _ENDED and monotonic() < deadline_s:
        leads_us = _leads_us(status)
        behind = sum(lead_us > status.max_drift_us for lead_us in leads_us)
        # The offsets are unknown for a moment whenever the member loses its peers, so the first verdict stands.
        was_ahead = was_ahead or (behind >= _MIN_WITNESSES and 2 * behind > len(leads_us))
        has_heard_enough = _has_heard_enough(status, entries, len(leads_us) - behind)
        if not was_ahead and (monotonic() >= offsets_due_s or has_heard_enough):
            return
        time.sleep(_POLL_S)


def _leads_us(status: FlockStatus) -> list[float]:
    """How far this host's OS clock is ahead of each peer that has answered and can vote.

    The member's own clock steps to its peers a second before the timestamps do, so the offsets alone would hide the lead.
    """
    os_offset_us = status.os_offset_us or 0.0
    return [
        os_offset_us - peer.offset_us
        for peer in status.peers
        if peer.offset_us is not None and peer.state != "monitoring"
    ]


def _has_heard_enough(status: FlockStatus, entries: int, not_behind: int) -> bool:
    """Whether further answers cannot show that most peers are behind."""
    if any(not name["addresses"] and not name["error"] for name in status.names):
        return False  # a host name is still being resolved
    # The member contacts its peers one after the other, and ``status.peers`` lacks a peer until then.
    addresses = entries - len(status.names) + sum(len(name["addresses"]) for name in status.names)
    own_addresses = status.counters.get("own_addresses", 0)
    peers = max(addresses - own_addresses, len(status.peers))
    if not peers:
        return own_addresses > 0  # otherwise the function for the peers has returned none yet
    answered = sum(peer.offset_us is not None for peer in status.peers)
    return 2 * not_behind >= peers or answered == peers
