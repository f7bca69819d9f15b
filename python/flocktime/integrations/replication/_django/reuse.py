"""``sync_hide_deleted`` in Django: a write may use the key or a unique value of a tombstone.

A write first runs as it is. Only if the database rejects it are the tombstones in its way looked up, and the write is repeated.
"""

# mypy: disable-error-code="import-untyped, misc"
# Django has no type hints.

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext, suppress
from functools import cache, partial
from typing import Any, Final

from django.db import DataError, IntegrityError, connections, models, transaction
from django.db.models import Q

from flocktime.integrations.replication._batch import ReplicationError
from flocktime.integrations.replication._django.hiding import hides
from flocktime.integrations.replication._django.table import ModelTable, takes_spare_values
from flocktime.integrations.replication._django.unique import Unique, Values, is_expression, uniques_of
from flocktime.integrations.replication._django.versions import outdate_versions, raised_versions, version_names
from flocktime.integrations.replication._spares import spare_cells

#: One query tells whether a tombstone is in the way of so many rows.
_CHECKED_ROWS: Final = 50


class ReusingQuerySet(models.QuerySet):
    """The part of ``ReplicatedQuerySet`` that moves tombstones out of the way. ``save()`` and bulk operations end up here."""

    def update(self, **values: Any) -> Any:
        write = partial(super().update, **values)
        if not hides(self.model):
            return write()
        return _update(self, {self.model._meta.get_field(name): value for name, value in values.items()}, write)

    def _update(self, values: Any, *args: Any, **kwargs: Any) -> Any:
        write = partial(super()._update, values, *args, **kwargs)
        if not hides(self.model):
            return write()
        return _update(self, {field: value for field, _, value in values}, write)

    def _insert(self, objs: Any, fields: Any, **options: Any) -> Any:
        insert = partial(super()._insert, fields=fields, **options)
        if not hides(self.model):
            return insert(objs)
        self._for_write = True
        tombstones = _Tombstones(self.model, options.get("using") or self.db)
        uniques = [each for each in uniques_of(self.model) if set(each.fields) <= set(fields)]
        plainly, carefully = partial(insert, objs), partial(_insert_among, tombstones, uniques, objs, insert)
        return _write(tombstones.table, uniques, plainly, carefully, fails_at_once=options.get("on_conflict") is None)


def _write[T](
    rows: Any, uniques: Sequence[Unique], plainly: Callable[[], T], carefully: Callable[[], T], *, fails_at_once: bool
) -> T:
    if not uniques:
        return plainly()
    alias = rows.db
    if fails_at_once and not any(each.is_deferred for each in uniques):
        try:
            with nullcontext() if connections[alias].get_autocommit() else transaction.atomic(alias):
                return plainly()
        except IntegrityError:
            pass  # If no tombstone is the cause, the second attempt raises the same error.
    with transaction.atomic(alias), _locking_at_first_query(rows.model, alias):
        return carefully()


def _locking_at_first_query(model: Any, alias: str) -> Any:
    """Take SQLite's write lock as late as possible. A field's ``pre_save`` may read, or write through another connection."""
    lock_once = cache(partial(model._lock_sqlite, alias))

    def lock_and_execute[T](execute: Callable[..., T], *query: Any) -> T:
        lock_once()
        return execute(*query)

    return connections[alias].execute_wrapper(lock_and_execute)


def _update[T](rows: Any, assigned: Values, write: Callable[[], T]) -> T:
    rows._for_write = True
    uniques = [each for each in uniques_of(rows.model) if any(field in assigned for field in each.inputs)]

    def carefully() -> T:
        tombstones, updated = _Tombstones(rows.model, rows.db), _after_update(rows, uniques, assigned)
        keys, values = list(updated), list(updated.values())
        for at in tombstones.suspects(uniques, values):
            for unique, holder in tombstones.holders(uniques, values[at]):
                if holder == keys[at] or unique.excludes(rows.db, values[at]):
                    continue
                if not tombstones.free(unique, holder):
                    raise tombstones.refusal(unique, holder)
        return write()

    return _write(rows, uniques, write, carefully, fails_at_once=True)


def _after_update(rows: Any, uniques: Sequence[Unique], assigned: Values) -> dict[Any, Values]:
    """The values that the rows will have in these constraints, by key."""
    constants = {field: value for field, value in assigned.items() if not is_expression(value)}
    for field, value in constants.items():
        if isinstance(value, models.Model):
            constants[field] = value.prepare_database_save(field)
    read = list({field for each in uniques for field in each.inputs if field not in constants})
    stored = rows.values_list("pk", *(assigned.get(field, field.attname) for field in read))
    return {key: constants | dict(zip(read, values, strict=True)) for key, *values in stored}


def _insert_among(tombstones: _Tombstones, uniques: Sequence[Unique], rows: Sequence[Any], insert: Any) -> list[Any]:
    """Returns what ``insert`` would return: the values of its ``returning_fields`` for each row."""
    options = insert.keywords
    if options.get("raw"):
        values = [{field: getattr(row, field.attname) for field in options["fields"]} for row in rows]
    else:
        values = [{field: field.pre_save(row, True) for field in options["fields"]} for row in rows]
    replacing = set()
    for at in tombstones.suspects(uniques, values):
        try:
            if tombstones.make_room(uniques, rows[at], values[at]):
                replacing.add(at)
        except IntegrityError:
            # A live row is in the way too. The INSERT skips such a row if it ignores conflicts.
            if options.get("on_conflict") is None:
                raise
    remaining = [row for at, row in enumerate(rows) if at not in replacing]
    inserted = iter(insert(remaining) if remaining else [])
    returned = [field.attname for field in options.get("returning_fields") or ()]
    if not returned:
        return []
    stored = tombstones.table.values_list(*returned)
    return [stored.get(pk=row.pk) if at in replacing else next(inserted, ()) for at, row in enumerate(rows)]


class _Tombstones:
    """The tombstones of a model in one database."""

    def __init__(self, model: Any, alias: str) -> None:
        self.alias, self._meta = alias, model._meta
        self.table = model.all_objects.using(alias).order_by()
        self._rows = self.table.filter(deleted=True)

    def suspects(self, uniques: Sequence[Unique], rows: Sequence[Values]) -> Iterator[int]:
        """The indexes of the rows that may collide with a tombstone."""
        for first in range(0, len(rows), _CHECKED_ROWS):
            group = rows[first : first + _CHECKED_ROWS]
            collisions = [each.collision(values) for values in group for each in uniques]
            if self._rows.filter(Q(*collisions, _connector=Q.OR)).exists():
                yield from range(first, first + len(group))

    def holders(self, uniques: Sequence[Unique], values: Values) -> Iterator[tuple[Unique, Any]]:
        """Each constraint in which a tombstone holds these values, with the key of the tombstone."""
        for unique in uniques:
            for key in self._rows.filter(unique.collision(values)).values_list("pk", flat=True):
                yield unique, key

    def make_room(self, uniques: Sequence[Unique], row: Any, values: Values) -> bool:
        """Free the values of a new object. Returns true if it has replaced a tombstone instead, and needs no INSERT."""
        for unique, key in self.holders(uniques, values):
            if self.free(unique, key):
                continue
            is_same_key = set(unique.fields) == set(self._meta.pk_fields)
            has_arbitrary_key = self._meta.auto_field is not None or callable(self._meta.pk.default)
            if not is_same_key and not has_arbitrary_key:
                raise self.refusal(unique, key)
            return self._replace(key, row, values)
        return False

    def _replace(self, key: Any, row: Any, values: Values) -> bool:
        kept = {*version_names(row), *(field.name for field in self._meta.pk_fields)}
        assigned = {field.attname: value for field, value in values.items() if field.name not in kept}
        with transaction.atomic(self.alias):
            if not self._rows.filter(pk=key).update(**assigned):
                return False  # another transaction has been faster
        row.pk = key
        outdate_versions(row)
        return True

    def free(self, unique: Unique, key: Any) -> bool:
        """Change one cell of a tombstone, so that it leaves its place in a constraint. Returns false if no cell can change."""
        table = ModelTable(self._meta.model, self.alias)
        for values in self._spares(table, unique):
            if unique.is_deferred and None not in values.values() and self.table.filter(**values).exists():
                continue  # the database would refuse this value only at the commit
            with suppress(IntegrityError, DataError), table.savepoint():
                # The model's own update() would move further tombstones out of the way of this one.
                models.QuerySet.update(self._rows.filter(pk=key), **values, **raised_versions(table.model, values))
                return True
        return False

    def _spares(self, table: ModelTable, unique: Unique) -> Iterator[dict[str, Any]]:
        fixed = {*table.keys, *table.referenced_columns()}
        fields = {field.column: field for field in unique.fields if field.column not in fixed}
        columns = {column.name: column for column in table.columns}
        for name, value in spare_cells([columns[name] for name in fields]):
            is_usable = unique.are_nulls_distinct if value is None else takes_spare_values(fields[name])
            if is_usable:
                yield {fields[name].attname: value}

    def refusal(self, unique: Unique, key: Any) -> ReplicationError:
        names = ", ".join(field.name for field in unique.fields)
        return ReplicationError(
            f"the tombstone {key!r} of {self._meta.label} holds this unique value of {names}, and has no spare value to take "
            "instead. Restore or change the tombstone through all_objects, or make one of these fields nullable"
        )
