"""What a new member takes from the past: a raised drift limit, but neither its predecessor's time nor former peers."""

# pytest: slow

from __future__ import annotations

import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from itertools import permutations
from pathlib import Path
from typing import Any

import pytest

from flocktime import Clock, Flock, PageError
from flocktime.testing import SkewedSource
from tests.addresses import silent_peer
from tests.flock.flocks import ROUND_S, TIMEOUT_S, flocks, introduce, together
from tests.flock.virtual_time import skewed
from tests.waiting import until

needs_pages = pytest.mark.skipif(sys.platform != "linux", reason="host pages need Linux")


@contextmanager
def hosts(folder: Path, sources: list[SkewedSource], **given: Any) -> Iterator[list[Flock]]:
    """A synchronised flock with a host page for each member."""
    options = {"round": ROUND_S, "anchor": False, "auto_step": False, **given}
    with ExitStack() as stack:
        members = [
            stack.enter_context(
                Flock("127.0.0.1:0", name=f"host-{at}", source=source, page=folder / str(at), **options)
            )
            for at, source in enumerate(sources)
        ]
        introduce(members)
        together(members)
        yield members


def follows(clock: Clock, offset_s: float) -> bool:
    """Whether the clock's time is this far from true time. Its timestamps may be further ahead."""
    before_s = time.time()
    shown_s = clock.now().physical_us / 1e6 - clock.ahead_by.total_seconds()
    return before_s - 1 < shown_s - offset_s < time.time() + 1


@needs_pages
@pytest.mark.parametrize(
    ("before_s", "after_s", "has_new_page"),
    [(80, 0, False), (300, 0, True), (0, 3600, False)],
    ids=["corrected", "corrected, with a new page", "slept"],
)
@pytest.mark.usefixtures("virtual_time")
def test_a_restart_returns_to_the_os_clocks(tmp_path: Path, before_s: int, after_s: int, has_new_page: bool) -> None:
    """The host pages still have the former time, but the flock forms at the OS clocks. Timestamps do not go back."""
    sources = [skewed(before_s) for _ in range(3)]
    with hosts(tmp_path, sources) as members:
        last = members[0].clock.now()
    for source in sources:
        source.set_wall(after_s - before_s)
    if has_new_page:
        (tmp_path / "2").rename(tmp_path / "former")
    with hosts(tmp_path, sources) as members:
        assert all(follows(member.clock, after_s) for member in members)
        assert members[0].clock.now() > last
        if has_new_page:
            assert members[2].clock.now().physical_us / 1e6 < time.time() + 1
        assert members[0].advance_epoch("test", force=True).physical_us / 1e6 < time.time() + after_s + 1


@needs_pages
@pytest.mark.usefixtures("virtual_time")
def test_a_restart_after_a_step_back(tmp_path: Path) -> None:
    """Hosts that all restart while their timestamps are still ahead accept each other's timestamps."""
    sources = [skewed(50) for _ in range(3)]
    with hosts(tmp_path, sources, auto_step=True, round=0.02) as members:
        for source in sources:
            source.set_wall(-50)
        until(lambda: all(follows(member.clock, 0) for member in members))
    with hosts(tmp_path, sources) as members:
        for sender, receiver in permutations(members, 2):
            receiver.clock.update(sender.clock.now())
        assert all(follows(member.clock, 0) and member.status().max_drift_us < 51e6 for member in members)


@needs_pages
def test_the_end_of_another_member(tmp_path: Path) -> None:
    """The token of a former member does not displace the present member, although their process ids are equal."""
    with Flock(page=tmp_path / "page") as former:
        token = former._member.token
    with Flock(page=tmp_path / "page") as present:
        present._member.note_end(present.clock, token)
        with pytest.raises(PageError):
            Flock(page=tmp_path / "page")


@pytest.mark.usefixtures("virtual_time")
def test_a_stale_list_of_peers(monkeypatch: pytest.MonkeyPatch) -> None:
    """A callable whose peers do not answer is called again long before ``resolve_every`` has passed."""
    monkeypatch.setattr("flocktime.flock._threads._EMPTY_RETRY_S", ROUND_S)
    answers = iter([[silent_peer(number) for number in range(4)]] * 2)
    with flocks(3) as others:
        addresses = [str(other.address) for other in others]
        with Flock("127.0.0.1:0", lambda: next(answers, addresses), round=ROUND_S, resolve_every=3600) as late:
            late.ready(TIMEOUT_S)
