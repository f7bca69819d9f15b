"""A flood of datagrams at a member, and at a bare receive loop for comparison."""

from __future__ import annotations

import json
from collections import Counter
from dataclasses import dataclass
from statistics import median
from typing import TYPE_CHECKING

from tests.campaigns.common.processes import THREAD, ChildProcess, HarnessError, cpu_ns, on_one_processor
from tests.campaigns.flock.capture import PacketCapture, dropped
from tests.campaigns.flock.cluster import TestCluster, pause

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from contextlib import ExitStack

__all__ = ["REFUSALS", "Attack", "Counts", "Ratio", "Sent"]


REFUSALS = ("malformed", "version", "unauthenticated", "unknown_key", "forged")
#: The name of the receive loop's thread, set in ``bare.c``.
BARE_THREAD = "bare-loop"
#: Number and interval of checks whether all datagrams have been read. A busy machine needs seconds.
CHECKS, CHECK_S = 600, 0.05


@dataclass(frozen=True, slots=True)
class Counts:
    """Counters of the member since its start."""

    counters: dict[str, int]
    dropped: int
    cpu_ns: int
    rss: int
    peers: int

    @property
    def refused(self) -> int:
        return sum(self.counters[name] for name in REFUSALS)


@dataclass(frozen=True, slots=True)
class Sent:
    """The number of datagrams sent for each counter of a member, and the time that it took."""

    counts: Counter[str]
    seconds: float

    def __add__(self, other: Sent) -> Sent:
        return Sent(self.counts + other.counts, self.seconds + other.seconds)


@dataclass(frozen=True, slots=True)
class Block:
    """The processor time for a number of datagrams."""

    read: int
    cpu_ns: int

    @property
    def each_ns(self) -> float:
        """For each datagram that was read, so that dropping them is no advantage. Infinite if none was."""
        return self.cpu_ns / self.read if self.read else float("inf")


@dataclass(frozen=True, slots=True)
class Ratio:
    """Alternating blocks of the member and the bare loop."""

    member: Sequence[Block]
    bare: Sequence[Block]

    @property
    def ratios(self) -> list[float]:
        """Ratio of the processor time of a datagram, for each pair of blocks."""
        return [one.each_ns / other.each_ns for one, other in zip(self.member, self.bare, strict=True)]

    def each_us(self) -> tuple[float, float]:
        """Return the median processor time of a datagram for the member and the bare loop."""
        member, bare = (median(one.each_ns for one in blocks) / 1e3 for blocks in (self.member, self.bare))
        return member, bare


class Attack:
    """Sends datagrams to one member. Needs root to forge senders and to capture packets."""

    def __init__(self, cluster: TestCluster, name: str, stack: ExitStack, seed: int) -> None:
        self.cluster, self.name = cluster, name
        self.member = cluster.members[name]
        self.address = cluster.addresses[name]
        self._port = int(self.address.rpartition(":")[2])
        self._bare = stack.enter_context(ChildProcess("the bare loop", "tests.campaigns.flock.bare"))
        self._bare_address: str = self._bare.ask("hello")["address"]
        self._flooder = stack.enter_context(
            ChildProcess("the flooder", "tests.campaigns.flock.flooder", [json.dumps({"seed": seed})])
        )
        self._outgoing = stack.enter_context(PacketCapture(self.address))
        self._peers = set(cluster.addresses.values())
        self._timeout_s = 0.0

    def counts(self) -> Counts:
        status = self.member.ask("status")
        return Counts(
            status["counters"],
            dropped(self._port),
            cpu_ns(self.member.pid, THREAD) or cpu_ns(self.member.pid) or 0,
            self.member.ask("usage")["rss"],
            len(status["peers"]),
        )

    def begin(self, kind: str, count: int, rate: int, captured: Sequence[str] = (), at: str | None = None) -> None:
        """Start to send datagrams to the member, or to the address ``at``. ``end`` must follow."""
        target = self.address if at is None else at
        self._flooder.send("flood", kind=kind, count=count, rate=rate, target=target, captured=captured)
        self._timeout_s = 60 + count / rate

    def end(self) -> Sent:
        answer = self._flooder.answer(self._timeout_s)
        return Sent(Counter(answer["sent"]), answer["seconds"])

    def overheard(self, seconds: float) -> list[str]:
        """Capture packets to the member for this long, and longer if none has arrived. Returns them in hexadecimal."""
        with PacketCapture(self.address, incoming=True) as incoming:
            pause(seconds)
            packets = _poll(incoming.packets, bool)
        if not packets:
            raise HarnessError(f"no peer sent a packet to {self.address} in {seconds + CHECKS * CHECK_S:g} s")
        return [one.data.hex() for one in packets]

    def replies(self) -> tuple[int, int]:
        """Return the number of datagrams from the member to its peers, and to other addresses, since the last call."""
        packets = self._outgoing.packets()
        others = sum(one.to not in self._peers for one in packets)
        return len(packets) - others, others

    def drained(self, before: Counts, sent: int, names: Sequence[str] = REFUSALS) -> Counts:
        """Return the member's counters after it has read all datagrams, which belong in the counters with these names."""

        def gone(counts: Counts) -> int:
            return counts.dropped + sum(counts.counters[name] for name in names)

        return _poll(self.counts, lambda now: gone(now) - gone(before) >= sent)

    def in_turns(self, kind: str, pairs: int, count: int, rate: int) -> tuple[Ratio, Sent]:
        """Send the same datagrams to the member and to the bare loop, in alternating blocks. Also returns what the member got.

        All processes share one processor, so that readers find bursts of datagrams. Otherwise the scheduler may wake them for
        each datagram, which costs more than reading it.
        """
        member: list[Block] = []
        bare: list[Block] = []
        total = Sent(Counter(), 0.0)
        with on_one_processor([self.member.pid, self._bare.pid, self._flooder.pid]):
            for pair in range(pairs):
                if pair % 2:
                    bare.append(self._at_bare(kind, count, rate))
                block, sent = self._at_member(kind, count, rate)
                member.append(block)
                total += sent
                if not pair % 2:
                    bare.append(self._at_bare(kind, count, rate))
        return Ratio(member, bare), total

    def _at_member(self, kind: str, count: int, rate: int) -> tuple[Block, Sent]:
        before = self.counts()
        self.begin(kind, count, rate)
        sent = self.end()
        after = self.drained(before, count)
        return Block(after.refused - before.refused, after.cpu_ns - before.cpu_ns), sent

    def _at_bare(self, kind: str, count: int, rate: int) -> Block:
        port = int(self._bare_address.rpartition(":")[2])
        before, lost = self._bare_so_far(), dropped(port)
        self.begin(kind, count, rate, at=self._bare_address)
        self.end()
        after = _poll(self._bare_so_far, lambda now: now.read - before.read + dropped(port) - lost >= count)
        block = Block(after.read - before.read, after.cpu_ns - before.cpu_ns)
        if not block.read or not block.cpu_ns:
            raise HarnessError(f"the bare loop read {block.read} of {count} datagrams in {block.cpu_ns} ns")
        return block

    def _bare_so_far(self) -> Block:
        """Read the count before the time, so that each counted datagram has its time."""
        count: int = self._bare.ask("count")["count"]
        return Block(count, cpu_ns(self._bare.pid, BARE_THREAD) or 0)


def _poll[T](read: Callable[[], T], complete: Callable[[T], bool]) -> T:
    """Read a value until it is complete or the time is over. The caller compares it with what was sent."""
    for _ in range(CHECKS):
        value = read()
        if complete(value):
            break
        pause(CHECK_S)
    return value
