"""The last 15 minutes of a flock, and the answer to each request of the live page."""

from __future__ import annotations

import json
import threading
import time
from dataclasses import asdict
from http import HTTPStatus
from itertools import groupby
from operator import attrgetter
from typing import Any, Final, NamedTuple
from weakref import ref

from flocktime._process.monotonic import monotonic
from flocktime.flock import Flock, FlockStatus
from flocktime.web._clocks import ClockRow, clock_rows, duration, state_text
from flocktime.web._faults import Faults
from flocktime.web._files import Response, refuse
from flocktime.web._rejections import Rejections
from flocktime.web._verdict import ENDED, judge

_EVERY_S: Final = 1.0
_SAMPLES: Final = 900
#: The page shows so many clocks, the wrong ones first.
_MAX_CLOCKS: Final = 50
#: A clock that begins to follow the flock seems right for so many rounds, until others know that its OS clock is wrong.
_UNCLEAR_ROUNDS: Final = 15
#: Reporting a wrong OS clock takes up to this many rounds. Until then, the chart has a gap instead of showing the host as right.
_REPORT_ROUNDS: Final = 30
#: If no peer votes after this many rounds, as among monitors, the chart compares the clocks with this member's clock.
_VOTE_ROUNDS: Final = 30
_ORDER: Final = {"wrong": 0, "differs": 1, "cannot tell": 1, "silent": 2, "agrees": 3, "no vote": 4, "not polled": 5}


class History:
    """The status of a flock for browsers, with the offsets of its clocks in the last 15 minutes.

    A thread takes a sample every second until the flock is closed.
    """

    def __init__(self, flock: Flock) -> None:
        self._flock = flock
        self._samples: tuple[_Sample, ...] = ()
        self._far: dict[str, int] = {}  # the latest round in which a clock was far from the flock, by its key
        self._os_far: dict[str, int] = {}  # the round since which an OS clock has been far from the others
        self._rejections = Rejections()
        self._faults = Faults()
        threading.Thread(target=_run, args=(ref(self),), name="flocktime-history", daemon=True).start()

    def respond(self, query: str = "", **more: object) -> Response:
        """The response to ``GET status``, as JSON.

        Args:
            query: empty: the whole status. ``after=MS``: what the page shows, with the samples after that time. ``MS``
                is the time of the latest sample in previous responses, or 0.
            more: further values for the same object.
        """
        name, _, after = query.partition("=")
        if not query:
            data = self._flock.status().as_dict()
        elif name == "after" and after.isascii() and after.isdigit() and len(after) < 20:
            data = self._page(int(after))
        else:
            return refuse(HTTPStatus.BAD_REQUEST, f"the query must be after=MILLISECONDS, not {query[:80]!a}")
        return Response(HTTPStatus.OK, "application/json", f"{json.dumps(data | more)}\n".encode())

    def _page(self, after_ms: int) -> dict[str, Any]:
        status = self._flock.status()
        rows = self._faults.restored(status, self._rows(status))
        shown = _first(rows)
        samples = [sample for sample in self._samples if sample.at_ms > after_ms]
        return {
            "name": rows[0].name,
            "time_us": status.time_us,
            "now_ms": _now_ms(),
            "verdict": asdict(judge(status, rows, self._rejections.unconfirmed)),
            "clocks": [_cells(row) for row in shown],
            "more": len(rows) - len(shown),
            "history": [
                {"keys": keys, "rows": [(sample.at_ms, *sample.values) for sample in run]}
                for keys, run in groupby(samples, attrgetter("keys"))
            ],
        }

    def _rows(self, status: FlockStatus) -> list[ClockRow]:
        return clock_rows(status, self._rejections.nodes, self._rejections.unconfirmed)

    def _sample(self) -> bool:
        """Returns false after the end of the flock."""
        status = self._flock.status()
        if status.state in ENDED:
            return False
        self._rejections.update(status, self._flock.clock.stats())
        all_rows = self._rows(status)
        self._faults.update(status, all_rows)
        rows = _first(all_rows)
        far = {row.key: status.round for row in rows if row.state in ("wrong", "differs")}
        self._far = {key: at for key, at in (self._far | far).items() if status.round - at < _UNCLEAR_ROUNDS}
        self._os_far = {key: self._os_far.get(key, status.round) for key in _far_os_clocks(status)}
        suspected = {key for key, since in self._os_far.items() if status.round - since < _REPORT_ROUNDS}
        unclear = (self._far.keys() | suspected) - far.keys()
        if _awaits_flock_time(status):
            unclear = {row.key for row in rows}
        offsets = {row.key: None if row.key in unclear else _rounded(row.offset_us) for row in rows}
        values = tuple(each for row in rows for each in (offsets[row.key], _rounded(row.error_us)))
        sample = _Sample(_now_ms(), tuple(row.key for row in rows), values)
        self._samples = (*self._samples[1 - _SAMPLES :], sample)  # a new tuple, because other threads read this one
        return True


def _awaits_flock_time(status: FlockStatus) -> bool:
    """Whether the chart should wait for a vote. Until then, this member's clock would be drawn at 0, however wrong it is."""
    if status.offset_us is not None:
        return False
    is_alone = all(peer.offset_us is None for peer in status.peers)
    return is_alone or status.round < _VOTE_ROUNDS


def _far_os_clocks(status: FlockStatus) -> list[str]:
    """Return the keys of the members whose OS clock is far enough from the others to be reported."""
    # A member reports its own OS clock beyond the drift limit, and a peer's OS clock beyond twice that limit.
    keys = [peer.name for peer in status.peers if _is_far(status, peer.os_clock_us, 2 * status.max_drift_us)]
    if _is_far(status, status.os_offset_us, status.max_drift_us):
        keys.append("")
    return keys


def _is_far(status: FlockStatus, os_us: float | None, limit_us: float) -> bool:
    """Whether an OS clock is far from both the flock and most OS clocks. ``os_us`` is relative to this member's clock."""
    if os_us is None:
        return False
    from_flock_us = os_us - (status.offset_us or 0.0)
    return abs(from_flock_us) > limit_us and abs(from_flock_us - status._os_median_us) > limit_us


def _run(history: ref[History]) -> None:
    """Take samples in a thread. The reference is weak, so that a flock which is never closed can still be garbage-collected."""
    while (found := history()) is not None and found._sample():
        del found
        time.sleep(_EVERY_S)


class _Sample(NamedTuple):
    at_ms: int
    keys: tuple[str, ...]
    values: tuple[float | None, ...]  # offset and error bound of each clock, in microseconds


def _now_ms() -> int:
    return int(monotonic() * 1000)


def _first(rows: list[ClockRow]) -> list[ClockRow]:
    return sorted(rows, key=_urgency)[:_MAX_CLOCKS]


def _urgency(row: ClockRow) -> tuple[int, str]:
    if row.state != "wrong" and row.has_fault:
        return _ORDER["differs"], row.name
    return _ORDER[row.state], row.name


def _rounded(us: float | None) -> float | None:
    return None if us is None else round(us, 1)


def _cells(row: ClockRow) -> dict[str, Any]:
    return {
        "key": row.key,
        "name": row.name,
        "state": row.state,
        "has_fault": row.has_fault,
        "state_text": state_text(row),
        "offset_us": _rounded(row.offset_us),
        "error_us": _rounded(row.error_us),
        "offset": "" if row.offset_us is None else duration(row.offset_us, sign=True),
        "error": "" if row.error_us is None else f"±{duration(row.error_us)}",
    }
