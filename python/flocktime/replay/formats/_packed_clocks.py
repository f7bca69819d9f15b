"""Compare a vector clock with many others at once.

Entry by entry, an event that has heard from n of n hosts would take n * n steps. So the entries of a clock are packed into one
integer, each below a spare bit. With all spare bits set in one clock, one subtraction of another clock compares all entries: a
spare bit remains set where the entry of the first clock is not smaller.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Final

__all__ = ["PackedClocks"]

#: So many clocks stay packed. Most are compared soon after each other.
KEPT: Final = 4096


class PackedClocks:
    """All vector clocks of a log.

    Args:
        clocks: the clock of each event, by position. No entry exceeds the number of its host's events.
        sizes: number of events of each host.
    """

    def __init__(self, clocks: Sequence[Mapping[str, int]], sizes: Mapping[str, int]) -> None:
        self._width = max(sizes.values(), default=0).bit_length() + 1
        self._places = {host: self._width * number for number, host in enumerate(sizes)}
        self._spare = sum(map(self._bit, sizes))
        self._clocks = clocks
        self._packed = lru_cache(KEPT)(lambda position: self._pack(clocks[position]))

    def compare(self, position: int, causes: Mapping[str, int]) -> tuple[str | None, set[str]]:
        """Compare the clock of an event with those of its causes, which are given as positions by host.

        A clock that names an event must include all that the event knew. And a cause must have sent a message to the
        event if no other cause knew of it.

        Returns:
            The first host whose event knew more than this clock, or ``None``; and the hosts that sent a message.
        """
        if not causes:
            return None, set()
        own, spare = self._packed(position) | self._spare, self._spare
        wanted = self._pack({name: self._clocks[cause][name] for name, cause in causes.items()})
        relayed = 0  # the spare bits of the hosts whose event another cause knew
        for name, cause in causes.items():
            known = self._packed(cause)
            if (own - known) & spare != spare:
                return name, set()
            relayed |= (known | spare) - wanted & ~self._bit(name)
        return None, {name for name in causes if not relayed & self._bit(name)}

    def _bit(self, name: str) -> int:
        """The spare bit of a host."""
        return 1 << self._places[name] + self._width - 1

    def _pack(self, clock: Mapping[str, int]) -> int:
        """An entry of 0 may name a host that is not in the log."""
        return sum(count << self._places[name] for name, count in clock.items() if count)
