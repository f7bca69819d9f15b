"""``Flock(page=...)``: one member publishes on a host page, and all clocks of the page follow its flock."""

from __future__ import annotations

import os
import time
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest

import flocktime
from flocktime import Clock, PageError
from flocktime.flock import Flock
from flocktime.testing import ManualSource
from tests.flock.flocks import publisher
from tests.flock.virtual_time import skewed
from tests.stamps import interval_with_true_time
from tests.waiting import until

ROUND_S = 0.02
#: The largest difference between the times of two synchronised members.
CLOSE_US = 2_000


def _flock(count: int, page: Path, **first: Any) -> list[Flock]:
    """Start members that are peers of each other. The first one publishes on the page. Their clocks differ by 250 ms."""
    members = [
        Flock(
            "127.0.0.1:0",
            name=f"member {at}",
            anchor=False,
            round=ROUND_S,
            **({"page": page, **first} if at == 0 else {"source": skewed(0.25 * at, 10.0 * at)}),
        )
        for at in range(count)
    ]
    for member in members:
        member.set_peers([other.address or "" for other in members])
    return members


def _close(members: list[Flock]) -> None:
    for member in members:
        member.close()


def _discipline(clock: Clock) -> str | None:
    return clock.page.discipline if clock.page else None


def _shown_us(clock: Clock) -> int:
    """The time that the clock follows. Its timestamps may still be ahead of that."""
    return clock.now().physical_us - clock.ahead_by // timedelta(microseconds=1)


@pytest.mark.usefixtures("virtual_time")
def test_all_clocks_of_the_page_follow_the_flock(tmp_path: Path) -> None:
    """All clocks of the page, the flock's own included, are one clock and follow the flock. When the member has left, they are
    detached."""
    page = tmp_path / "page"
    before = Clock.open(page, source=skewed())
    members = _flock(4, page)
    try:
        members[0].ready(30)
        members[1].ready(30)
        clocks = [before, Clock.open(page), members[0].clock]
        assert {clock.node for clock in clocks} == {before.node}
        for clock in clocks:
            until(lambda clock=clock: _discipline(clock) == "synchronised")
        issued = [clock.now() for _ in range(100) for clock in clocks]
        assert issued == sorted(set(issued))
        assert before.now().physical_us - time.time_ns() // 1000 > 50_000  # The clocks do not follow the OS clock.
        status = before.page
        assert status is not None
        assert status.discipline_writer == os.getpid()
        assert status.discipline_age is not None
        first_us, time_us, last_us = _shown_us(before), members[1].status().time_us, _shown_us(before)
        assert time_us is not None
        assert first_us - CLOSE_US < time_us < last_us + CLOSE_US
        members[0].close()
        assert status != before.page
        assert before.page is not None
        assert (before.page.discipline, before.page.discipline_age) == ("detached", None)
        assert before.now() > issued[-1]
    finally:
        _close(members)


@pytest.mark.usefixtures("virtual_time")
def test_clocks_of_the_page_know_the_error_bound(tmp_path: Path) -> None:
    """The error bound of a flock with anchors applies to all clocks of the page: their intervals contain the true time."""
    page = tmp_path / "page"
    members = [
        Flock("127.0.0.1:0", name=f"{at}", anchor=0.02, round=ROUND_S, page=None if at else page) for at in range(4)
    ]
    other = Clock.open(page, source=skewed())
    try:
        for member in members:
            member.set_peers([each.address or "" for each in members])
        members[0].ready(30)
        until(lambda: other.interval().bound_source == "flock")
        for _ in range(100):
            interval_with_true_time(other)
        status = other.page
        assert status is not None
        assert status.error_bound is not None
        assert timedelta(milliseconds=1) < status.error_bound < timedelta(seconds=1)
    finally:
        _close(members)
    assert other.page is not None
    assert other.page.error_bound is None
    assert other.interval().bound_source != "flock"


def test_a_host_has_one_member(tmp_path: Path) -> None:
    """A second member is refused with the process of the first. After the first one has left, another may publish."""
    page = tmp_path / "page"
    with publisher(page):
        with pytest.raises(PageError, match=f"process {os.getpid()} already publishes time") as refused:
            Flock("127.0.0.1:0", page=page, round=ROUND_S)
        assert (refused.value.reason, refused.value.path) == ("taken", str(page))
    with Flock("127.0.0.1:0", page=page, round=ROUND_S) as flock:
        assert flock.state == "alone"


def test_until_ready_applies_to_all_clocks_of_the_page(tmp_path: Path) -> None:
    """With ``until_ready="raise"`` all clocks of the page raise until the flock has synchronised or the member has left."""
    other = Clock.open(tmp_path / "page")
    with Flock("127.0.0.1:0", page=tmp_path / "page", round=3600, until_ready="raise") as flock:
        for clock in (flock.clock, other):
            with pytest.raises(flocktime.NotReady):
                Clock.now(clock)
    assert other.now() < other.now()


def test_arguments_that_the_page_determines_are_refused(tmp_path: Path) -> None:
    """``node``, ``epoch`` and ``last`` cannot be given with a page. The error is raised before the page is created."""
    for name, value in {"node": 7, "epoch": 2, "last": Clock().now()}.items():
        with pytest.raises(ValueError, match=f"{name} cannot be given with a page"):
            Flock("127.0.0.1:0", page=tmp_path / "page", **{name: value})  # type: ignore[arg-type]
    assert not (tmp_path / "page").exists()


@pytest.mark.parametrize(
    ("given", "error"),
    [
        ({"source": ManualSource()}, TypeError),
        ({"round": 0}, ValueError),
        ({"fanout": 257}, ValueError),
        ({"anchor": 2.0}, ValueError),
        ({"steer": False}, ValueError),
    ],
    ids=lambda value: next(iter(value)) if isinstance(value, dict) else None,
)
def test_an_invalid_argument_creates_no_page(given: dict[str, Any], error: type[Exception], tmp_path: Path) -> None:
    """Other invalid arguments are refused before the page is created as well."""
    with pytest.raises(error, match=next(iter(given))):
        Flock("127.0.0.1:0", page=tmp_path / "page", **given)
    assert not (tmp_path / "page").exists()
