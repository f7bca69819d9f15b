"""The promise: a call gives the same result and the same live rows as on plain tables, or it is refused and changes nothing.

The exceptions are the limits that the docstring of ``flocktime.integrations.replication.django`` states.
"""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum
from typing import TYPE_CHECKING, Any

from django.db import IntegrityError
from django.db.models import ProtectedError, RestrictedError

from flocktime.integrations.replication import ReplicationError
from tests.orms.django_twin.schemas import ASSIGNING_ACTIONS, DEFAULT_KEY, Reference, Rows, Schema

if TYPE_CHECKING:
    from tests.orms.django_twin.calls import Call
    from tests.orms.django_twin.databases import Effect


class Verdict(Enum):
    SAME = "same"
    REFUSED = "refused"
    REFERS_TO_TOMBSTONE = "limit: a foreign key accepts a tombstone"
    TOMBSTONE_PROTECTS = "limit: a tombstone protects a plain parent"
    TOMBSTONE_BLOCKS_CASCADE = "limit: a tombstone blocks a cascade between plain models"
    AS_ON_SQLITE = "limit: the server's own result depends on the order of its steps"
    FAILS_IN_OUR_ORDER = "limit: a foreign key between deleted rows is checked too early"


class Difference(Exception):
    """The promise is broken."""


def judge(schema: Schema, call: Call, ours: Effect, plain: Effect) -> Verdict:
    """Raises ``Difference`` unless the effects agree, or a stated limit explains why they do not."""
    if ours.error is not None and ours.after != ours.before:
        raise Difference(f"{ours.error!r} was raised after rows had changed")
    _check_replication(schema, ours)
    if type(ours.error).__name__ != type(plain.error).__name__:
        return _explain(schema, call, ours, plain)
    if live(ours.after) != plain.after:
        raise Difference(f"the live rows differ: {list(_unequal_rows(live(ours.after), plain.after))}")
    if _counts(ours.result) != _counts(plain.result) and not _has_arbitrary_count(schema, call, ours, plain):
        raise Difference(f"the result is {ours.result} instead of {plain.result}")
    if ours.error is None and ours.signals != plain.signals:
        raise Difference(f"the signals are {ours.signals} instead of {plain.signals}")
    return Verdict.SAME


def judge_by_sqlite(schema: Schema, call: Call, ours: Effect, on_sqlite: Effect) -> Verdict:
    """Judge a call that differs from a server's plain twin, by a plain twin on SQLite. Raises ``Difference``.

    MariaDB checks foreign keys and evaluates subqueries while it deletes, and PostgreSQL checks ``DB_SET_DEFAULT`` at once. Their
    results can therefore depend on the order of the rows. SQLite selects the rows first, and checks foreign keys last.
    """
    is_undone = type(ours.error) is IntegrityError and ours.after == ours.before
    if is_undone and _deletes_both_ends(schema, on_sqlite):
        return Verdict.FAILS_IN_OUR_ORDER
    judge(schema, call, ours, on_sqlite)
    return Verdict.AS_ON_SQLITE


def live(rows: Rows) -> Rows:
    """The rows as a plain twin would store them."""
    return {
        name: {key: _data(row) for key, row in table.items() if not row.get("deleted")} for name, table in rows.items()
    }


def _data(row: dict[str, Any]) -> dict[str, Any]:
    return {column: value for column, value in row.items() if column != "deleted" and not column.startswith("sync_")}


def _unequal_rows(ours: Rows, plain: Rows) -> Iterator[str]:
    for name in ours:
        for key in sorted({*ours[name], *plain[name]}):
            if ours[name].get(key) != plain[name].get(key):
                yield f"{name} has {ours[name].get(key)} instead of {plain[name].get(key)}"


def _counts(result: Any) -> Any:
    """Django lists a model without deleted rows only if it takes a shortcut."""
    if isinstance(result, tuple):
        total, by_model = result
        return total, {label: count for label, count in by_model.items() if count}
    return result


def _has_arbitrary_count(schema: Schema, call: Call, ours: Effect, plain: Effect) -> bool:
    """SQLite and MariaDB do not count a selected row if the ``DB_CASCADE`` of another selected row reaches it first."""
    if not call.kind.startswith("delete by") or call.table not in _cascaded_tables(schema, call.table):
        return False
    return plain.result[0] < ours.result[0] <= len(_deleted_keys(plain, call.table))


def _cascaded_tables(schema: Schema, table: str) -> set[str]:
    """The tables that ``DB_CASCADE`` reaches from this table."""
    reached, waiting = set(), [table]
    while waiting:
        for reference in schema.children_of(waiting.pop()):
            if reference.action == "DB_CASCADE" and reference.child not in reached:
                reached.add(reference.child)
                waiting.append(reference.child)
    return reached


def _check_replication(schema: Schema, ours: Effect) -> None:
    """Other databases must learn of each change, so no row may vanish or change without a greater version."""
    for name, table in schema.tables.items():
        if not table.is_replicated:
            continue
        for key, old in ours.before[name].items():
            new = ours.after[name].get(key)
            if new is None:
                raise Difference(f"{name} {key} was removed without a tombstone")
            changed = [column for column in ("deleted", *_data(old)) if old[column] != new[column]]
            if old["deleted"] and new != old and not _makes_room(schema, name, changed):
                raise Difference(f"the tombstone {name} {key} was written again")
            if not changed:
                continue
            if new["sync_position"] is not None:
                raise Difference(f"{name} {key} changed, but changes() would not return it")
            versions = ["sync_version"]
            if table.by_column:
                versions += [f"sync_version_{column}" for column in changed]
            for version in versions:
                if new[version] <= old[version]:
                    raise Difference(f"{name} {key} changed without a greater {version}")


def _makes_room(schema: Schema, table: str, changed: list[str]) -> bool:
    """A tombstone changes only to give up a unique value, or a reference to a plain parent."""
    allowed = {"code"}
    for reference in schema.parents_of(table):
        if reference.is_unique or not schema.tables[reference.parent].is_replicated:
            allowed.add(reference.column)
    return bool(changed) and allowed.issuperset(changed)


def _explain(schema: Schema, call: Call, ours: Effect, plain: Effect) -> Verdict:
    """Find the reason why only one side has raised an error, or why the errors differ."""
    if isinstance(ours.error, ReplicationError):
        return Verdict.REFUSED
    if ours.error is None and type(plain.error) is IntegrityError and _accepts_tombstone(schema, call, ours):
        return Verdict.REFERS_TO_TOMBSTONE
    if isinstance(ours.error, ProtectedError) and "because tombstones of" in str(ours.error):
        is_required = any(not each.is_nullable for each in _released_references(schema, ours, plain))
        if is_required or type(plain.error) is IntegrityError:
            return Verdict.TOMBSTONE_PROTECTS
    if type(ours.error) is IntegrityError:
        for reference in _released_references(schema, ours, plain):
            if not reference.is_nullable:
                return Verdict.TOMBSTONE_PROTECTS
            if _is_cascaded_by_database(schema, reference.parent):
                return Verdict.TOMBSTONE_BLOCKS_CASCADE
    raise Difference(f"the error is {ours.error!r} instead of {plain.error!r}")


def _accepts_tombstone(schema: Schema, call: Call, ours: Effect) -> bool:
    """Whether live rows now refer to tombstones, and only through ``DO_NOTHING`` or through an assigned value."""
    rows = live(ours.after)
    is_stated = []
    for reference in schema.references:
        if not reference.has_constraint:
            continue
        for row in rows[reference.child].values():
            parent = row[reference.column]
            if parent is not None and parent not in rows[reference.parent]:
                is_default = reference.action in ASSIGNING_ACTIONS and parent == DEFAULT_KEY
                is_stated.append(reference.action == "DO_NOTHING" or is_default or call.kind.startswith("update"))
    return bool(is_stated) and all(is_stated)


def _released_references(schema: Schema, ours: Effect, plain: Effect) -> Iterator[Reference]:
    """The foreign keys by which tombstones would refer to plain rows that the twin has deleted."""
    for reference in schema.references:
        if schema.tables[reference.child].is_replicated and not schema.tables[reference.parent].is_replicated:
            deleted = _deleted_keys(plain, reference.parent)
            for key, row in ours.before[reference.child].items():
                if key not in plain.after[reference.child] and row[reference.column] in deleted:
                    yield reference


def _deletes_both_ends(schema: Schema, plain: Effect) -> bool:
    """Whether the call deletes a plain parent, and also a child that prevents this deletion for as long as the child exists."""
    for reference in schema.references:
        if schema.tables[reference.parent].is_replicated or reference.action not in ("DO_NOTHING", "DB_SET_DEFAULT"):
            continue
        parents = _deleted_keys(plain, reference.parent)
        for key in _deleted_keys(plain, reference.child):
            if plain.before[reference.child][key][reference.column] in parents:
                return True
    return False


def _deleted_keys(plain: Effect, table: str) -> set[int]:
    return plain.before[table].keys() - plain.after[table].keys()


def _is_cascaded_by_database(schema: Schema, table: str) -> bool:
    cascades = [each for each in schema.parents_of(table) if each.action == "DB_CASCADE"]
    return any(not schema.tables[each.parent].is_replicated for each in cascades)


def actions_that_ran(schema: Schema, ours: Effect) -> set[str]:
    """The ``on_delete`` actions that stopped the call, or that applied to a child of a new tombstone."""
    if isinstance(ours.error, ProtectedError):
        return {"PROTECT"}
    if isinstance(ours.error, RestrictedError):
        return {"RESTRICT"}
    before, after = live(ours.before), live(ours.after)
    actions = set()
    for reference in schema.references:
        if not schema.tables[reference.parent].is_replicated or reference.action in ("PROTECT", "RESTRICT"):
            continue
        deleted = before[reference.parent].keys() - after[reference.parent].keys()
        for key, row in before[reference.child].items():
            is_deleted = key not in after[reference.child]
            if row[reference.column] in deleted and is_deleted == reference.action.endswith("CASCADE"):
                actions.add(reference.action)
    return actions
