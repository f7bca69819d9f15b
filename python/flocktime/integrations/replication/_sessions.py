"""Keeps the settings and the role of a database session from changing or hiding replicated rows.

A model does not reveal these hazards, because its types can differ from the table's types. So one query asks the server.
"""

from __future__ import annotations

import struct
from collections import defaultdict
from collections.abc import Collection, Iterator
from contextlib import contextmanager
from datetime import datetime
from decimal import Decimal
from typing import TYPE_CHECKING, Final

from flocktime.integrations.replication._batch import Batch, ReplicationError
from flocktime.integrations.replication._catalogue import HAZARDS

if TYPE_CHECKING:
    from flocktime.integrations.replication._rules import Table

#: The values that ``HAZARDS`` has returned for each kind of hazard.
Hazards = defaultdict[str, list[str]]

_ALL_DIGITS: Final = "3"
_SINGLE: Final = struct.Struct("f")
#: MySQL rejects a greater number for a ``FLOAT``, even if that number would round to this limit.
_MAX_SINGLE: Final = 3.4028234663852886e38


def prepare_to_send(table: Table, *, allow_row_security: bool) -> Hazards:
    """Make the open transaction read all rows exactly, or raise ``ReplicationError``. The settings last until its end."""
    hazards = _checked_hazards(table)
    for name in hazards["row security"]:
        if name.endswith("_sync") and name != table.name:
            raise ReplicationError(
                f"row-level security can hide the positions in {name} from this role, so receivers would miss rows. "
                "Give the role BYPASSRLS, or a policy FOR ALL USING (true)"
            )
        if not allow_row_security:
            raise ReplicationError(
                f"row-level security can hide rows of {name} from this role, so receivers would miss them. "
                "Give the role BYPASSRLS, or a policy FOR ALL USING (true) and no restrictive policy. "
                "If the feed is filtered on purpose, pass allow_row_security=True to changes()"
            )
    if hazards["few digits"]:
        _set_local(table, "extra_float_digits", _ALL_DIGITS)
    return hazards


@contextmanager
def exact_writes(table: Table) -> Iterator[None]:
    """Within the block, the transaction stores and loads values exactly. After an error, its rollback restores the settings."""
    if not _has_sensitive_columns(table):
        yield
        return
    hazards = _checked_hazards(table)
    previous = {}
    if hazards["few digits"]:
        previous["extra_float_digits"] = hazards["few digits"][0]
        _set_local(table, "extra_float_digits", _ALL_DIGITS)
    if hazards["local zone"] and table.casts_datetimes and _has_converted_datetimes(table, hazards):
        previous["TimeZone"] = hazards["local zone"][0]
        _use_utc(table)
    yield
    for name, value in previous.items():
        _set_local(table, name, value)


def shorten_singles(table: Table, batch: Batch, hazards: Hazards) -> None:
    """MySQL's ``FLOAT`` was read as a double. Send 0.1 instead of 0.10000000149011612, as PostgreSQL does."""
    if table.vendor != "mysql":
        return
    kinds = {column.name: column.kind for column in table.columns}
    for name in _among(kinds, hazards["single"]):
        for row in batch["rows"]:
            if isinstance(row[name], float):
                row[name] = _shortest_single(row[name])
            elif kinds[name] is Decimal and row[name] is not None:
                row[name] = str(_shortest_single(float(row[name])))


def _shortest_single(value: float) -> float:
    for digits in (6, 7, 8, 9):
        short = float(f"{value:.{digits}g}")
        if abs(short) <= _MAX_SINGLE and _SINGLE.pack(short) == _SINGLE.pack(value):
            return short
    return value


def _checked_hazards(table: Table) -> Hazards:
    """Raises ``ReplicationError`` for the hazards that concern both senders and receivers, and that no setting removes."""
    hazards: Hazards = defaultdict(list)
    if table.vendor == "postgresql" or (table.vendor == "mysql" and _has_sensitive_columns(table)):
        for kind, value in table.ask_catalogue(HAZARDS[table.vendor]):
            hazards[kind].append(value)
    if keys := _among(table.keys, hazards["single"]):
        raise ReplicationError(
            f"the primary key of {table.name} contains {keys[0]}, a single-precision float (REAL or FLOAT), so rows cannot be "
            "found by their keys. Change the column to DOUBLE PRECISION or NUMERIC in every database"
        )
    # MySQL returns no offset, so a receiver could not tell a converted value from a local time that an older sender has sent.
    if table.vendor == "mysql" and hazards["local zone"] and (names := _among(_datetimes(table), hazards["instant"])):
        raise ReplicationError(
            f"{table.name}.{names[0]} is a TIMESTAMP, which the session's time zone {hazards['local zone'][0]} would shift. "
            """Replicate over connections with init_command="SET time_zone = '+00:00'" in every database"""
        )
    return hazards


def _has_sensitive_columns(table: Table) -> bool:
    return any(column.kind in (float, Decimal, datetime) for column in table.columns)


def _datetimes(table: Table) -> list[str]:
    return [column.name for column in table.columns if column.kind is datetime]


def _has_converted_datetimes(table: Table, hazards: Hazards) -> bool:
    """Whether the model and the table disagree about a column's time zone. PostgreSQL then converts with the session's zone."""
    aware = {column.name for column in table.columns if column.kind is datetime and column.is_aware}
    return aware != set(_among(_datetimes(table), hazards["instant"]))


def _among(names: Collection[str], found: Collection[str]) -> list[str]:
    """The names that the catalogue has returned. MySQL ignores their case."""
    lowered = {name.lower() for name in found}
    return [name for name in names if name.lower() in lowered]


def _use_utc(table: Table) -> None:
    _set_local(table, "TimeZone", "UTC")
    if (zone := table.run("SHOW TimeZone")) != "UTC":  # With autocommit, a local setting ends at once.
        raise ReplicationError(
            f"the session's time zone {zone} would shift the datetimes of {table.name}. Call apply() without autocommit, "
            "or give exactly the timestamptz columns the type DateTime(timezone=True)"
        )


def _set_local(table: Table, name: str, value: str) -> None:
    table.ask_catalogue("SELECT set_config(:setting, :value, true)", setting=name, value=value)
