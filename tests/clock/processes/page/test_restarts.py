"""Where a process continues that opens a page after others have used it."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from flocktime import Clock, PageError, Timestamp
from flocktime.testing import ManualSource
from tests.campaigns.host_page.records import memory
from tests.children import forked
from tests.stamps import NOW_US

HOUR_US = 3_600_000_000


def _run(
    tmp_path: Path, page: Path, wall_us: int, action: Callable[[Clock], Any] = Clock.now
) -> tuple[Timestamp, str, int]:
    """Open the page in a process with this wall clock. Return its last timestamp, how it found the page, and its node id."""

    def child() -> tuple[bytes, str, int]:
        clock = Clock.open(page, source=ManualSource(start_us=wall_us))
        action(clock)
        assert clock.page is not None
        assert clock.last is not None
        return clock.last.to_bytes(), clock.page.found, clock.node

    folder = tmp_path / f"child-{len(list(tmp_path.iterdir()))}"
    folder.mkdir()
    ((last, found, node),) = forked([child], folder)
    return Timestamp.from_bytes(last), found, node


def test_timestamps_continue_in_the_next_process(page: Path, tmp_path: Path) -> None:
    """The first process creates the page. Later ones continue from its last timestamp, even if the OS clock was set back."""
    first, found, node = _run(tmp_path, page, NOW_US)
    assert (first.physical_us, found) == (NOW_US, "created")
    for _ in range(3):
        last, found, same = _run(tmp_path, page, NOW_US - HOUR_US)
        assert first < last
        assert last.physical_us == NOW_US, "the machine has not restarted, so there is no lead"
        assert (found, same) == ("attached", node)
        first = last


def test_after_a_restart_of_the_machine(page: Path, tmp_path: Path) -> None:
    """After a restart of the machine, timestamps continue from the bound, at most one lease above the last one."""
    first, _, node = _run(tmp_path, page, NOW_US)
    shared = memory(page)
    assert shared is not None
    shared.unlink()
    last, found, same = _run(tmp_path, page, NOW_US - HOUR_US)
    assert (found, same) == ("restarted", node)
    assert first < last
    assert last.physical_us <= NOW_US + 3_100_000


def test_all_processes_share_the_epoch(page: Path, tmp_path: Path) -> None:
    """If one process advances the epoch, all clocks of the page are in the new epoch."""
    clock = Clock.open(page, source=ManualSource(start_us=NOW_US))
    before = clock.now()
    advanced, found, _ = _run(tmp_path, page, NOW_US, lambda other: other.advance_epoch("drill", force=True))
    assert (found, advanced.epoch) == ("attached", 1)
    assert before < advanced < clock.now()
    assert clock.epoch == 1


def test_a_reset_is_refused(page: Path) -> None:
    """A clock on a page cannot take a new node id. The error gives the alternatives, and the clock is unchanged."""
    clock = Clock.open(page)
    last, node = clock.now(), clock.node
    with pytest.raises(PageError, match="all processes that open it use its node id") as caught:
        clock.reset("drill")
    assert (caught.value.reason, caught.value.path) == ("shared", str(page))
    assert (clock.last, clock.node) == (last, node)


def test_a_removed_page(page: Path, tmp_path: Path) -> None:
    """If the file is removed, open clocks continue, and the next process creates a page with another node id."""
    clock = Clock.open(page, lease=0.1)
    first = clock.now()
    page.unlink()
    _, found, node = _run(tmp_path, page, NOW_US)
    assert found == "created"
    assert node != clock.node
    last = clock.now()
    while (last - first).total_seconds() < 0.35:
        last = clock.now()
    assert clock.page is not None
    assert clock.page.failures == 0
