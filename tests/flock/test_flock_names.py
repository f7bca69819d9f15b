"""Names and votes: each member has one vote, identified by its name."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from flocktime import NotReady
from flocktime.flock import Flock
from flocktime.flock._problems import problems
from tests.flock.flocks import ROUND_S, flocks, introduce, status_with, together
from tests.waiting import until

pytestmark = pytest.mark.usefixtures("virtual_time")

HERE = "127.0.0.1:0"


def test_a_given_name() -> None:
    """It names the member and its clock, and it alone decides about the vote."""
    with Flock(HERE, name="billing") as one, Flock(name="billing") as other, Flock(name="stock") as third:
        assert (one.name, one.clock.name) == ("billing", "billing")
        assert one.status().origin == other.status().origin != third.status().origin


def test_default_names_are_unique() -> None:
    """Members on any port or without a socket have different names and votes."""
    with ExitStack() as stack:
        members = [stack.enter_context(Flock(listen)) for listen in (HERE, HERE, HERE, None, None, None)]
        assert len({flock.name for flock in members}) == len({flock.status().origin for flock in members}) == 6
        for flock in members[:3]:
            assert flock.name.endswith(f"/{flock.address}")
            assert flock.clock.name is None


def test_the_default_name_of_a_fixed_port() -> None:
    """It is the same after a restart, and so is the vote."""
    with Flock(HERE) as flock:
        address = str(flock.address)
    seen = set()
    for _ in range(2):
        with Flock(address) as flock:
            seen.add((flock.name, flock.status().origin))
    ((name, _),) = seen
    assert name.endswith(f"/{address}")


def test_members_without_a_name_are_a_quorum() -> None:
    """Four members on one host, each on any port: each one counts three votes of others."""
    with ExitStack() as stack:
        members = [stack.enter_context(Flock(HERE, round=ROUND_S, anchor=False)) for _ in range(4)]
        introduce(members)
        together(members)
        until(lambda: all(member.status().voters == 3 and member.status().quorum for member in members))


def test_duplicate_names_are_reported() -> None:
    """Two members with one name report each other: in the status, in JSON, as a metric and as a warning."""
    with flocks(2, steer=True) as (one, other), Flock(HERE, name="member-0", round=ROUND_S, anchor=False) as copy:
        introduce([one, other, copy])
        for this, that in ((one, copy), (copy, one)):
            status = status_with(this, lambda status: status.duplicate_names)
            assert status.duplicate_names == (that.address,)
            assert status.as_dict()["duplicate_names"] == [that.address]
            assert this.metrics()["flocktime_duplicate_names"] == 1.0
            assert any("same name" in warning and str(that.address) in warning for warning in problems(status).values())
        until(lambda: other.status().voters)
        assert other.status().duplicate_names == ()


def test_ready_reports_duplicate_names() -> None:
    """``NotReady`` names peers that share this member's vote."""
    with flocks(1) as (one,), Flock(HERE, name="member-0", round=ROUND_S, anchor=False, steer=False) as copy:
        introduce([one, copy])
        until(lambda: one.status().duplicate_names)
        with pytest.raises(NotReady, match=f"same name.*{copy.address}"):
            one.ready(0)


def test_ready_reports_names_that_cannot_be_resolved() -> None:
    """``NotReady`` names the peer."""
    with Flock(HERE, ["a..b:7700"]) as flock:
        until(lambda: flock.status().resolve_errors)
        with pytest.raises(NotReady, match=r"0 of 0 peers heard.*; cannot resolve a\.\.b:7700: "):
            flock.ready(0)
