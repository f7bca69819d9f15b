"""Millions of invalid and forged datagrams at one member: their cost, the replies, and the effect on the skew."""

from __future__ import annotations

import random
from contextlib import ExitStack
from statistics import median
from typing import TYPE_CHECKING

from tests.campaigns.common.figures import Table, quantile
from tests.campaigns.flock.attack import REFUSALS, Attack, Counts, Ratio, Sent
from tests.campaigns.flock.capture import need_root
from tests.campaigns.flock.cluster import TestCluster, member_configs
from tests.campaigns.flock.compared import add_synchronised, compare
from tests.campaigns.flock.namespaces import own_loopback
from tests.campaigns.flock.rows.skew import settled

if TYPE_CHECKING:
    from tests.campaigns.flock.options import Options

__all__ = ["flood"]

#: Number of captured authentic packets that are sent again from other addresses.
REPLAYS = 10_000
#: The limit of replies a round to senders whose address is not confirmed.
MAX_UNPROVEN_REPLIES = 256
#: Pairs of blocks for the member and the bare loop, and the part of the datagrams that is sent in these blocks.
PAIRS, IN_TURNS = 11, 0.2
MAX_GROWTH_BYTES = 1 << 20
MAX_CPU, MAX_SKEW = 2.0, 2.0


def flood(options: Options) -> Table:
    """A million invalid and a million forged datagrams at 10,000 a second, at one member of a flock."""
    need_root()
    table = Table(
        "flood", "invalid and forged datagrams at one member", options.settings("members", "flood", "rate", "seconds")
    )
    rng = options.random()
    with ExitStack() as stack:
        stack.enter_context(own_loopback())  # the member replies to forged addresses, which other programs might use
        cluster = stack.enter_context(TestCluster())
        cluster.start(*member_configs(options.members, rng, round=options.round_s))
        cluster.connect()
        settled(cluster, options.settle_s)
        attack = Attack(cluster, next(iter(cluster.members)), stack, options.seed)
        quiet_ns = _watched(table, attack, "before", options.seconds, rng)
        for kind in ("junk", "forged"):
            _flooded(table, attack, kind, options, rng=rng, quiet_ns=quiet_ns)
        _replay(table, attack, options)
        add_synchronised(table, cluster.sample().states.values(), options.members)
    table.remarks.append(
        f"the member and the bare loop got {PAIRS} alternating blocks of the same datagrams at the same rate, on the "
        "sender's processor; the bar applies to the median of the pairs"
    )
    return table


def _watched(table: Table, attack: Attack, when: str, seconds: float, rng: random.Random) -> float:
    """Measure the skew. Returns its 99th percentile in nanoseconds."""
    found = compare(attack.cluster, seconds, rng)
    p99_ns = quantile(found.ns, 99)
    table.add(f"{when}: pairwise skew, p99", p99_ns / 1e3, "us")
    found.add_to(table, f"{when}: ")
    add_synchronised(table, attack.cluster.sample().states.values(), len(attack.cluster.members), f"{when}: ")
    return p99_ns


def _flooded(table: Table, attack: Attack, kind: str, options: Options, *, rng: random.Random, quiet_ns: float) -> None:
    """Send most datagrams in one block while the skew is measured, and the rest in turns with the bare loop."""
    block = max(1, int(options.flood * IN_TURNS / PAIRS))
    at_once = options.flood - PAIRS * block
    attack.replies()
    before = attack.counts()
    attack.begin(kind, at_once, options.rate)
    skew_ns = _watched(table, attack, kind, at_once / options.rate * 0.95, rng)
    sent = attack.end()
    between = attack.drained(before, at_once)
    spent_ns, seconds = between.cpu_ns - before.cpu_ns, sent.seconds
    ratio, rest = attack.in_turns(kind, PAIRS, block, options.rate)
    sent += rest
    after = attack.drained(before, sent.counts.total())
    table.add(f"{kind}: p99 times that before", skew_ns / quiet_ns, "", most=MAX_SKEW)
    _exact(table, kind, before, after, sent=sent, options=options)
    to_flock, to_others = attack.replies()
    table.add(f"{kind}: replies to other addresses", to_others, "", most=0)
    table.add(f"{kind}: datagrams to the flock meanwhile", to_flock, "", least=1)
    table.add(f"{kind}: memory grown by", (after.rss - before.rss) / 1024, "KiB", most=MAX_GROWTH_BYTES / 1024)
    table.add(f"{kind}: additional peers", after.peers - before.peers, "", most=0)
    table.add(f"{kind}: core, the member's thread", spent_ns / seconds / 1e7, "%")
    _cost(table, kind, ratio, block)


def _exact(table: Table, kind: str, before: Counts, after: Counts, *, sent: Sent, options: Options) -> None:
    """Check that each datagram is counted once, by the right counter."""
    lost = after.dropped - before.dropped
    counted = {name: after.counters[name] - before.counters[name] for name in REFUSALS}
    count = sent.counts.total()
    table.add(f"{kind}: sent", count, "", least=options.flood)
    table.add(f"{kind}: a second", count / sent.seconds, "/s", least=0.9 * options.rate)
    table.add(f"{kind}: dropped by the kernel before the member", lost)
    wrong = sum(abs(counted[name] - sent.counts[name]) for name in REFUSALS)
    table.add(f"{kind}: counted with another reason", wrong, "", most=lost)
    if lost:
        table.remarks.append(f"{kind}: the {lost} dropped datagrams may include packets of the flock")
    outcomes = ("accepted", *REFUSALS, "replayed", "unproven", "own")
    missing = after.counters["received"] - sum(after.counters[one] for one in outcomes)
    table.add(f"{kind}: received, but not in another counter", missing, "", most=0, least=0)


def _cost(table: Table, kind: str, ratio: Ratio, block: int) -> None:
    """Add the processor time of the member and the bare loop."""
    member_us, bare_us = ratio.each_us()
    ratios = ratio.ratios
    table.add(f"{kind}: a datagram, the member's thread, median", member_us, "us")
    table.add(f"{kind}: a datagram, the bare loop, median", bare_us, "us")
    table.add(f"{kind}: processor time, times the bare loop, median", median(ratios), "", most=MAX_CPU)
    table.add(f"  the same, least of {len(ratios)} pairs of blocks", min(ratios))
    table.add(f"  the same, most of {len(ratios)} pairs of blocks", max(ratios))
    read = min(one.read for blocks in (ratio.member, ratio.bare) for one in blocks)
    table.add(f"  of {block} datagrams in a block, read at least", read)


def _replay(table: Table, attack: Attack, options: Options) -> None:
    """Capture authentic packets to this member, and send them again from other addresses."""
    captured = attack.overheard(3 * options.round_s)
    attack.replies()
    before, round_before = attack.counts(), attack.member.ask("status")["round"]
    attack.begin("replays", REPLAYS, options.rate, captured)
    sent = attack.end()
    after = attack.drained(before, REPLAYS, ("replayed", "unproven"))
    round_after = attack.member.ask("status")["round"]
    lost = after.dropped - before.dropped
    risen = {name: after.counters[name] - before.counters[name] for name in ("replayed", "unproven", "accepted")}
    table.add("replays: sent", sent.counts.total(), "", least=REPLAYS)
    table.add("replays: of different packets", len(set(captured)))
    table.add("replays: dropped by the kernel before the member", lost)
    counted = risen["replayed"] + risen["unproven"]
    table.add("replays: counted as replayed or unproven", counted, "", least=REPLAYS - lost)
    table.add("replays: accepted meanwhile, the flock's own", risen["accepted"], "",
              most=20 * (2 + sent.seconds / options.round_s))  # fmt: skip
    # Some authentic requests from unknown addresses get a reply, so that a member with a new address is found again.
    rounds = round_after - round_before + 1
    table.add("replays: replies to other addresses", attack.replies()[1], "", most=MAX_UNPROVEN_REPLIES * rounds)
