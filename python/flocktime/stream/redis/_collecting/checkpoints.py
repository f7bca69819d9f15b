"""Loads and saves a query's checkpoint, and trims the entries that no ``retention`` and no consumer group still needs."""

from __future__ import annotations

import math
import re
import shlex
import sys
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass
from itertools import chain
from typing import Any, Final, Self

from flocktime._backend import Timestamp
from flocktime._common.arguments import integer
from flocktime._process.monotonic import monotonic
from flocktime.stream._definition import ScanDefinition
from flocktime.stream._engine.engine import Engine
from flocktime.stream._engine.field_stamps import FieldStamps
from flocktime.stream._saving import runs
from flocktime.stream._saving.classes import restricted_loader
from flocktime.stream._saving.damage import Damage, DamagedState, checked_field, is_number
from flocktime.stream._saving.format import InvalidState, decode, encode, is_intact
from flocktime.stream.query import Query
from flocktime.stream.redis import _scripts as scripts
from flocktime.stream.redis._collecting.lease import Lease
from flocktime.stream.redis._collecting.steps import Steps
from flocktime.stream.times import Duration, duration

VERSION: Final = 1
SAVE_EVERY_S: Final = 5.0
#: The longest interval between two checkpoints. The interval grows with the duration of a save, so without this limit, one
#: slow save on an overloaded machine could postpone the next save for an hour.
LONGEST_PAUSE_S: Final = 240
#: The value of the checkpoint's field ``followed`` if the caller iterates over ``results`` instead of using ``Table.follow``.
#: When ``follow`` saves a checkpoint, it stores the cursor (the id of the latest entry read) in that field.
NOT_FOLLOWED: Final = ""
#: A warning is logged if another consumer group delays trimming by more than this time.
_OVERDUE_MS: Final = 300_000
LATEST_MS: Final = Timestamp.MAX.physical_us // 1000


@dataclass
class StreamPosition:
    """How far a query has read its stream. The checkpoint's hash in Redis has fields of the same names."""

    #: The id of the latest entry that was read.
    cursor: str = "0-0"
    #: The number of entries that were ever added to the stream, up to and including ``cursor``. It is -1 before the first read.
    position: int = -1
    #: The log clock, in milliseconds.
    clock: int = 0
    #: Windows that start at or before this time are omitted, because some of their entries may have been trimmed before the
    #: first read. The unit is milliseconds, and 0 means that no window is omitted.
    partial_until: int = 0
    #: For a scan that has continued from its database: the states include entries up to this arrival, in milliseconds, which
    #: Redis has lost, and which a writer can send again. It is 0 if there are no such entries.
    includes_lost_until: int = 0
    #: How many records that scan had received by then.
    includes_lost_records: int = 0

    @classmethod
    def parse(cls, stored: Mapping[str, Any]) -> Self:
        """Read the position from the fields of a checkpoint, and ignore all other fields. Raises ``Damage``."""
        stored = {"includes_lost_until": 0, "includes_lost_records": 0, **stored}  # Both fields are optional.
        return cls(
            cursor=checked_entry_id(stored, "cursor"),
            position=checked_field(stored, "position", lambda value: isinstance(value, int), "a number of entries"),
            clock=checked_time(stored, "clock"),
            partial_until=checked_time(stored, "partial_until"),
            includes_lost_until=checked_time(stored, "includes_lost_until"),
            includes_lost_records=checked_field(stored, "includes_lost_records", is_number, "a number of records"),
        )


def checked_entry_id(stored: Mapping[str, Any], name: str) -> Any:
    def is_entry_id(value: object) -> bool:
        if not isinstance(value, str) or not re.fullmatch("[0-9]{1,20}(-[0-9]{1,20})?", value):
            return False
        return all(int(part) < 2**64 for part in value.split("-"))

    return checked_field(stored, name, is_entry_id, "the id of an entry")


def checked_time(stored: Mapping[str, Any], name: str) -> Any:
    def is_time(value: object) -> bool:
        return isinstance(value, int) and 0 <= value <= LATEST_MS

    return checked_field(stored, name, is_time, f"a number of milliseconds from 0 to {LATEST_MS}")


def _decoded(value: bytes) -> int | str:
    """Convert a field of the checkpoint's hash to an integer, or to text if it is no integer."""
    try:
        return int(value)
    except ValueError:
        return value.decode(errors="replace")


class Checkpoints:
    """The stored state of one query."""

    def __init__(
        self, lease: Lease, query: Query, classes: Iterable[type], retention: Duration | None, max_open: int
    ) -> None:
        if not isinstance(query, Query):
            raise TypeError(f"query must be the result of Stream(...).window(...).agg(...), not {type(query).__name__}")
        if query.windowed.stream.arrival is not None:
            raise ValueError("arrival must not be set: for Redis, it is the time in the entry's id")
        self._lease = lease
        self._query = query
        self._max_open = integer("max_open", max_open, 1, sys.maxsize)
        self._loads = restricted_loader(classes)
        self._retention_ms = None if retention is None else round(1000 * duration("retention", retention))
        #: Whether ``trim`` has withdrawn an earlier retention of this name since the latest ``load``.
        self._has_withdrawn = False
        #: The warnings about changed aggregates. At its start, a collector restores a checkpoint up to three times: as a
        #: standby, from Redis, and from its table.
        self._logged: set[str] = set()
        self.key = lease.key
        self.interval_s = SAVE_EVERY_S
        self.reset_command = lease.reset_command
        #: Whether ``Table.follow`` saved the checkpoint that the latest ``load`` has found.
        self.is_followed = False
        #: How far this collector or another collector is known to have read, before this collector next takes over.
        self.furthest = StreamPosition()

    def empty(self) -> tuple[Engine, StreamPosition]:
        engine = Engine(self._query, self._max_open, stamped=True, field_stamps=FieldStamps.for_query(self._query))
        return engine, StreamPosition()

    def load(self) -> Steps[tuple[Engine, StreamPosition]]:
        self._has_withdrawn = False
        names = ["version", "position", "clock", "partial_until", "includes_lost_until", "includes_lost_records"]
        fields = yield from self._lease.run(scripts.LOAD, "state", "cursor", "followed", *names)
        state, cursor, followed, *numbers = fields
        self.is_followed = cursor is not None and followed == cursor
        stored = {name: _decoded(value) for name, value in zip(names, numbers, strict=True) if value is not None}
        if "version" not in stored:
            return self.empty()
        if cursor is not None:
            stored["cursor"] = cursor.decode(errors="replace")
        try:
            return self.restore(stored, state)
        except Damage as damage:
            raise DamagedState(self._lease.describe_damage(str(damage))) from None

    def note_read(self, reached: StreamPosition) -> None:
        """Remember that a collector has read this far."""
        if reached.position >= self.furthest.position:
            self.furthest = reached

    def watch(self) -> Steps[None]:
        """Remember the position of another collector's checkpoint, so that a scan's standby notices if Redis loses it."""
        if not isinstance(self._query, ScanDefinition):
            return
        names = ["cursor", "position", "clock", "partial_until"]
        values = yield from self._lease.run(scripts.LOAD, *names)
        stored = {name: _decoded(value) for name, value in zip(names, values, strict=True) if value is not None}
        with suppress(Damage):  # There may be no checkpoint yet. ``load`` reports a damaged checkpoint.
            self.note_read(StreamPosition.parse(stored))

    def restore(self, stored: Mapping[str, Any], state: bytes) -> tuple[Engine, StreamPosition]:
        """Open a checkpoint of Redis or of a table. ``stored`` contains its version and its position. Raises ``Damage``."""
        engine, _ = self.empty()
        version = checked_field(stored, "version", lambda value: isinstance(value, int | float), "a number")
        if version > VERSION:
            raise InvalidState(
                f"{self._lease.key} has format version {version}, but this flocktime reads only up to version {VERSION}: "
                "upgrade flocktime"
            )
        reached = StreamPosition.parse(stored)
        if not is_intact(state):
            raise Damage("the state is missing or incomplete, or its checksum does not match")
        began = monotonic()
        try:
            runs.restore(engine, state, self._loads, self._logged)
        except InvalidState as error:
            error.add_note(f"To start without a state, pass another name, or run: {self.reset_command}")
            error.add_note("If you have changed the query, also store its results in a new table")
            raise
        self._lease.outlast(monotonic() - began)
        return engine, reached

    def state_of(self, engine: Engine) -> bytes:
        began = monotonic()
        state = runs.save(engine, repeat=False)
        # Load the state once, so that a class that is missing from ``classes`` fails now instead of at the next restart.
        decode(state, self._loads)
        cost_s = monotonic() - began
        # The pause is twenty times the duration of a save, so that saving takes only about 5 % of the collector's time.
        self.interval_s = max(SAVE_EVERY_S, min(20 * cost_s, LONGEST_PAUSE_S))
        self._lease.outlast(cost_s)
        return state

    def save(self, state: bytes, reached: StreamPosition, **marks: str) -> Steps[None]:
        fields = {"version": VERSION, "state": state, **asdict(reached), **marks}
        yield from self._lease.run_as_owner(scripts.SAVE, *chain.from_iterable(fields.items()))

    def check_result(self, value: dict[str, object]) -> None:
        """Raise ``InvalidState`` if a result contains a class that is missing from ``classes``.

        A checkpoint contains a result only while that result waits for a slow sink, or while a later pane can still replace it.
        Without this early check, a missing class could therefore go unnoticed until the collector is under load.
        """
        decode(encode(value), self._loads)

    def trim(self) -> Steps[None]:
        """Publish this query's retention, and trim by the longest retention of the stream's queries.

        Publishing it together with the lease would let a collector that is then refused replace its predecessor's retention.
        """
        if self._retention_ms is None:
            if not self._has_withdrawn:
                yield from self._lease.run_as_owner(scripts.WITHDRAW)
                self._has_withdrawn = True
            return
        reply = yield from self._lease.run_as_owner(scripts.TRIM, self._retention_ms)
        claimant, longest_ms, slowest, overdue_ms = reply
        if longest_ms > self._retention_ms:
            self._lease.warn(
                "Redis keeps the entries for %.15g s instead of %.15g s, because the group %r has that longer retention. "
                "If that is intended, pass the same retention to both queries",
                longest_ms / 1000,
                self._retention_ms / 1000,
                claimant.decode(errors="replace"),
                every_s=math.inf,
            )
        group = slowest.decode(errors="replace")
        if overdue_ms > _OVERDUE_MS and group != self._lease.group:
            self._lease.warn(
                "the stream cannot be trimmed, because the group %r still needs old entries. If it is retired, run: %s",
                group,
                shlex.join(["redis-cli", "XGROUP", "DESTROY", self._lease.stream, group]),
                every_s=3600,
            )
