"""The error bound of a flock, in anchors and in other members."""

from __future__ import annotations

from contextlib import ExitStack

import pytest

from flocktime.flock import Flock
from tests.flock.flocks import ROUND_S, introduce, together
from tests.flock.virtual_time import skewed
from tests.stamps import interval_with_true_time
from tests.waiting import until

pytestmark = pytest.mark.usefixtures("virtual_time")


def test_the_interval_of_a_flock_contains_true_time() -> None:
    """There are three anchors with errors within their bounds, and three members that are far off."""
    with ExitStack() as stack:
        members = [
            stack.enter_context(
                Flock(
                    "127.0.0.1:0",
                    name=f"member-{place}",
                    round=ROUND_S,
                    anchor=0.02 if place < 3 else False,
                    source=skewed(offset_s, ppm),
                )
            )
            for place, (offset_s, ppm) in enumerate(
                [(0.015, 20), (-0.015, -20), (0.0, 0), (0.2, 90), (-0.2, -90), (0.1, 0)]
            )
        ]
        introduce(members)
        together(members)
        until(lambda: all(member.clock.interval().bound_source == "flock" for member in members))
        for _ in range(200):
            for member in members:
                assert interval_with_true_time(member.clock).status in ("synchronised", "holdover"), member.name
        ts = members[5].clock.now()
        assert members[5].clock.wait_until(ts, 60).bound_source == "flock"


def test_a_flock_without_utc() -> None:
    """The members synchronise with each other, but without an anchor no error bound is known."""
    with ExitStack() as stack:
        given = {"round": ROUND_S, "anchor": False}
        members = [
            stack.enter_context(Flock("127.0.0.1:0", source=skewed(place / 1000), **given))  # type: ignore[arg-type]
            for place in range(4)
        ]
        introduce(members)
        together(members)
        for member in members:
            assert member.clock.interval().status == "unknown"


def test_a_flock_without_utc_has_the_bound_of_its_source() -> None:
    """Without an anchor, a synchronised member's clock still has the error bound that its own source states."""
    with ExitStack() as stack:
        sources = [skewed() for _ in range(4)]
        members = [stack.enter_context(Flock("127.0.0.1:0", source=s, round=ROUND_S, anchor=False)) for s in sources]
        introduce(members)
        together(members)
        sources[0].set_error_bound(0.25)
        assert interval_with_true_time(members[0].clock).bound_source == "source"
