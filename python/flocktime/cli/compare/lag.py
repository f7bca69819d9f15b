"""Checks that the new collector has read the events of all rows that the old table has published.

Otherwise, replacing the view would remove those rows from the dashboards.
"""

from __future__ import annotations

from time import sleep
from typing import Final, NamedTuple

from flocktime.cli.compare.moments import MILLISECOND, text_of, time_of
from flocktime.cli.compare.snapshot import Snapshot
from flocktime.cli.compare.switch import Side, Unsafe, no_progress
from flocktime.cli.compare.tables import IDLE_MARGIN, Partition, ResultTable
from flocktime.stream._table.progress import HEARTBEAT_S
from flocktime.stream.times import microseconds

#: A running collector stores its progress within this many seconds.
MOST_WAIT_S: Final = int(HEARTBEAT_S) + 1


class Target(NamedTuple):
    """How far the new collector must have read a partition."""

    partition: int
    arrival: int
    #: The part of that time that messages have reached. After it, the old collector has found the Kafka partition idle.
    log_clock: int

    def is_reached(self, progress: Partition) -> bool:
        # The clock of an idle collector can be ahead, and would then hide the messages that the collector has not read.
        log_clock = max(MILLISECOND * progress.details.clock_ms, MILLISECOND * progress.details.idle_ms - IDLE_MARGIN)
        return log_clock >= self.log_clock and progress.read_until >= self.arrival


def wait_for_new_collector(snapshot: Snapshot, old: Side, new: Side) -> None:
    """Raise ``Unsafe`` unless the new collector reaches the old table's last rows.

    Two running collectors commit at different moments, so only waiting shows whether the new collector has stopped.
    """
    targets = _targets(snapshot, old, new)
    table = new.table
    for _ in range(MOST_WAIT_S):
        if _first_missed(targets, table) is None:
            return
        sleep(1)
        with snapshot.reopen() as later:
            table = ResultTable(later, table.name)
    if target := _first_missed(targets, table):
        raise Unsafe(
            f"the collector of {table.name} has stopped or is behind in partition {target.partition}, so the view would lose "
            f"rows that {old.table.name} has published. Let it run, and try again once it has read up to "
            f"{text_of(target.arrival)}"
        )


def _first_missed(targets: list[Target], table: ResultTable) -> Target | None:
    for target in targets:
        progress = table.partitions.get(target.partition)
        if progress is None or not target.is_reached(progress):
            return target
    return None


def _targets(snapshot: Snapshot, old: Side, new: Side) -> list[Target]:
    unit = old.query.unit
    delay = microseconds(max(old.query.max_delay, new.query.max_delay))
    targets = []
    for number, start, end in snapshot.select(f"""SELECT partition, max(window_start),
            max(window_end) FILTER (WHERE kind <> 'early') FROM {old.table.sql} GROUP BY partition ORDER BY partition"""):
        progress = old.table.partitions.get(number)
        if progress is None:
            raise no_progress(old.table, number)
        # An early row can appear once its window has started, and any other row once its window has closed.
        published_at = max(time_of(start, unit), time_of(end, unit) + delay)
        arrival = min(published_at, progress.read_until)
        targets.append(Target(number, arrival, min(arrival, int(MILLISECOND * progress.details.clock_ms))))
    return targets
