"""Helpers for the timestamp columns of SQLAlchemy and Django: ``Clock.now_after`` in SQL, and timestamps for old rows."""

from __future__ import annotations

import os
from collections.abc import Callable
from datetime import datetime
from inspect import unwrap
from itertools import count
from typing import Any, Final

from flocktime import Clock, Timestamp
from flocktime._process_clock import register_holder

#: So many rows of a table are filled at once.
FILLED_ROWS: Final = 500

#: An UPDATE has locked its row, so it can compare the row's timestamp with the clock's without another query. If the row is
#: ahead, it gets one count more, and a random node id, as from ``Clock.now_after``. ``again`` is ``now`` once more.
_NOW_AFTER: Final = {
    # A bigint has a sign. With its first bit inverted during the addition, it overflows only where a timestamp does.
    "postgresql": (
        "CASE WHEN {old} >= {now} THEN substring({old} for 2) || int8send("
        "((CAST(CAST('x' || encode(substring({old} from 3 for 8), 'hex') AS bit(64)) AS bigint) "
        "# (CAST(1 AS bigint) << 63)) + 1) # (CAST(1 AS bigint) << 63)) "
        "|| {node} ELSE {again} END"
    ),
    "mysql": (
        "CASE WHEN {old} >= {now} THEN concat(left({old}, 2), "
        "unhex(lpad(hex(CAST(conv(hex(substr({old}, 3, 8)), 16, 10) AS unsigned) + 1), 16, '0')), "
        "{node}) ELSE {again} END"
    ),
    "sqlite": "CASE WHEN {old} >= {now} THEN flocktime_successor({old}, {node}) ELSE {again} END",
}


def vendor_of(name: str) -> str:
    """``"postgresql"``, ``"mysql"`` or ``"sqlite"`` for the name of a dialect. Raises ``NotImplementedError`` for others."""
    vendor = "mysql" if name == "mariadb" else name
    if vendor not in _NOW_AFTER:
        raise NotImplementedError(f"this feature supports PostgreSQL, MySQL, MariaDB and SQLite, not {name}")
    return vendor


def now_after_sql(dialect: str, *, old: str, now: str, node: str, again: str) -> str:
    """The expression for a timestamp above the column ``old``. The other parts are parameters, in this order."""
    return _NOW_AFTER[vendor_of(dialect)].format(old=old, now=now, node=node, again=again)


def is_method_of(default: Any, clock: Clock) -> bool:
    """Whether the default of a column is a method such as ``clock.now``, which the ORM may have wrapped."""
    return getattr(unwrap(default), "__self__", None) is clock


def register_model(model: Any) -> None:
    """Keep ``instrument`` from replacing the ``sync_clock`` of a replicated model."""
    register_holder(
        model, f"the model {model.__name__}", lambda each, clock: getattr(each, "sync_clock", None) is clock
    )


def random_node() -> bytes:
    """The parameter ``node``."""
    return os.urandom(6)


def add_sqlite_function(connection: Any) -> None:
    """Define the function that the expression needs on SQLite, which cannot convert a number to bytes."""
    connection.create_function("flocktime_successor", 2, _successor)


def _successor(old: bytes, node: bytes) -> bytes:
    return (int.from_bytes(old[:10]) + 1).to_bytes(10) + node


def timestamps_of_old_rows() -> Callable[[datetime | None], Timestamp]:
    """A function that converts the times of old rows. Of equal times, the later call gets the greater timestamp.

    The node id counts the rows. It starts at random, so that other tables and databases get other timestamps.
    """
    nodes = count(int.from_bytes(random_node()) // 2)

    def convert(moment: datetime | None) -> Timestamp:
        if moment is None:
            return Timestamp(0, node=next(nodes))
        return Timestamp.from_datetime(moment, node=next(nodes))

    return convert
