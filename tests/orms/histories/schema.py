"""The tables of a history, described once and built for each ORM."""

from __future__ import annotations

from dataclasses import dataclass, field

import sqlalchemy as sa
from django.db import models
from django.test.utils import isolate_apps
from sqlalchemy.orm import declarative_base

from tests.orms import django_project  # noqa: F401  # configures Django

# isort: split
from flocktime import Clock
from flocktime.integrations.replication.django import ReplicatedModel
from flocktime.integrations.replication.sqlalchemy import Replicated


@dataclass(frozen=True, eq=False)
class Table:
    name: str
    unique: tuple[str, ...]
    #: The table that each foreign key refers to. A deletion clears ``parent_id``, and cascades through the others.
    parents: dict[str, str] = field(default_factory=dict)
    others: tuple[str, ...] = ("note",)
    #: The unique constraint covers only the rows in which this column is true.
    condition: str | None = None
    by_column: bool = True

    @property
    def constrained(self):
        return (*self.unique, self.condition) if self.condition else self.unique

    @property
    def columns(self):
        return list(dict.fromkeys([*self.constrained, *self.parents, *self.others]))

    def place(self, row):
        """What no two live rows may share."""
        if self.condition and not row[self.condition]:
            return row.get("id")
        return tuple(row[name] for name in self.unique)


FOLDER = Table("folder", ("name",), {"parent_id": "folder"})
TAG = Table("tag", ("name",))
ITEM = Table("item", ("folder_id", "slot"), {"folder_id": "folder"})
LINK = Table("link", ("item_id", "tag_id"), {"item_id": "item", "tag_id": "tag"}, others=())
COVER = Table("cover", ("folder_id",), {"folder_id": "folder"})
ADDRESS = Table("address", ("customer",), condition="is_default")
SHIFT = Table("shift", ("day",), by_column=False)
TABLES = {table.name: table for table in (FOLDER, TAG, ITEM, LINK, COVER, ADDRESS, SHIFT)}

TYPES = {
    "name": (sa.String(20), models.CharField(max_length=20)),
    "note": (sa.Integer, models.IntegerField()),
    "slot": (sa.SmallInteger, models.SmallIntegerField()),
    "customer": (sa.Integer, models.IntegerField()),
    "is_default": (sa.Boolean, models.BooleanField()),
    "day": (sa.Date, models.DateField()),
}


def _options(table):
    return {
        "__module__": __name__,
        "sync_clock": Clock(),
        "sync_hide_deleted": True,
        "sync_disjoint_keys": True,
        "sync_by_column": table.by_column,
    }


def sqlalchemy_models(new_key, *, deferred=False):
    """The model of each table by name. ``deferred`` applies to the unique constraints, and needs PostgreSQL."""
    base, built = declarative_base(), {}
    timing = {"deferrable": True, "initially": "DEFERRED"} if deferred else {}
    for table in TABLES.values():
        body = {"id": sa.Column(sa.Integer, primary_key=True, autoincrement=False, default=new_key)}
        for name in table.columns:
            if name == "parent_id":
                body[name] = sa.Column(sa.ForeignKey(f"{table.name}.id", ondelete="SET NULL"))
            elif name in table.parents:
                body[name] = sa.Column(sa.ForeignKey(f"{table.parents[name]}.id", ondelete="CASCADE"), nullable=False)
            else:
                body[name] = sa.Column(TYPES[name][0], nullable=False)
        if table.condition:
            where = body[table.condition] == sa.true()
            index = sa.Index(
                f"one_{table.name}", *table.unique, unique=True, sqlite_where=where, postgresql_where=where
            )
            constraint = index.ddl_if(dialect=("sqlite", "postgresql"))
        else:
            constraint = sa.UniqueConstraint(*table.unique, **timing)
        body |= {"__tablename__": table.name, "__table_args__": (constraint,)}
        built[table.name] = type(table.name.title(), (Replicated, base), body | _options(table))
    return built


@isolate_apps("tests.orms")
def django_models(new_key, *, deferred=False):
    """The same in Django."""
    built = {}
    for table in TABLES.values():
        body = {"id": models.IntegerField(primary_key=True, default=new_key)}
        for name in table.columns:
            if name == "parent_id":
                body["parent"] = models.ForeignKey("self", models.SET_NULL, null=True)
            elif name in table.parents:
                body[name.removesuffix("_id")] = models.ForeignKey(built[table.parents[name]], models.CASCADE)
            else:
                body[name] = TYPES[name][1].clone()
        options = {}
        if table.condition:
            options["condition"] = models.Q((table.condition, True))
        elif deferred:
            options["deferrable"] = models.Deferrable.DEFERRED
        fields = [name.removesuffix("_id") for name in table.unique]
        constraint = models.UniqueConstraint(fields=fields, name=f"one_{table.name}", **options)
        body["Meta"] = type("Meta", (), {"db_table": table.name, "constraints": [constraint]})
        built[table.name] = type(table.name.title(), (ReplicatedModel,), body | _options(table))
    return built
