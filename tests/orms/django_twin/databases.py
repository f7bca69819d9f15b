"""The models and tables of a schema, either as the schema declares them or as a plain twin."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from django.apps.registry import Apps
from django.core.exceptions import ObjectDoesNotExist
from django.db import DatabaseError, connections, models, transaction
from django.db.models.signals import post_delete, pre_delete

from tests.orms.django_project import routed

# isort: split
from flocktime.integrations.replication import ReplicationError
from tests.orms.django_music import Hiding
from tests.orms.django_twin.calls import Call
from tests.orms.django_twin.schemas import DEFAULT_KEY, Reference, Rows, Schema, Table

_EXPRESSIONS = {name: getattr(models, name) for name in ("Count", "Exists", "F", "OuterRef", "Q", "Subquery")}


@dataclass
class Effect:
    """What a call did. The rows include tombstones and versions."""

    before: Rows
    after: Rows
    result: Any
    error: Exception | None
    signals: list[tuple[str, str, int]]


class Database:
    """The tables of a schema in an empty database. With ``is_plain``, no model is replicated."""

    def __init__(self, alias: str, schema: Schema, *, is_plain: bool) -> None:
        self._alias = alias
        self._schema = schema
        self._is_plain = is_plain
        self._apps = Apps(["tests.orms"])
        self._signals: list[tuple[str, str, int]] = []
        self._rows: Rows = {}
        self._models = {name: self._define(table) for name, table in schema.tables.items()}
        proxies = {f"{name}Proxy": self._define_proxy(model) for name, model in self._models.items()}
        self._names = self._models | proxies
        for model in self._names.values():
            assert not model.check()
            if schema.has_receivers:
                pre_delete.connect(self._note_signal, model)
                post_delete.connect(self._note_signal, model)

    def __enter__(self) -> Database:
        with connections[self._alias].schema_editor() as editor:
            for model in self._models.values():
                editor.create_model(model)
        return self

    def __exit__(self, *_: object) -> None:
        connection = connections[self._alias]
        with connection.constraint_checks_disabled(), connection.schema_editor() as editor:
            for model in self._models.values():
                editor.delete_model(model)

    def load(self, rows: Rows) -> None:
        """Replace all rows. A plain twin does not get the tombstones."""
        connection = connections[self._alias]
        with connection.constraint_checks_disabled(), transaction.atomic(self._alias):
            if connection.vendor == "postgresql":  # There, Django cannot disable the constraints.
                connection.connection.execute("SET LOCAL session_replication_role = replica")
            for model in self._models.values():
                self._all_rows(model)._raw_delete(self._alias)
            for name, model in self._models.items():
                self._all_rows(model).bulk_create(_objects(model, rows[name]))
                if issubclass(model, Hiding):
                    self._all_rows(model).update(sync_position=1)  # as if changes() had sent the rows
        self._rows = self._read()

    def run(self, call: Call) -> Effect:
        """Run the call in autocommit mode, so that nothing else undoes the writes of a call that fails."""
        before = self._rows
        self._signals = []
        result = error = None
        try:
            with routed(self._alias, self._alias):
                result = eval(call.source, _EXPRESSIONS | self._names)
        except (DatabaseError, ObjectDoesNotExist, ReplicationError) as raised:
            error = raised
        self._rows = self._read()
        return Effect(before, self._rows, result, error, sorted(self._signals))

    def _read(self) -> Rows:
        return {
            name: {row["id"]: row for row in self._all_rows(model).values()} for name, model in self._models.items()
        }

    def _all_rows(self, model: Any) -> Any:
        return models.QuerySet(model, using=self._alias).order_by("pk")

    def _note_signal(self, signal: Any, sender: Any, instance: Any, **_: Any) -> None:
        name = "pre_delete" if signal is pre_delete else "post_delete"
        self._signals.append((name, sender.__name__, instance.pk))

    def _define(self, table: Table) -> Any:
        attributes = {
            "id": models.IntegerField(primary_key=True),
            "number": models.IntegerField(null=True),
            "code": models.IntegerField(null=True, unique=True),
        }
        for reference in self._schema.parents_of(table.name):
            attributes[reference.name] = _field(reference)
        base = models.Model
        if table.is_replicated and not self._is_plain:
            base = Hiding
            attributes["sync_by_column"] = table.by_column
        return self._new_class(table.name, base, attributes, ordering=self._schema.orderings[table.name])

    def _define_proxy(self, model: Any) -> Any:
        return self._new_class(f"{model.__name__}Proxy", model, {}, proxy=True)

    def _new_class(self, name: str, base: Any, attributes: dict[str, Any], **options: Any) -> Any:
        meta = type("Meta", (), {"apps": self._apps, "app_label": "orms", **options})
        return type(name, (base,), {"__module__": __name__, "Meta": meta, **attributes})


def _field(reference: Reference) -> Any:
    options = {
        "null": reference.is_nullable,
        "related_name": reference.related_name,
        "db_constraint": reference.has_constraint,
    }
    action = getattr(models, reference.action)
    match reference.action:
        case "SET":
            action = models.SET(DEFAULT_KEY)
        case "SET_DEFAULT":
            options["default"] = DEFAULT_KEY
        case "DB_SET_DEFAULT":
            options["db_default"] = DEFAULT_KEY
    kind = models.OneToOneField if reference.is_unique else models.ForeignKey
    return kind(reference.parent, action, **options)


def _objects(model: Any, rows: dict[int, dict[str, Any]]) -> list[Any]:
    objects = []
    for key, row in rows.items():
        values = {"id": key, **row}
        if issubclass(model, Hiding) or not values.pop("deleted", False):
            objects.append(model(**values))
    return objects
