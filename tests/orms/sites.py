"""A site is a database with the clock of its writer. Both ORMs get the same methods, so that one test covers both."""

from __future__ import annotations

import json
import subprocess
from contextlib import nullcontext

import sqlalchemy as sa
from django.db import transaction
from sqlalchemy.orm import Session

from flocktime import Clock, Timestamp
from flocktime.integrations.replication import sqlalchemy as with_sqlalchemy
from flocktime.testing import SkewedSource
from tests.databases import postgres_tool
from tests.orms import django_project, tables

# isort: split
from flocktime.integrations.replication import django as with_django
from tests.orms import models


class Site:
    """``model`` is the name of a class in ``models.py`` and ``tables.py``."""

    def __init__(self, url, *, offset_s=0.0, clock=None):
        self.url, self.name = url, url.database[-40:]
        self.clock = clock or Clock(source=SkewedSource(offset_s))
        self.engine = sa.create_engine(url)

    def close(self):
        self.engine.dispose()

    def sql(self, statement, **parameters):
        """Run raw SQL on a connection of its own."""
        with self.engine.begin() as connection:
            result = connection.execute(sa.text(statement), parameters)
            return result.all() if result.returns_rows else None

    def notes(self):
        """The text of each note that is not deleted."""
        return dict(self.sql("SELECT id, text FROM notes WHERE NOT deleted"))

    def versions(self):
        """Everything that must be equal in all databases."""
        rows = self.sql("SELECT id, text, deleted, sync_version FROM notes")
        return {key: (text, bool(deleted), Timestamp.from_bytes(version)) for key, text, deleted, version in rows}

    def put(self, key, text):
        self.save("Note", id=key, text=text, deleted=False)

    def fetch(self, model, since):
        """What ``pull`` needs from this site as a sender."""
        return json.loads(json.dumps(self.changes(since, model.__name__), allow_nan=False))

    def pull(self, sender, model="Note"):
        """Apply all changes of another site, through JSON. Returns the number of rows that were sent."""
        count = 0
        while True:
            batch = json.loads(json.dumps(sender.changes(self.cursor(sender.name, model), model), allow_nan=False))
            self.apply(batch, sender.name, model)
            count += len(batch["rows"])
            if not batch["more"]:
                return count


class SqlAlchemySite(Site):
    def __init__(self, url, **options):
        super().__init__(url, **options)
        if url.get_backend_name() == "sqlite":
            sa.event.listen(
                self.engine, "connect", lambda connection, _: connection.execute("PRAGMA foreign_keys = ON")
            )
        self.session = Session(self.engine)

    def close(self):
        self.session.close()
        super().close()

    def create_tables(self):
        tables.Base.metadata.create_all(self.engine)

    def create(self, *names):
        own = [self.model(name).__table__.name for name in names]
        created = [table for table in tables.OnDemand.metadata.sorted_tables if table.name.removesuffix("_sync") in own]
        tables.OnDemand.metadata.create_all(self.engine, created)

    def update(self, model, key, **values):
        with self.transaction():
            self.session.execute(sa.update(self.model(model)).filter_by(id=key).values(values))

    def pull_tables(self, names, fetch, source):
        with_sqlalchemy.pull(self.session, map(self.model, names), fetch, source)

    def model(self, name):
        tables.Clocked.sync_clock = self.clock
        return getattr(tables, name)

    def transaction(self):
        return nullcontext() if self.session.in_transaction() else self.session.begin()

    def save(self, model, **values):
        with self.transaction():
            self.session.merge(self.model(model)(**values))
            self.session.flush()

    def insert_notes(self, texts):
        with self.transaction():
            self.session.execute(
                sa.insert(self.model("Note")), [{"id": key, "text": text} for key, text in texts.items()]
            )

    def delete(self, key):
        with self.transaction():
            self.session.execute(sa.update(self.model("Note")).filter_by(id=key).values(deleted=True))

    def changes(self, since=0, model="Note", **options):
        return with_sqlalchemy.changes(self.session, self.model(model), since, **options)

    def cursor(self, source, model="Note"):
        with self.transaction():
            return with_sqlalchemy.cursor(self.session, self.model(model), source)

    def apply(self, batch, source=None, model="Note"):
        with self.transaction():
            with_sqlalchemy.apply(self.session, self.model(model), batch, source)


class DjangoSite(Site):
    def __init__(self, url, **options):
        super().__init__(url, **options)
        self.alias = django_project.add_database(url)

    def close(self):
        django_project.remove_database(self.alias)
        super().close()

    def create_tables(self):
        django_project.create_tables(self.alias, models.Note, models.Comment, models.Sample)

    def create(self, *names):
        django_project.create_tables(self.alias, *map(self.model, names))

    def update(self, model, key, **values):
        self.model(model).all_objects.using(self.alias).filter(id=key).update(**values)

    def pull_tables(self, names, fetch, source):
        with_django.pull(map(self.model, names), fetch, source, using=self.alias)

    def model(self, name):
        models.Clocked.sync_clock = self.clock
        return getattr(models, name)

    def transaction(self):
        return transaction.atomic(self.alias)

    def save(self, model, **values):
        self.model(model)(**values).save(using=self.alias)

    def insert_notes(self, texts):
        note = self.model("Note")
        note.objects.using(self.alias).bulk_create(note(id=key, text=text) for key, text in texts.items())

    def delete(self, key):
        self.model("Note").objects.using(self.alias).filter(id=key).delete()

    def changes(self, since=0, model="Note", **options):
        return with_django.changes(self.model(model), since, using=self.alias, **options)

    def cursor(self, source, model="Note"):
        return with_django.cursor(self.model(model), source, using=self.alias)

    def apply(self, batch, source=None, model="Note"):
        with_django.apply(self.model(model), batch, source, using=self.alias)


SITES = {"sqlalchemy": SqlAlchemySite, "django": DjangoSite}


def exchange(*sites):
    """Pass changes around a ring until none are left."""
    pairs = list(zip(sites, [*sites[1:], sites[0]], strict=True))
    while sum(receiver.pull(sender) for receiver, sender in pairs):
        pass


def back_up(site, folder):
    """Returns a function that restores the notes. PostgreSQL uses its own tools."""
    if site.url.get_backend_name() == "postgresql":
        server = [f"--host={site.url.query['host']}", "--username=postgres", f"--dbname={site.url.database}"]
        subprocess.run([postgres_tool("pg_dump"), *server, "--format=custom", f"--file={folder}/dump"], check=True)
        return lambda: subprocess.run([postgres_tool("pg_restore"), *server, "--clean", folder / "dump"], check=True)
    for table in ("notes", "notes_sync"):
        site.sql(f"CREATE TABLE saved_{table} AS SELECT * FROM {table}")

    def restore():
        for table in ("notes", "notes_sync"):
            site.sql(f"DELETE FROM {table}")
            site.sql(f"INSERT INTO {table} SELECT * FROM saved_{table}")

    return restore
