"""Compare a vector clock with many others at once.

Comparing entry by entry would take n * n steps for an event with causes on all n hosts. So the entries of a clock are packed into
one integer, with a spare bit above each entry. To compare two clocks, set all spare bits in the first and subtract the second. A
spare bit remains set wherever the first clock's entry is not smaller.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import lru_cache
from typing import Final

#: The size of the LRU cache of packed clocks. It limits memory use. An evicted clock is packed again when it is needed.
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
        """Compare an event's clock with the clocks of its causes. ``causes`` maps each host to the index of an event.

        The event's clock is valid only if it is at least as large as each cause's clock, in every entry.

        The comparison also finds which causes sent a direct message to the event. Suppose that the causes are A and B, and that
        B's clock already includes A. Then only B counts as a sender, because the event can have learned of A through B.

        Returns:
            ``(None, senders)`` if the event's clock is valid, where ``senders`` contains the hosts that sent a direct message.
            Otherwise ``(host, set())``, where ``host`` identifies the first cause with an entry that is too large.
        """
        if not causes:
            return None, set()
        own, spare = self._packed(position) | self._spare, self._spare
        wanted = self._pack({name: self._clocks[cause][name] for name, cause in causes.items()})
        # Marks the hosts that sent no direct message. If another cause's clock includes cause A, the spare bit of A's host
        # is set.
        relayed = 0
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
        """Pack a clock into one integer. Entries of 0 are skipped, because their host may not occur in the log."""
        return sum(count << self._places[name] for name, count in clock.items() if count)
