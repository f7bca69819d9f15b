"""Sites with the tables of a history. They write through the ORM, and read with raw SQL."""

from __future__ import annotations

from datetime import date

import sqlalchemy as sa
from django.db import connections

from tests.orms import django_project
from tests.orms.histories import schema
from tests.orms.sites import DjangoSite, SqlAlchemySite


class Replica:
    def __init__(self, url, models):
        super().__init__(url)
        self.models = models

    def model(self, name):
        for model in self.models.values():
            model.sync_clock = self.clock
        return self.models[name.lower()]

    def rows(self, table):
        """All rows by key, as the current transaction sees them."""
        names = ["id", "deleted", "sync_version", *table.columns]
        found = self.raw(f"SELECT {', '.join(names)} FROM {table.name} ORDER BY id")
        rows = [dict(zip(names, values, strict=True)) for values in found]
        for row in rows:
            if isinstance(row.get("day"), str):
                row["day"] = date.fromisoformat(row["day"])
            if table.condition:
                row[table.condition] = bool(row[table.condition])
        return {row["id"]: row for row in rows}

    def live(self, table):
        """The rows that an application sees."""
        rows = self.rows(table)
        return {
            key: {name: row[name] for name in ["id", *table.columns]} for key, row in rows.items() if not row["deleted"]
        }


class SqlAlchemyReplica(Replica, SqlAlchemySite):
    build_models = staticmethod(schema.sqlalchemy_models)

    def create_tables(self):
        if self.engine.name == "sqlite":
            sa.event.listen(
                self.engine, "connect", lambda connection, _: connection.execute("PRAGMA synchronous = OFF")
            )
        self.model("folder").metadata.create_all(self.engine)

    def raw(self, statement):
        with self.transaction():
            result = self.session.connection().exec_driver_sql(statement)
            return result.all() if result.returns_rows else []

    def insert(self, table, cells):
        row = self.model(table)(**cells)
        with self.transaction():
            self.session.add(row)
            self.session.flush()
            return row.id

    def edit(self, table, key, **cells):
        with self.transaction():
            row = self.session.get(self.model(table), key)
            for column, value in cells.items():
                setattr(row, column, value)
            self.session.flush()

    def remove(self, table, key):
        with self.transaction():
            self.session.delete(self.session.get(self.model(table), key))
            self.session.flush()


class DjangoReplica(Replica, DjangoSite):
    build_models = staticmethod(schema.django_models)

    def create_tables(self):
        if self.engine.name == "sqlite":
            self.raw("PRAGMA synchronous = OFF")
        if not connections[self.alias].features.supports_partial_indexes:
            self.model("address")._meta.constraints = []
        django_project.create_tables(self.alias, *self.models.values())

    def raw(self, statement):
        with connections[self.alias].cursor() as cursor:
            cursor.execute(statement)
            return cursor.fetchall() if cursor.description else []

    def insert(self, table, cells):
        return self.model(table).objects.using(self.alias).create(**cells).id

    def edit(self, table, key, **cells):
        row = self.model(table).objects.using(self.alias).get(id=key)
        for column, value in cells.items():
            setattr(row, column, value)
        row.save()

    def remove(self, table, key):
        self.model(table).objects.using(self.alias).get(id=key).delete()


REPLICAS = {"sqlalchemy": SqlAlchemyReplica, "django": DjangoReplica}
