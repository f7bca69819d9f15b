"""The wait before a host's first timestamp. One timestamp from a clock that is an hour fast keeps the host ahead for an hour."""

from __future__ import annotations

import shlex
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

from flocktime import Clock, ClockError
from flocktime._process.log import logger
from flocktime._process.monotonic import monotonic
from flocktime.flock._page_files import boot_id, replace_file

_POLL_S: Final = 0.05
_FIRST_LEASE_S: Final = 3.0


def wait_for_flock(clock: Clock, page: Path, wait_s: float, poll: Callable[[], None] = lambda: None) -> None:
    """Return once the host page has the flock's time, or has issued a timestamp after an earlier wait since the machine started.

    ``clock.last`` alone cannot tell that, because a persistent host page has a latest timestamp after a reboot too. So a wait
    that times out adds the latest timestamp to its marker.
    ``poll`` is called after each pause.
    """
    opened = clock.page
    assert opened is not None
    marker, this_start = Path(f"{page}.started"), f"{boot_id()} {opened.id}\n".encode()
    if opened.found != "attached":  # the shared memory is new, also if it was cleared without a reboot
        with suppress(OSError):
            marker.unlink()
    deadline_s = monotonic() + wait_s
    while not _has_flock_time(clock):
        with suppress(OSError):
            found = marker.read_bytes()
            is_unused = found == this_start + _latest(clock)
            if found.startswith(this_start) and (wait_s == 0 or not is_unused):
                return
        if monotonic() >= deadline_s:
            logger().warning(
                "this host is not synchronised after FLOCKTIME_WAIT=%g seconds, so its timestamps follow the OS clock until "
                "it is. %sFor the reason, run: %s",
                wait_s,
                _member_text(clock),
                shlex.join(["flocktime", "status", str(page)]),
            )
            this_start += _latest(clock)
            break
        time.sleep(_POLL_S)
        poll()
    with suppress(OSError):  # later processes then wait too
        replace_file(marker, this_start)
    if _has_flock_time(clock):
        _wait_for_lease(clock)


def _latest(clock: Clock) -> bytes:
    last = clock.last
    return b"" if last is None else str(last).encode()


def _member_text(clock: Clock) -> str:
    page = clock.page
    if page is None or page.discipline_writer is None:
        return ""
    return f"Its flock member is process {page.discipline_writer}. "


def _wait_for_lease(clock: Clock) -> None:
    """The first lease at the flock's time may still be on its way to the disk, and ``now()`` would raise ``LeaseExpired``."""
    deadline_s = monotonic() + _FIRST_LEASE_S
    while monotonic() < deadline_s:
        with suppress(ClockError):
            clock._now_automatic()
            return
        time.sleep(_POLL_S)


def _has_flock_time(clock: Clock) -> bool:
    page = clock.page
    return page is not None and page.discipline in ("synchronised", "stale")
