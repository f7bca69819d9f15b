"""A replicated Django model: its migration, its database and a batch."""

from __future__ import annotations

import json
import runpy
from functools import cache
from pathlib import Path
from typing import Any

import django
from django.apps import apps
from django.conf import settings
from django.db import connection, models
from django.db.migrations.autodetector import MigrationAutodetector
from django.db.migrations.graph import MigrationGraph
from django.db.migrations.questioner import MigrationQuestioner
from django.db.migrations.state import ModelState, ProjectState
from django.db.migrations.writer import MigrationWriter

from flocktime.integrations.django import TimestampField
from tests.compatibility.formats import replicas
from tests.compatibility.formats.common import Results, later_clock, manual_clock

APP = "shop"


@cache
def set_up() -> Any:
    """Configure Django, and return the module for replication, which cannot be imported earlier."""
    settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}})
    django.setup()
    connection.ensure_connection()
    replicas.stop_clock(connection.connection)
    from flocktime.integrations.replication import django as replication

    return replication


@cache
def _project() -> tuple[Any, Any]:
    """The module for replication and the model. Neither can exist before Django is configured."""
    replication = set_up()

    class Note(replication.ReplicatedModel):
        sync_clock = manual_clock()
        id = models.IntegerField(primary_key=True)
        text = models.TextField(null=True)
        ratio = models.FloatField(null=True)
        price = models.DecimalField(max_digits=6, decimal_places=2, null=True)
        data = models.BinaryField(null=True)
        owner = models.UUIDField(null=True)
        seen = TimestampField(null=True)
        written = models.DateTimeField(null=True)
        day = models.DateField(null=True)
        alarm = models.TimeField(null=True)
        took = models.DurationField(null=True)
        tags = models.JSONField(null=True)

        class Meta:
            app_label = APP
            db_table = "notes"

    return replication, Note


def _makemigrations(migrated: ProjectState, app: str) -> list[Any]:
    wanted = ProjectState()
    for model in apps.all_models[app].values():
        wanted.add_model(ModelState.from_model(model))
    detector = MigrationAutodetector(migrated, wanted, MigrationQuestioner(specified_apps={app}))
    return detector.changes(MigrationGraph()).get(app, [])


def missing_migrations(migrated: ProjectState, app: str) -> list[str]:
    return [step.describe() for each in _makemigrations(migrated, app) for step in each.operations]


def write_migration(folder: Path, app: str) -> None:
    [migration] = _makemigrations(ProjectState(), app)
    (folder / "migration.txt").write_text(MigrationWriter(migration, include_header=False).as_string())


def migrate(folder: Path, app: str) -> ProjectState:
    replicas.clear(connection.connection)
    migration = runpy.run_path(str(folder / "migration.txt"))["Migration"]("0001_initial", app)
    with connection.schema_editor() as editor:
        return migration.apply(ProjectState(), editor)


def write(folder: Path) -> None:
    replication, note = _project()
    write_migration(folder, APP)
    migrate(folder, APP)
    note.objects.create(id=1, **replicas.VALUES)
    note.objects.create(id=2).delete()
    replicas.reset_counters(connection.connection)
    batch = replication.changes(note)
    replication.apply(note, batch, source="us")  # The peer has sent the same rows back, which stores its cursor.
    note.objects.create(id=3)  # This row has not been sent yet.
    replicas.store(folder, connection.connection, batch)


def read(folder: Path) -> Results:
    replication, note = _project()
    note.sync_clock = later_clock()
    yield "raw imports", replicas.names_in_migration(folder)
    yield "missing migrations", missing_migrations(migrate(folder, APP), APP)

    batch = json.loads((folder / "batch.json").read_text())
    yield "raw batch", batch
    replication.apply(note, batch, source="eu")
    yield "applied", list(note.all_objects.order_by("id").values_list(*replicas.COLUMNS))

    yield from replicas.restore(folder, connection.connection)
    yield "cursor", replication.cursor(note, "us")
    note.objects.filter(id=1).update(text="edited")
    replicas.reset_counters(connection.connection)
    yield "next batch", json.dumps(replication.changes(note, since=batch["cursor"]), sort_keys=True)
