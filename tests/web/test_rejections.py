"""The live page blames a peer only while this member rejects that peer's timestamps."""

from __future__ import annotations

from dataclasses import replace

import pytest

from flocktime import Clock, DriftError
from flocktime.testing import SkewedSource
from flocktime.web._clocks import clock_rows
from flocktime.web._rejections import Rejections
from flocktime.web._verdict import judge
from tests.web.verdicts import GOOD, TOGETHER

PAYMENTS, STOCK, STRAY = 1, 2, 3
PEERS = (replace(GOOD, name="payments:1", node=PAYMENTS), replace(GOOD, name="stock:1", node=STOCK))


class Member:
    """A real clock, which is sampled once in each round."""

    def __init__(self):
        self.clock = Clock()
        self.status = replace(TOGETHER, peers=PEERS)
        self.rejections = Rejections()
        self.run(1)

    def run(self, rounds, *rejected_nodes, **changes):
        """Reject a timestamp of each node in every round, and return the nodes that are blamed at the end."""
        for _ in range(rounds):
            for node in rejected_nodes:
                with pytest.raises(DriftError):
                    self.clock.update(Clock(node=node, source=SkewedSource(3600)).now())
            self.status = replace(self.status, round=self.status.round + 1, **changes)
            self.rejections.update(self.status, self.clock.stats())
        return set(self.rejections.nodes)

    def verdict(self):
        return judge(self.status, clock_rows(self.status, self.rejections.nodes), self.rejections.unconfirmed)


@pytest.mark.parametrize("count", [1, 5])
def test_a_stray_client_leaves_a_healthy_page_alone(count):
    """The clock still lists the peers that it rejected minutes ago."""
    member = Member()
    assert member.run(1, PAYMENTS, STOCK) == {PAYMENTS, STOCK}
    assert member.run(10) == set()
    assert member.run(1, *[STRAY] * count) == {STRAY}
    assert (member.verdict().tone, member.verdict().warnings) == ("good", ())


def test_only_the_peer_that_is_still_rejected_stays_blamed():
    """The repair of one peer shows while another peer is still wrong."""
    member = Member()
    member.run(1, PAYMENTS, STOCK)
    assert member.run(10, STOCK) == {STOCK}


def test_a_busy_client_ends_the_blame_but_not_the_doubt():
    """The samples are the same whether or not the peer was repaired, so the page neither blames nor reassures."""
    member = Member()
    member.run(3, PAYMENTS)
    assert member.run(20, STRAY, STRAY) == {STRAY}
    assert member.verdict().tone == "unknown"
    assert "payments:1, and cannot tell" in member.verdict().warnings[0]
    member.run(10, STRAY, STRAY, epoch=1)
    assert (member.verdict().tone, member.verdict().warnings) == ("good", ())


def test_a_member_that_was_behind_blames_no_peer():
    """The member rejected correct timestamps until its own clock was corrected."""
    member = Member()
    assert member.run(3, PAYMENTS, STOCK, offset_us=3.6e9) == set()
    assert member.run(1, PAYMENTS, STOCK, offset_us=0.0) == set()
    assert member.run(1) == set()
