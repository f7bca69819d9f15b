"""Replicated rows of which the last write wins, for Django. Import this module where you define models.

::

    class Note(ReplicatedModel):
        sync_clock = clock
        id = models.UUIDField(primary_key=True, default=uuid4)
        stars = models.IntegerField()


    batch = changes(Note, since=cursor(Note, "eu"), using="eu")
    apply(Note, batch, source="eu")
"""

# mypy: disable-error-code="import-untyped, misc, untyped-decorator"
# Django has no type hints.

from __future__ import annotations

from typing import TYPE_CHECKING, Any, ClassVar

from django.core import checks
from django.db import models, router, transaction
from django.db.models.signals import class_prepared, pre_delete, pre_save
from django.dispatch import receiver

from flocktime._common.clock_methods import successor
from flocktime.integrations.django import NowAfter, TimestampField
from flocktime.integrations.replication import Batch, ReplicationError, _rules
from flocktime.integrations.replication._django_table import ModelTable
from flocktime.integrations.replication._rules import POSITION, VERSION, clock_of

if TYPE_CHECKING:
    from flocktime import Clock, Flock

__all__ = ["ReplicatedModel", "ReplicatedQuerySet", "apply", "changes", "cursor"]


class _Version(TimestampField):
    """A field with ``auto_now`` that takes the clock from its model. Migrations contain a plain ``TimestampField``."""

    def _sets_itself(self) -> bool:
        return True

    def _clock_for(self, row: Any) -> Clock:
        return clock_of(type(row))

    def deconstruct(self) -> Any:
        name, _, args, kwargs = super().deconstruct()
        return name, "flocktime.integrations.django.TimestampField", args, kwargs

    def clone(self) -> Any:
        return TimestampField(**self.deconstruct()[3])


class ReplicatedQuerySet(models.QuerySet):
    """The queryset of replicated models. Derive your own querysets from it, so that their writes are replicated."""

    def update(self, **values: Any) -> int:
        """Update the rows, and give each a greater version. Raises ``ReplicationError`` for a part of the primary key."""
        meta = self.model._meta
        if any(name == "pk" or meta.get_field(name) in meta.pk_fields for name in values):
            raise ReplicationError(f"the key of a {meta.label} cannot change. Create a new row, and delete the old row")
        own = {VERSION: NowAfter(clock_of(self.model), VERSION), POSITION: None}
        return super().update(**{**values, **own})  # type: ignore[no-any-return]

    def delete(self) -> tuple[int, dict[str, int]]:
        """Turn the rows into tombstones. No signal is sent, and ``on_delete`` does not run."""
        count = self.filter(deleted=False).update(deleted=True)
        return count, {self.model._meta.label: count}

    def bulk_create(
        self,
        objs: Any,
        batch_size: int | None = None,
        ignore_conflicts: bool = False,
        update_conflicts: bool = False,
        *args: Any,
        **kwargs: Any,
    ) -> Any:
        """Insert the rows. Raises ``ReplicationError`` for ``update_conflicts``."""
        if update_conflicts:
            raise ReplicationError("update_conflicts would not raise the versions. Use bulk_update or update_or_create")
        rows = list(objs)
        for row in rows:
            row.sync_position = None  # the object may be a copy
        return super().bulk_create(rows, batch_size, ignore_conflicts, False, *args, **kwargs)

    # Templates must not call these methods, and managers have no delete().
    update.alters_data = delete.alters_data = bulk_create.alters_data = True  # type: ignore[attr-defined]
    delete.queryset_only = True  # type: ignore[attr-defined]


class _WithoutDeleted(models.Manager.from_queryset(ReplicatedQuerySet)):
    def get_queryset(self) -> Any:
        return super().get_queryset().filter(deleted=False)


class ReplicatedModel(models.Model):
    """An abstract model. Each write through the ORM gives the row a greater version, and marks it as changed.

    It adds the fields ``deleted``, ``sync_version`` and ``sync_position``, an index, and the model ``<Name>Sync`` for cursors.
    ``delete()`` turns a row into a tombstone. The system check ``flocktime.E001`` reports what would make databases differ.

    Attributes:
        sync_clock: set this class attribute to the clock of this process, or to its flock.
        objects: the manager of the rows that are not deleted.
        all_objects: the manager of all rows, with tombstones.
    """

    sync_clock: ClassVar[Clock | Flock]

    deleted = models.BooleanField(default=False, db_default=False, editable=False)
    sync_version = _Version(null=True)
    sync_position = models.BigIntegerField(null=True, editable=False, serialize=False)

    objects = _WithoutDeleted()
    all_objects = ReplicatedQuerySet.as_manager()

    class Meta:
        abstract = True

    def save_base(self, *args: Any, update_fields: Any = None, **kwargs: Any) -> None:
        """Mark the row as changed, whichever fields are saved."""
        self.sync_position = None
        if update_fields:
            update_fields = frozenset({*update_fields, POSITION})
        super().save_base(*args, update_fields=update_fields, **kwargs)

    def delete(self, using: str | None = None, keep_parents: bool = False) -> tuple[int, dict[str, int]]:  # noqa: ARG002
        """Turn the row into a tombstone. No signal is sent, and ``on_delete`` does not run."""
        alias = using or router.db_for_write(type(self), instance=self)
        self.deleted = True
        row: ReplicatedQuerySet = ReplicatedQuerySet(type(self), using=alias).filter(pk=self.pk)
        return row.delete()

    @classmethod
    def check(cls, **kwargs: Any) -> list[Any]:
        """Django's checks of a model, and those of replication."""
        return [
            *super().check(**kwargs),
            *(checks.Error(fault, obj=cls, id="flocktime.E001") for fault in _faults(cls)),
        ]


def changes(model: type[ReplicatedModel], since: int = 0, *, using: str | None = None) -> Batch:
    """Return the rows that have changed after a cursor: at most 500, and 900 kB unless a single row is larger.

    It numbers the changed rows in a transaction of its own, so it needs the primary database.

    Args:
        since: the receiver's ``cursor``, or the ``"cursor"`` of the previous batch. With 0, all rows are returned.
        using: the alias of the sending database. By default, the router's database for writes.

    Raises:
        ReplicationError: it is called within ``atomic()``, or a value has no form in JSON.
        TypeError, ValueError: an argument has an invalid type or value.
    """
    return _rules.changes(_table(model, using), since)


def cursor(model: type[ReplicatedModel], source: str, *, using: str | None = None) -> int:
    """Return how far this database has applied the changes of a source: the ``since`` of the next batch. At first it is 0.

    Args:
        source: your name for the sending database, 1 to 100 characters. Never reuse it for another database.
        using: the alias of the receiving database. By default, the router's database for writes.

    Raises:
        TypeError, ValueError: an argument has an invalid type or value.
    """
    return _rules.cursor(_table(model, using), source)


def apply(model: type[ReplicatedModel], batch: Batch, source: str | None = None, *, using: str | None = None) -> None:
    """Write those rows of a batch that are newer than the table's. Batches may come in any order, and more than once.

    The call is atomic. It sends no signals.

    Args:
        source: the name under which the batch's cursor is stored, in the same transaction. ``None``: no cursor is stored.
        using: the alias of the receiving database. By default, the router's database for writes.

    Raises:
        ReplicationError: the batch is malformed or has other columns, or the table cannot receive rows. Nothing has changed.
        IntegrityError: a row refers to one that has not arrived. Apply the parent table first, and try again.
        TypeError, ValueError: an argument has an invalid type or value.
    """
    table = _table(model, using)
    with transaction.atomic(table.alias):
        _rules.apply(table, clock_of(model), batch, source)


def _table(model: Any, using: str | None) -> ModelTable:
    if not (isinstance(model, type) and issubclass(model, ReplicatedModel)):
        raise TypeError(f"model must be a class that derives from ReplicatedModel, not {model!r}")
    return ModelTable(model._meta.concrete_model, using or router.db_for_write(model))


def _faults(model: Any) -> list[str]:
    meta, faults = model._meta, []
    try:
        clock_of(model)
    except ReplicationError as error:
        faults.append(f"{error}.")
    if meta.concrete_model._meta.parents:
        faults.append("It has its columns in several tables. Derive it from abstract models only.")
    for manager in meta.managers:
        if not issubclass(manager._queryset_class, ReplicatedQuerySet) and not isinstance(
            manager.all(), ReplicatedQuerySet
        ):
            faults.append(f"Writes through the manager {manager.name} are not replicated. Use a ReplicatedQuerySet.")
    harmless = (models.PROTECT, models.RESTRICT, models.DO_NOTHING)
    for field in meta.concrete_fields:
        if (
            field.is_relation
            and not _is_replicated(field.related_model)
            and field.remote_field.on_delete not in harmless
        ):
            faults.append(f"on_delete of {field.name} changes rows in one database only. Use PROTECT.")
    for field in meta.local_many_to_many:
        if not _is_replicated(field.remote_field.through):
            faults.append(f"The table of {field.name} is not replicated. Give it a through model that is.")
    return faults


def _is_replicated(model: Any) -> bool:
    return isinstance(model, type) and issubclass(model, ReplicatedModel)


@receiver(class_prepared)
def _prepare(sender: Any, **_: Any) -> None:
    if not _is_replicated(sender):
        return
    # Related managers write through this manager, and Django inherits its name only from the first base class.
    sender._meta.base_manager_name = sender._meta.base_manager_name or "all_objects"
    pre_save.connect(_set_version_of_fixture, sender)
    pre_delete.connect(_refuse_removal, sender)
    if sender._meta.get_field(POSITION).model is sender:
        _add_index(sender)
        sender._sync_model = _cursor_model(sender)


def _add_index(model: Any) -> None:
    meta = model._meta
    index = models.Index(fields=[POSITION, *(field.name for field in meta.pk_fields)])
    index.set_name_with_model(model)
    meta.indexes = meta.original_attrs["indexes"] = [*meta.indexes, index]  # migrations read original_attrs


def _cursor_model(model: Any) -> Any:
    """It belongs to the app of the replicated model, so that ``makemigrations`` finds it."""
    meta = model._meta
    options = {
        "app_label": meta.app_label,
        "apps": meta.apps,
        "db_table": f"{meta.db_table}_sync",
        "default_permissions": (),
    }
    attributes = {
        "__module__": model.__module__,
        "Meta": type("Meta", (), options),
        "source": models.CharField(primary_key=True, max_length=_rules.MAX_SOURCE),
        "position": models.BigIntegerField(),
    }
    return type(f"{model.__name__}Sync", (models.Model,), attributes)


def _set_version_of_fixture(sender: Any, instance: Any, raw: bool, using: str, **_: Any) -> None:
    """``loaddata`` saves fields as they are. A fixture that replaces a row is a write like any other.

    A new row gets just more than the fixture's version. So an edited fixture wins against the row that it was dumped from, and
    an old backup does not win against later writes.
    """
    if not raw:
        return
    stored = models.QuerySet(sender, using=using).filter(pk=instance.pk).values_list(VERSION, flat=True).first()
    if stored is None and instance.sync_version is not None:
        instance.sync_version = successor(instance.sync_version)
    else:
        instance.sync_version = clock_of(sender).now_after(stored)


def _refuse_removal(sender: Any, **_: Any) -> None:
    raise ReplicationError(
        f"other databases would keep a removed {sender._meta.label}. Call delete() on the object or through its own managers"
    )
