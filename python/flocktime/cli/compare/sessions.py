"""The cuts between tables of sessions.

A key's sessions can differ between the queries. If a session ends by the cut in one table, and an overlapping session ends after
the cut in the other, the view would contain both or neither. Such a pair is a *split*.

If many keys are busy, there is a split at every time. ``handovers.py`` then tries a cut per key.
"""

from __future__ import annotations

from collections.abc import Iterator
from operator import attrgetter
from typing import Final, NamedTuple, cast

from flocktime._common.errors import short_repr
from flocktime.cli.compare.handovers import Handovers
from flocktime.cli.compare.moments import MILLISECOND, Cell, literal, text_of, time_of
from flocktime.cli.compare.switch import Cut, Limit, Side, Switch, Unsafe
from flocktime.cli.compare.tables import Partition
from flocktime.stream._table.outline import Outline
from flocktime.stream.times import microseconds
from flocktime.stream.windows import Session

#: The search for the earliest or the latest cut covers only this many sessions, because it needs a lookup for each session.
MOST_SESSIONS: Final = 20_000


class Split(NamedTuple):
    """Two overlapping sessions of a key. They forbid each cut from the earlier end until just before the later end."""

    earlier_end: int
    later_end: int
    key: str | None


class SessionSwitch(Switch):
    def final_until(self) -> int:
        return min(_settled_until(each, self._old.query) for each in self._old.table.partitions.values())

    def first_cut(self, low: int, high: int) -> int | None:
        end = self._end_of_search(low, high, "ASC") or high
        cut = low
        for split in sorted(self._splits(low, end), key=attrgetter("earlier_end")):
            if split.earlier_end <= cut < split.later_end:
                cut = split.later_end
        if cut <= end:
            return cut
        return low if self._allows_cut_per_key(low) else None

    def last_cut(self, low: int, high: int) -> int | None:
        start = self._end_of_search(low, high, "DESC") or low
        cut = high
        for split in sorted(self._splits(start, high), key=attrgetter("later_end"), reverse=True):
            if split.earlier_end <= cut < split.later_end:
                cut = split.earlier_end - 1
        if cut >= start:
            return cut
        # All handovers of a cut per key must be within the limit.
        [(first_start,)] = self._snapshot.select(
            f"SELECT min(window_start) FROM {self._old.table.sql} WHERE window_end > {self._literal(high)}"
        )
        cut = min(self._time_of(first_start) or high, high)
        return cut if cut >= low and self._allows_cut_per_key(cut) else None

    def check_windows(self, cut: int) -> Cut:
        splits = self._splits(cut, cut)
        if not splits:
            return Cut(cut)
        split = splits[0]
        problem = (
            f"a session of {short_repr(split.key)} ends at {text_of(split.earlier_end)} in one table, and at "
            f"{text_of(split.later_end)} in the other, so the view would repeat or omit it"
        )
        handovers = Handovers(self._snapshot, self._old, self._new, cut)
        if obstacle := handovers.obstacle():
            raise Unsafe(f"{problem}. A cut per key is unsafe too, because {obstacle}. Choose a quieter time")
        latest = self.latest()
        if handovers.last > latest.time:
            raise Unsafe(
                f"{problem}. A cut per key needs all sessions up to {text_of(handovers.last)}, but {latest.reason}",
                self.retry_at(handovers.last),
            )
        return Cut(cut, handovers.last)

    def explain_no_cut(self, earliest: Limit, latest: Limit) -> Unsafe:
        if earliest.time > latest.time:
            return Unsafe(f"{earliest.reason}, but {latest.reason}", self.retry_at(earliest.time))
        return Unsafe(
            f"at each time that was tried from {text_of(earliest.time)} to {text_of(latest.time)}, a key's session has ended "
            "in only one table, and no cut per key was found. Pass a quiet time as --at, or wait for such a time",
            self.retry_at(latest.time + _gap(self._new.query)),
        )

    def _allows_cut_per_key(self, cut: int) -> bool:
        handovers = Handovers(self._snapshot, self._old, self._new, cut)
        return handovers.last <= self.latest().time and handovers.obstacle() is None

    def _first_end_after(self, time: int) -> int:
        return time + _gap(self._new.query)

    def _ready_at(self, cut: int) -> int:
        queries = self._old.query, self._new.query
        return cut + max(_gap(each) + microseconds(each.max_delay + each.lateness) for each in queries)

    def _last_end_of_windows_with(self, event_time: int) -> int:
        """The sessions that start within one gap of such an event may continue it. ``latest`` ensures that they have ended."""
        last_start = event_time + _gap(self._new.query) + MILLISECOND
        # An omitted session has no row, so a split with it cannot be found. The cut must therefore follow the omitted sessions,
        # and each old session that may share an event with an omitted new session.
        last_omitted_event = _omitted_until(self._new) - _gap(self._new.query)
        return max(
            last_start + 1,
            _omitted_until(self._new),
            _omitted_until(self._old),
            self._last_end(self._old, starting_by=max(last_start, last_omitted_event)),
            self._last_end(self._new, starting_by=last_start),
        )

    def _last_end(self, side: Side, starting_by: int) -> int:
        [(end,)] = self._snapshot.select(
            f"SELECT max(window_end) FROM {side.table.sql} WHERE window_start <= {self._literal(starting_by)}"
        )
        return self._time_of(end)

    def _limits_of_progress(self) -> Iterator[Limit]:
        """An open session has no row, and a late record can extend a closed session. So only expired sessions can be checked."""
        for table, query in self._old, self._new:
            for number, partition in table.partitions.items():
                time = _settled_until(partition, query)
                yield Limit(
                    time,
                    f"in partition {number} of {table.name}, a session that starts at {text_of(time)} may still be open. "
                    "Let both collectors run until it has expired",
                )

    def _end_of_search(self, low: int, high: int, direction: str) -> int:
        """Return the end of the last session that a search in this direction covers, or 0 if it covers all sessions."""
        rows = self._snapshot.select(f"""SELECT window_end FROM {self._new.table.sql}
            WHERE window_end > {self._literal(low)} AND window_end < {self._literal(high)}
            ORDER BY window_end {direction} LIMIT 1 OFFSET {MOST_SESSIONS}""")
        return self._time_of(rows[0][0]) if rows else 0

    def _splits(self, low: int, high: int) -> list[Split]:
        """Return the splits that forbid a cut from ``low`` to ``high``."""
        return [*self._splits_of(self._old, self._new, low, high), *self._splits_of(self._new, self._old, low, high)]

    def _splits_of(self, one: Side, other: Side, low: int, high: int) -> Iterator[Split]:
        """Yield the splits whose later session is in ``one``. The earlier session is found with the primary key.

        Comparing the pair ``(epoch, window_end)`` keeps the planner from a user's index on ``window_end``. With that index, each
        lookup would scan the sessions of all keys.
        """
        rows = self._snapshot.select(f"""SELECT earlier_end, later_end, key FROM (
                SELECT one.key, one.window_end AS later_end, (
                    SELECT CASE WHEN other.epoch = one.epoch THEN other.window_end END FROM {other.table.sql} AS other
                    WHERE one.key_id = other.key_id AND one.partition = other.partition
                        AND (other.epoch, other.window_end) > (one.epoch, one.window_start)
                    ORDER BY other.epoch, other.window_end LIMIT 1
                ) AS earlier_end
                FROM {one.table.sql} AS one
                WHERE one.window_start < {self._literal(high)} AND one.window_end > {self._literal(low)}
            ) AS pairs WHERE earlier_end < later_end AND earlier_end <= {self._literal(high)}""")
        for earlier_end, later_end, key in rows:
            yield Split(self._time_of(earlier_end), self._time_of(later_end), key)

    def _literal(self, time: int) -> str:
        return literal(time, self._new.query.unit)

    def _time_of(self, cell: Cell) -> int:
        return time_of(cell, self._new.query.unit)


def _settled_until(partition: Partition, query: Outline) -> int:
    """Each session of a partition that starts before this time has its last row."""
    details = partition.details
    # No session of an idle Kafka partition expires. But each session gets an early row, and a new message is too late for it.
    expired_until = partition.stored_until - microseconds(query.lateness)
    last_end = MILLISECOND * details.clock_ms + microseconds(query.max_lead) + _gap(query)
    if last_end <= expired_until:
        return expired_until - _gap(query)
    return min(int(MILLISECOND * details.kept_from_ms), partition.stored_until)


def _omitted_until(side: Side) -> int:
    return int(MILLISECOND * max(each.details.omitted_until_ms for each in side.table.partitions.values()))


def _gap(query: Outline) -> int:
    return microseconds(cast("Session", query.window).gap)
