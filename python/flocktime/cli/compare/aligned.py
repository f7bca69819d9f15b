"""The cuts between tables of tumbling or sliding windows. A cut must be the end of a window in both tables."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, Final, cast

from flocktime.cli.compare.moments import text_of
from flocktime.cli.compare.snapshot import Snapshot
from flocktime.cli.compare.switch import Cut, Limit, Side, Switch, Unsafe
from flocktime.stream._open_windows.days import Days
from flocktime.stream.times import Microseconds, microseconds
from flocktime.stream.windows import Sliding, Tumbling

#: The search for a shared bound gives up after this many windows. With different offsets, there may be no such bound.
MOST_WINDOWS: Final = 10_000


class Bounds:
    """The times at which the windows of a query start and end.

    Attributes:
        overlap: How long a window continues after the next window has started.
    """

    def __init__(self, window: Tumbling | Sliding) -> None:
        self._offset = microseconds(window.offset)
        self._step: Any
        self.overlap = 0
        if isinstance(window.step, str):
            self._step = Days(window, Microseconds(None))
        else:
            self._step = microseconds(window.step)
            self.overlap = microseconds(cast("float", window.size)) - self._step

    def at_or_before(self, time: int) -> int:
        return int((time - self._offset) // self._step * self._step + self._offset)

    def at_or_after(self, time: int) -> int:
        number = (time - 1 - self._offset) // self._step
        return int((number + 1) * self._step + self._offset)


class AlignedSwitch(Switch):
    def __init__(self, snapshot: Snapshot, old: Side, new: Side) -> None:
        super().__init__(snapshot, old, new)
        self._old_bounds = Bounds(cast("Tumbling | Sliding", old.query.window))
        self._new_bounds = Bounds(cast("Tumbling | Sliding", new.query.window))

    def final_until(self) -> int:
        stored_until = min(each.stored_until for each in self._old.table.partitions.values())
        return stored_until - microseconds(self._old.query.lateness)

    def first_cut(self, low: int, high: int) -> int | None:
        cut = self._shared_bound(low, Bounds.at_or_after)
        return cut if cut is not None and cut <= high else None

    def last_cut(self, low: int, high: int) -> int | None:
        cut = self._shared_bound(high, Bounds.at_or_before)
        return cut if cut is not None and cut >= low else None

    def check_windows(self, cut: int) -> Cut:
        if self._old_bounds.at_or_before(cut) == self._new_bounds.at_or_before(cut) == cut:
            return Cut(cut)
        remedy = self._no_shared_bound()
        if (earlier := self._shared_bound(cut, Bounds.at_or_before)) is not None:
            remedy = f"The previous such time is {text_of(earlier)}"
        raise Unsafe(f"{text_of(cut)} is not the end of a window in both tables. {remedy}")

    def explain_no_cut(self, earliest: Limit, latest: Limit) -> Unsafe:
        cut = self._shared_bound(earliest.time, Bounds.at_or_after)
        if cut is None:
            return Unsafe(self._no_shared_bound())
        return Unsafe(
            f"{earliest.reason}. So the first possible cut is {text_of(cut)}, but {latest.reason}", self.retry_at(cut)
        )

    def _first_end_after(self, time: int) -> int:
        return self._new_bounds.at_or_after(time + 1)

    def _ready_at(self, cut: int) -> int:
        return cut + microseconds(self._old.query.max_delay)

    def _last_end_of_windows_with(self, event_time: int) -> int:
        return self._new_bounds.at_or_after(event_time + 1) + self._new_bounds.overlap

    def _limits_of_progress(self) -> Iterator[Limit]:
        table = self._old.table
        for number, partition in table.partitions.items():
            time = partition.stored_until
            yield Limit(
                time,
                f"{table.name} is complete only up to {text_of(time)} in partition {number}. Let both collectors run",
            )

    def _shared_bound(self, time: int, rounded: Callable[[Bounds, int], int]) -> int | None:
        """Round a time to the bounds of either query in turn, until both agree."""
        for _ in range(MOST_WINDOWS):
            of_old = rounded(self._old_bounds, time)
            time = rounded(self._new_bounds, of_old)
            if time == of_old:
                return time
        return None

    def _no_shared_bound(self) -> str:
        return (
            f"{self._old.query.window} and {self._new.query.window} never end together, so a view would repeat or omit events. "
            "Let readers choose between the two tables"
        )
