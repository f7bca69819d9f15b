"""``sync_by_column`` in Django: an object remembers its stored values, so that ``save()`` assigns only the changed fields."""

# mypy: disable-error-code="import-untyped, misc"
# Django has no type hints.

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from copy import deepcopy
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Any, ClassVar, Final, NamedTuple
from uuid import UUID

from django.db import connections, models
from django.db.models.fields.files import FieldFile
from django.db.models.fields.related_descriptors import ForeignKeyDeferredAttribute

from flocktime import Timestamp
from flocktime.integrations.replication._django.versions import outdate_versions, outdated_versions, raised_versions

_IMMUTABLE: Final = frozenset(
    {type(None), bool, int, float, str, bytes, Decimal, UUID, date, datetime, time, timedelta, Timestamp}
)


class _Stored(NamedTuple):
    """What an object knows about its row. It is replaced and never changed, because copies of the object share it."""

    alias: str
    key: Any
    #: A copy of each value, or the ``_Write`` that contains it, by ``attname``.
    values: Mapping[str, Any]


@dataclass
class _Write:
    """Values that were saved in a transaction. After a rollback, the next ``save()`` has to write them again."""

    values: Mapping[str, Any]
    is_committed: bool = False

    def commit(self) -> None:
        self.is_committed = True


class TrackingModel(models.Model):
    """The part of ``ReplicatedModel`` that tracks changes. It does nothing unless the model has cell versions."""

    _sync_cells: ClassVar[Mapping[str, Any]] = {}

    class Meta:
        abstract = True

    @classmethod
    def from_db(cls, db: str, *args: Any, **kwargs: Any) -> Any:
        row = super().from_db(db, *args, **kwargs)
        if cls._sync_cells:
            row._state.sync_stored = _Stored(db, _key(row), _copies(row, cls._sync_cells))
        return row

    def refresh_from_db(self, using: str | None = None, fields: Any = None, *args: Any, **kwargs: Any) -> None:
        if not self._sync_cells:
            super().refresh_from_db(using, fields, *args, **kwargs)
            return
        if fields is not None and (fields := list(fields)):
            fields += outdated_versions(self)  # one query loads them all
        super().refresh_from_db(using, fields, *args, **kwargs)
        _remember(self, self._state.db, _copies(self, attnames(self, fields)))

    def _save_table(  # noqa: PLR0917
        self,
        raw: bool = False,
        cls: Any = None,
        force_insert: Any = False,
        force_update: bool = False,
        using: Any = None,
        update_fields: Any = None,
    ) -> Any:
        is_updated = super()._save_table(raw, cls, force_insert, force_update, using, update_fields)
        if self._sync_cells:
            written = attnames(self, update_fields)
            if is_updated:
                written = _changed(self, using, {name: self.__dict__.get(name) for name in written})
                outdate_versions(self)
            remember_write(self, using, written)
        return is_updated

    def _do_update(self, base_qs: Any, using: str, pk_val: Any, values: Any, *args: Any, **kwargs: Any) -> Any:
        if self._sync_cells:
            data = {field.attname: value for field, _, value in values if field.attname in self._sync_cells}
            changed = _changed(self, using, data)
            assigned = {name: data[name] for name in changed}
            if changed:
                assigned |= raised_versions(type(self), changed)
            values = [(self._meta.get_field(name), None, value) for name, value in assigned.items()]
        return super()._do_update(base_qs, using, pk_val, values, *args, **kwargs)


class TrackingQuerySet(models.QuerySet):
    """The part of ``ReplicatedQuerySet`` that tells objects what a bulk operation has stored."""

    def bulk_create(self, objs: Any, batch_size: Any, ignore_conflicts: bool, *args: Any, **kwargs: Any) -> Any:
        rows = super().bulk_create(objs, batch_size, ignore_conflicts, *args, **kwargs)
        if _has_cells(self.model) and not ignore_conflicts:
            for row in rows:
                remember_write(row, self.db, self.model._sync_cells)
        return rows

    def bulk_update(self, objs: Any, fields: Any, *args: Any, **kwargs: Any) -> Any:
        if not _has_cells(self.model):
            return super().bulk_update(objs, fields, *args, **kwargs)
        rows = list(objs)
        count = super().bulk_update(rows, fields, *args, **kwargs)
        for row in rows:
            remember_write(row, self.db, attnames(row, fields))
        return count


class _TrackedReference(ForeignKeyDeferredAttribute):
    """``add()`` of a reverse manager assigns a foreign key and updates the row, so the stored value is then unknown."""

    def __set__(self, row: Any, value: Any) -> None:
        name, stored = self.field.attname, getattr(row._state, "sync_stored", None)
        if stored is not None and row.__dict__.get(name) != value:
            known = {each: old for each, old in stored.values.items() if each != name}
            row._state.sync_stored = stored._replace(values=known)
        super().__set__(row, value)


def track_references(model: Any) -> None:
    """Let ``save()`` write each foreign key that has had another value since it was loaded."""
    for field in model._meta.concrete_fields:
        if field.descriptor_class is ForeignKeyDeferredAttribute:
            setattr(model, field.attname, _TrackedReference(field))


def _has_cells(model: Any) -> bool:
    """In a migration, the queryset may belong to a historical model, which lacks the attribute."""
    return bool(getattr(model, "_sync_cells", None))


def attnames(row: Any, names: Collection[str] | None) -> list[str]:
    """The fields with a cell version among these names. ``None`` stands for all fields."""
    if names is None:
        return list(row._sync_cells)
    return [each for each in row._sync_cells if each in names or row._meta.get_field(each).name in names]


def _key(row: Any) -> Any:
    return [row.__dict__.get(field.attname) for field in row._meta.pk_fields]


def _stored_values(row: Any, alias: str) -> Mapping[str, Any]:
    """Nothing is known about the row of another key or database."""
    stored: _Stored | None = getattr(row._state, "sync_stored", None)
    if stored is None or row._state.adding or (stored.alias, stored.key) != (alias, _key(row)):
        return {}
    return stored.values


def _remember(row: Any, alias: str, values: Mapping[str, Any]) -> None:
    row._state.sync_stored = _Stored(alias, _key(row), {**_stored_values(row, alias), **values})


def remember_write(row: Any, alias: str, names: Collection[str]) -> None:
    """Note that the object's values of these fields have been written."""
    if not names:
        return
    connection, write = connections[alias], _Write(_copies(row, names))
    if connection.in_atomic_block and not connection.atomic_blocks[-1]._from_testcase:
        connection.on_commit(write.commit)
    elif connection.in_atomic_block or connection.get_autocommit():
        write.commit()
    _remember(row, alias, dict.fromkeys(names, write))


def _changed(row: Any, alias: str, values: Mapping[str, Any]) -> list[str]:
    """The names of the values that may differ from the stored values."""
    stored, changed = _stored_values(row, alias), []
    for name, value in values.items():
        known = stored
        if isinstance(write := stored.get(name), _Write):
            known = write.values if write.is_committed else {}
        if name not in known or _is_computed(value) or not _is_same(known[name], _comparable(row, name, value)):
            changed.append(name)
    return changed


def _copies(row: Any, names: Iterable[str]) -> dict[str, Any]:
    """The loaded values of these fields, safe from changes in place."""
    loaded, copies = row.__dict__, {}
    for name in names:
        if name not in loaded:
            continue
        if type(value := loaded[name]) in _IMMUTABLE:
            copies[name] = value
        elif not _is_computed(value):
            copies[name] = deepcopy(_comparable(row, name, value))
    return copies


def _is_computed(value: Any) -> bool:
    """Whether only the database knows the value. The ellipsis stands for an outdated ``TimestampField``."""
    return value is ... or hasattr(value, "resolve_expression")


def _comparable(row: Any, attname: str, value: Any) -> Any:
    """The objects of a custom field may have no ``__eq__``, so they are compared in the form that the database gets."""
    if type(value) in _IMMUTABLE:
        return value
    if isinstance(value, FieldFile):
        return value.name
    if isinstance(value, memoryview):
        return bytes(value)
    return row._meta.get_field(attname).get_prep_value(value)


def _is_same(old: Any, new: Any) -> bool:
    """Like ``==``, except that ``true`` differs from ``1``, as it does in JSON."""
    if isinstance(old, dict) and isinstance(new, dict):
        return old.keys() == new.keys() and all(_is_same(old[key], new[key]) for key in old)
    if isinstance(old, list) and isinstance(new, list):
        return len(old) == len(new) and all(map(_is_same, old, new))
    return (old == new) is True and isinstance(old, bool) == isinstance(new, bool)
