"""A Django model with ``sync_by_column``: its migration, its database and a batch of format 2."""

from __future__ import annotations

import json
from functools import cache
from pathlib import Path
from typing import Any

from django.db import connection, models

from tests.compatibility.formats import cells, replicas
from tests.compatibility.formats.common import Results
from tests.compatibility.formats.django_replica import migrate, missing_migrations, set_up, write_migration

APP = "cells"


@cache
def _project() -> tuple[Any, Any]:
    """The module for replication and the model. Neither can exist before Django is configured."""
    replication = set_up()

    class Note(replication.ReplicatedModel):
        sync_clock = cells.clock_at(0, node=1)
        sync_by_column = True
        id = models.IntegerField(primary_key=True)
        text = models.TextField(null=True)
        stars = models.IntegerField(null=True)
        low = models.IntegerField(null=True)
        high = models.IntegerField(null=True)

        class Meta:
            app_label = APP
            db_table = "notes"
            # The two columns form one cell.
            constraints = (models.CheckConstraint(condition=models.Q(low__lte=models.F("high")), name="in_order"),)

    return replication, Note


def write(folder: Path) -> None:
    replication, note = _project()
    write_migration(folder, APP)
    migrate(folder, APP)
    note.objects.create(id=1, text="first", stars=1, low=1, high=5)
    note.objects.create(id=2)
    note.sync_clock = cells.clock_at(2, node=1)
    note.objects.filter(id=1).update(text="from the sender", low=4)
    note.objects.get(id=2).delete()
    replicas.reset_counters(connection.connection)
    replicas.store(folder, connection.connection, replication.changes(note))


def read(folder: Path) -> Results:
    replication, note = _project()
    batch = cells.stored_batch(folder)
    yield "raw batch", batch
    yield "raw imports", replicas.names_in_migration(folder)
    yield "missing migrations", missing_migrations(migrate(folder, APP), APP)
    note.sync_clock = cells.clock_at(1, node=2)  # This is between the sender's two writes.
    note.objects.create(id=1, text="from the receiver", stars=2, low=2, high=3)
    note.sync_clock = cells.clock_at(3, node=2)
    replication.apply(note, batch, source="eu")
    yield "merged", list(note.all_objects.order_by("id").values_list(*cells.COLUMNS))

    yield from replicas.restore(folder, connection.connection)
    yield from cells.raw_rows(connection.connection)
    note.objects.filter(id=1).update(stars=3)
    replicas.reset_counters(connection.connection)
    yield "next batch", json.dumps(replication.changes(note, since=batch["cursor"]), sort_keys=True)
