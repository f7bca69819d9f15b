"""``sync_hide_deleted`` in Django: managers and joins skip tombstones.

The base manager skips them too. Django uses it to plan a deletion, also in the admin, to validate foreign keys, and to follow
one-to-one and generic relations.
"""

# mypy: disable-error-code="import-untyped, misc"
# Django has no type hints.

from __future__ import annotations

import sys
from collections.abc import Iterator
from copy import copy
from functools import cache, partial
from typing import Any, Final

from django.db import models
from django.db.models.fields.related import resolve_relation
from django.db.models.lookups import Exact
from django.db.models.sql.where import WhereNode
from django.db.models.utils import make_model_tuple

from flocktime.integrations.replication._django.versions import is_replicated

BASE_MANAGER: Final = "_live_objects"


class HidingModel(models.Model):
    """The part of ``ReplicatedModel`` that lets an object reach its own row, even if the base manager hides that row."""

    class Meta:
        abstract = True

    def refresh_from_db(self, using: str | None = None, fields: Any = None, from_queryset: Any = None) -> None:
        # To reload a whole object whose row has been deleted meanwhile raises DoesNotExist, as it does for any model.
        must_be_live = fields is None and self.__dict__.get("deleted") is False
        if hides(type(self)) and from_queryset is None and not must_be_live:
            from_queryset = type(self).all_objects.db_manager(using, hints={"instance": self}).all()
        super().refresh_from_db(using, fields, from_queryset)

    def _do_update(self, base_qs: Any, using: str, *args: Any, **kwargs: Any) -> Any:
        # A new object does not find a tombstone here, so it is inserted.
        if self.sync_hide_deleted and not self._state.adding:
            base_qs = type(self).all_objects.using(using)
        return super()._do_update(base_qs, using, *args, **kwargs)


def hides(model: Any) -> bool:
    """Whether the tombstones of this model behave like deleted rows."""
    return is_replicated(model) and bool(model.sync_hide_deleted)


class LiveManager(models.Manager):
    """A manager that excludes tombstones."""

    def get_queryset(self) -> Any:
        return super().get_queryset().filter(deleted=False)


class _BaseManager(LiveManager):
    def using(self, alias: str | None) -> Any:
        # A backup by dumpdata --all needs the tombstones. The command has no hook, so only the caller's name identifies it.
        if sys._getframe(1).f_globals.get("__name__") == "django.core.management.commands.dumpdata":
            return self.model.all_objects.using(alias)
        return super().using(alias)


def hide_in_managers(model: Any, queryset_class: Any) -> None:
    """Give the model its own copy of each manager, because other models may inherit the same managers."""
    meta = model._meta
    managers = [copy(manager) for manager in meta.managers]
    meta.default_manager_name = meta.default_manager.name
    meta.local_managers = []
    for manager in managers:
        if manager.name != "all_objects" and not isinstance(manager, LiveManager):
            manager.__class__ = _hiding_class(manager.__class__, queryset_class)
        manager._set_creation_counter()
        meta.add_manager(manager)
    if BASE_MANAGER not in meta.managers_map:
        model.add_to_class(BASE_MANAGER, _BaseManager.from_queryset(queryset_class)())
    if meta.base_manager_name == "all_objects":
        meta.base_manager_name = BASE_MANAGER


@cache
def _hiding_class(original: Any, queryset_class: Any) -> Any:
    """Related managers derive from the class of a manager. To migrations, the subclass looks like the original."""

    def get_queryset(self: Any) -> Any:
        return original.get_queryset(self).filter(deleted=False)

    def equals(self: Any, other: Any) -> bool:
        return isinstance(other, original) and self._constructor_args == other._constructor_args

    attributes = {
        "__module__": original.__module__,
        "__eq__": equals,
        "__hash__": original.__hash__,
        "get_queryset": get_queryset,
    }
    if original._queryset_class is models.QuerySet:
        attributes["_queryset_class"] = queryset_class
    return type(original.__name__, (original,), attributes)


def new_relations(model: Any) -> Iterator[tuple[Any, Any]]:
    """Each relation field that this new model completes, with its target, if either side hides tombstones.

    Django has neither registered the model nor resolved the references to it yet.
    """
    if model.__module__ == "__fake__":  # migrations create thousands of these models, and none is replicated
        return
    registered = model._meta.apps.all_models
    owners = [model, *(each for app in registered.values() for each in app.values() if hides(model) or hides(each))]
    for owner in owners:
        for field in [*owner._meta.local_fields, *owner._meta.private_fields]:
            if not isinstance(field, models.ForeignObject):
                continue
            target = resolve_relation(owner, field.remote_field.model)
            if isinstance(target, str):
                app, name = make_model_tuple(target)
                is_new = (app, name) == make_model_tuple(model)
                target = model if is_new else registered.get(app, {}).get(name)
            if target is not None and model in (owner, target) and (hides(owner) or hides(target)):
                yield field, target


def hide_in_joins(field: Any, target: Any) -> None:
    """Let a join over this field skip the tombstones of the table that it adds to the query."""
    # The rows of a generic relation's target refer to the model that has the field.
    child, parent = (target, field.model) if field.one_to_many else (field.model, target)
    field.get_extra_restriction = partial(_towards_parent, field, child, parent)
    field.remote_field.get_extra_restriction = partial(_towards_child, field, child)


def _towards_parent(field: Any, child: Any, parent: Any, alias: str | None, child_alias: str) -> Any:
    own = type(field).get_extra_restriction(field, alias, child_alias)
    if alias is None:  # exclude() has turned a join towards the child into a subquery
        return _with_live(own, child, child_alias)
    return _with_live(own, parent, alias)


def _towards_child(field: Any, child: Any, alias: str, parent_alias: str) -> Any:
    return _with_live(type(field).get_extra_restriction(field, parent_alias, alias), child, alias)


def _with_live(condition: Any, model: Any, alias: str) -> Any:
    if not hides(model):
        return condition
    is_live = Exact(model._meta.get_field("deleted").get_col(alias), False)
    return WhereNode([condition, is_live]) if condition else is_live
