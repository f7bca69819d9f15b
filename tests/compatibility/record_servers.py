"""Records what the installed release stores in Redis, SQLite and PostgreSQL."""

import json
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from tests.compatibility import pipelines, table_jobs
from tests.compatibility.dumps import dump_tables
from tests.databases import postgres_primary
from tests.redis_streams.server import Server
from tests.tables.storage import in_postgresql, in_sqlite


def _write_json(path, value):
    path.write_text(json.dumps(value, indent=1) + "\n")


@contextmanager
def _servers(kind, postgres):
    """Yield an empty database of this kind, and the client of an empty Redis server."""
    with TemporaryDirectory() as folder, Server() as redis:
        opened = in_sqlite(Path(folder)) if kind == "sqlite" else in_postgresql(postgres)
        with opened as database:
            yield database, redis.client


def _record_tables(release, kind, postgres):
    with _servers(kind, postgres) as (database, _):
        table_jobs.write_results(database.url)
        (release / "result_tables" / f"{kind}.sql").write_text(dump_tables(database), "utf-8")
    with _servers(kind, postgres) as (database, client), patch("flocktime.stream._table.progress.HEARTBEAT_S", 0):
        _write_json(release / "progress_tables/marks.json", table_jobs.follow_both(database.url, client))
        (release / "progress_tables" / f"{kind}.sql").write_text(dump_tables(database), "utf-8")
    for name, run in pipelines.WITH_DATABASE.items():
        with _servers(kind, postgres) as (database, client):
            tables, sources = run(database, client)
        folder = release / "pipelines" / name
        folder.mkdir(exist_ok=True)
        (folder / f"{kind}.sql").write_text(tables, "utf-8")
        _write_json(folder / f"{kind}.sources.json", sources)


def record_servers(release):
    """Write the folders ``result_tables``, ``progress_tables`` and ``pipelines`` of a release."""
    for name in "result_tables", "progress_tables", "pipelines":
        (release / name).mkdir()
    with postgres_primary("timezone=UTC") as postgres:
        for kind in "sqlite", "postgresql":
            _record_tables(release, kind, postgres)
    for name, run in pipelines.ONLY_REDIS.items():
        with Server() as redis:
            _write_json(release / "pipelines" / f"{name}.json", run(redis.client))
