"""What must be true of a trial's table and log, at each moment and at the end."""

from __future__ import annotations

import json
import re
import signal
from collections import Counter
from datetime import datetime
from itertools import chain
from typing import NamedTuple

from tests.kafka.sweep.collector import TABLE
from tests.kafka.sweep.scenarios import MAX_DELAY_S, PARTITIONS, PARTS, Scenario, records, rejected
from tests.kafka.sweep.storage import Storage

#: No trial loses a message, so this advice would make an operator destroy good results.
_HARMFUL_ADVICE = re.compile(r"RecordsDeleted: |reset-offsets|new table|new group\.id|discard the")

_SELECT_ROWS = f"SELECT key, window_start, window_end, CAST(value AS text), kind FROM {TABLE}"
_SELECT_ASIDES = "SELECT partition, reason FROM flocktime_asides WHERE record IS NOT NULL"
_SELECT_PROGRESS = "SELECT partition, CAST(complete_until AS text), CAST(idle_until AS text) FROM flocktime_progress"


class Wrong(Exception):
    """A result is wrong. A busy machine is no excuse."""


class Row(NamedTuple):
    pump: int
    start_ms: int
    end_ms: int
    n: int


class Sent(NamedTuple):
    """By this Unix time, the broker had stored so many wanted records of each pump."""

    at: float
    total: int


class Snapshot(NamedTuple):
    """The database in one transaction.

    Attributes:
        rows: Each row, with its kind.
        complete_until: By partition, as a Unix time.
        idle_at: By partition, the Unix time at which it had no unread message, according to ``idle_until``.
        asides: How many records are stored for each partition and reason.
    """

    rows: dict[Row, str]
    complete_until: dict[int, float]
    idle_at: dict[int, float]
    asides: Counter[tuple[int, str]]

    def is_idle_after(self, moment: float) -> bool:
        return all(self.idle_at.get(partition, 0) > moment for partition in PARTITIONS)


def read_snapshot(storage: Storage) -> Snapshot | None:
    """Return ``None`` if the tables cannot be read yet."""
    found = storage.read(_SELECT_ROWS, _SELECT_PROGRESS, _SELECT_ASIDES)
    if found is None:
        return None
    rows, progress, asides = found
    return Snapshot(
        rows={
            Row(int(key), int(start), int(end), json.loads(value)["n"]): kind for key, start, end, value, kind in rows
        },
        complete_until={partition: _seconds(complete) for partition, complete, _ in progress if complete},
        idle_at={partition: _seconds(idle) + MAX_DELAY_S for partition, _, idle in progress if idle},
        asides=Counter(asides),
    )


def _seconds(text: str) -> float:
    return datetime.fromisoformat(text).timestamp()


def batch_rows(scenario: Scenario) -> set[Row]:
    """The right rows, from a batch over all messages."""
    panes = scenario.query().run(records(list(chain(*PARTS))))
    return {Row(pane.key, pane.start, pane.end, pane.value["n"]) for pane in panes}


def check_log(log: str) -> None:
    """The log never advises a reset or a new table."""
    for line in log.splitlines():
        if _HARMFUL_ADVICE.search(line):
            raise Wrong(f"the log has harmful advice: {line}")


def check_exit_code(code: int) -> None:
    """A collector may end with an exception, but never crashes. Only the trial's own SIGTERM may end it by a signal."""
    if code < 0 and code != -signal.SIGTERM:
        raise Wrong(f"a collector has crashed with {signal.Signals(-code).name}")


def check_complete_until(snapshot: Snapshot, batch: set[Row]) -> None:
    """Each window that ends by ``complete_until`` has its right row."""
    for row in sorted(batch - snapshot.rows.keys()):
        if row.end_ms <= 1000 * snapshot.complete_until.get(row.pump, 0):
            stored = [each for each in snapshot.rows if (each.pump, each.start_ms) == (row.pump, row.start_ms)]
            raise Wrong(f"complete_until has passed {row}, but the table contains {stored}")


def check_idle_until(snapshot: Snapshot, sent: list[Sent]) -> None:
    """The rows include each message that the broker had when its partition was reported as idle."""
    for pump, idle_at in snapshot.idle_at.items():
        passed = max((each.total for each in sent if each.at < idle_at), default=0)
        stored = sum(row.n for row in snapshot.rows if row.pump == pump)
        if stored < passed:
            raise Wrong(f"idle_until of partition {pump} has passed {passed} records, but its rows contain {stored}")


def check_final_asides(snapshot: Snapshot) -> None:
    """Each rejected message is stored once."""
    expected = Counter((partition, reason) for part in PARTS for partition, reason, _, _ in rejected(part))
    if snapshot.asides != expected:
        raise Wrong(f"the asides are {snapshot.asides} instead of {expected}")


def check_final_rows(snapshot: Snapshot, batch: set[Row]) -> None:
    """The rows equal the batch, and are all final."""
    if snapshot.rows != dict.fromkeys(batch, "on-time"):
        raise Wrong(f"the final rows are {snapshot.rows}, but a batch returns {sorted(batch)}")
