"""The version fields of a Django model, and the values that a write gives them."""

# mypy: disable-error-code="import-untyped, misc"
# Django has no type hints.

from __future__ import annotations

from collections.abc import Iterable
from functools import cache
from typing import TYPE_CHECKING, Any

from django.db import models

from flocktime._common.clock_methods import successor
from flocktime.integrations._shared.columns import random_node
from flocktime.integrations.django import _OUTDATED, NowAfter, TimestampField, _SetByDatabase
from flocktime.integrations.replication._merging import written_together
from flocktime.integrations.replication._rules import POSITION, VERSION, cell_version, clock_of

if TYPE_CHECKING:
    from flocktime import Clock


class _Internal(TimestampField):
    """Migrations contain a plain ``TimestampField`` in place of this field."""

    def deconstruct(self) -> Any:
        name, _, args, kwargs = super().deconstruct()
        return name, "flocktime.integrations.django.TimestampField", args, kwargs

    def clone(self) -> Any:
        return TimestampField(**self.deconstruct()[3])


class RowVersion(_Internal):
    """A field with ``auto_now`` that takes the clock from its model."""

    def _sets_itself(self) -> bool:
        return self._allows_auto_now()

    def _clock_for(self, row: Any) -> Clock:
        return clock_of(type(row))


class CellVersion(_Internal):
    """The version of another field. An INSERT copies the row's version, and an UPDATE uses ``raised_versions``."""

    def pre_save(self, model_instance: Any, add: bool) -> Any:
        if not self._allows_auto_now():
            return super().pre_save(model_instance, add)
        if not add:
            return None
        setattr(model_instance, self.attname, model_instance.sync_version)
        return model_instance.sync_version


class _Raised(NowAfter):
    """The new version of the row. Its assigned cells get it too, so that they win or lose together against another statement."""

    def __init__(self, parameters: tuple[bytes, ...]) -> None:
        self._field, self._shared = VERSION, parameters

    def _parameters(self) -> tuple[bytes, ...]:
        return self._shared


def is_replicated(model: Any) -> bool:
    """Whether this is a replicated model that is not abstract."""
    return hasattr(model, "_sync_model")


def add_cell_versions(model: Any) -> None:
    """Add a version field for each replicated field. ``_sync_cells`` then contains them by that field's ``attname``."""
    meta, cells = model._meta, {}
    for field in meta.concrete_fields:
        if field in meta.pk_fields or field.generated or field.name in (VERSION, POSITION):
            continue
        # The name of a field must not contain two underscores in a row, as it would for Django's own _order.
        name, column = cell_version(field.attname.lstrip("_")), cell_version(field.column)
        cell = CellVersion(null=True, serialize=False, db_column=None if column == name else column)
        model.add_to_class(name, cell)
        setattr(model, name, _SetByDatabase(cell))
        cells[field.attname] = cell
    model._sync_cells = cells


@cache
def _constraints(model: Any) -> list[set[str]]:
    """The ``attname`` of the fields with a cell version, for each constraint."""
    meta = model._meta.concrete_model._meta
    groups = [*meta.unique_together]
    for each in meta.constraints:
        if isinstance(each, models.CheckConstraint):
            groups.append(models.Q(each.condition).referenced_base_fields)
        elif isinstance(each, models.UniqueConstraint):
            groups.append(each.fields or models.Q(*each.expressions).referenced_base_fields)
    return [
        {meta.get_field(name).attname for name in names if name != "pk"} & model._sync_cells.keys() for names in groups
    ]


def raised_versions(model: Any, attnames: Iterable[str]) -> dict[str, Any]:
    """What an UPDATE of these fields must also assign, by the name of the field."""
    now = clock_of(model)._now_automatic().to_bytes()
    version, cells = _Raised((now, random_node(), now)), model._sync_cells
    written = written_together(attnames, _constraints(model)) if cells else ()
    names = [cell.name for attname, cell in cells.items() if attname in written]
    # The row's version comes last, because on MySQL an assignment sees the results of the earlier ones.
    return {POSITION: None} | dict.fromkeys([*names, VERSION], version)


def version_names(model: Any) -> list[str]:
    """The names of all version fields."""
    return [VERSION, *(cell.name for cell in model._sync_cells.values())]


def outdate_versions(row: Any) -> None:
    """Let the object load its versions anew when they are next read."""
    row.__dict__.update(dict.fromkeys(version_names(row), _OUTDATED))


def outdated_versions(row: Any) -> list[str]:
    """The names of the versions that the object has to load anew."""
    return [name for name in version_names(row) if row.__dict__.get(name) is _OUTDATED]


def set_versions_of_fixture(sender: Any, instance: Any, raw: bool, using: str, **_: Any) -> None:
    """``loaddata`` saves fields as they are. A fixture that replaces a row is a write like any other.

    A new row gets just more than the fixture's version. So an edited fixture wins against the row that it was dumped from, and
    an old backup does not win against later writes.
    """
    if not raw:
        return
    sender._lock_sqlite(using)
    stored = models.QuerySet(sender, using=using).filter(pk=instance.pk).values_list(VERSION, flat=True).first()
    if stored is None and instance.sync_version is not None:
        version = successor(instance.sync_version)
    else:
        version = clock_of(sender).now_after(stored)
    for name in version_names(sender):
        setattr(instance, name, version)
