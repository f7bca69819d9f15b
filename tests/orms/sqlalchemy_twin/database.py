"""Runs a statement on one twin, and records its outcome."""

from dataclasses import dataclass, field
from typing import Any, NamedTuple

import sqlalchemy as sa
from sqlalchemy.orm import Session

from flocktime.integrations.replication import ReplicationError
from tests.orms.sqlalchemy_twin.schema import declare, fill
from tests.orms.sqlalchemy_twin.writes import Statement


class Row(NamedTuple):
    values: tuple[Any, ...]
    is_deleted: bool
    version: Any


@dataclass
class Outcome:
    statement: Statement
    result: Any = None
    error: Exception | None = None
    #: The stored rows afterwards, by their schema, table and id. ``None`` after an error of the database.
    rows: dict[tuple[str, str, int], Row] | None = None
    sql: list[str] = field(default_factory=list)


class Database:
    """One twin. Its tables exist twice, with different rows: in the default schema, and in the schema of a tenant."""

    def __init__(self, url, *, replicated):
        self.models = declare(replicated=replicated)
        self.engine = sa.create_engine(url, poolclass=sa.StaticPool)
        self.tenant = "north" if self.engine.name == "sqlite" else f"{url.database}_north"
        if self.engine.name == "sqlite":
            sa.event.listen(self.engine, "connect", _prepare_sqlite)
            # The driver would begin no transaction for a statement that starts with WITH.
            sa.event.listen(self.engine, "begin", lambda connection: connection.exec_driver_sql("BEGIN"))
        else:
            with self.engine.begin() as connection:
                connection.execute(sa.schema.CreateSchema(self.tenant))
        for seed, schema in enumerate([None, self.tenant]):
            with self.engine.execution_options(schema_translate_map={None: schema}).begin() as connection:
                self.models.Base.metadata.create_all(connection)
                fill(connection, self.models, seed)
        self._read_all = " UNION ALL ".join(self._reads())
        with self.engine.connect() as connection:
            self.first_rows = self._rows(connection)

    def close(self):
        self.engine.dispose()
        self.models.Base.registry.dispose()

    def _reads(self):
        for schema, prefix in [("default", ""), ("tenant", f"{self.tenant}.")]:
            # PostgreSQL takes the type of a column from the first tables, so these must be replicated.
            for name in ("review", "author", "book", "edition", "copy", "team", "note"):
                table = self.models.Base.metadata.tables[name]
                parent = "up_shelf * 3 + up_slot" if name == "copy" else "up_id" if "up_id" in table.c else "NULL"
                code = "code" if "code" in table.c else "0"
                state = "deleted, sync_version" if "deleted" in table.c else "FALSE, NULL"
                yield f"SELECT '{schema}', '{name}', id, n, ref, {parent}, {code}, {state} FROM {prefix}{name}"

    def _rows(self, connection):
        return {
            (schema, table, key): Row(tuple(values), bool(is_deleted), version)
            for schema, table, key, *values, is_deleted, version in connection.exec_driver_sql(self._read_all)
        }

    def run(self, seed):
        """Run the statement that a seed generates, and roll it back."""
        with Session(self.engine) as session:
            outcome = Outcome(Statement(self.models, session, seed, self.tenant))
            connection = session.connection()

            def record(_connection, _cursor, sql, parameters, *_):
                if sql != self._read_all:
                    outcome.sql.append(f"{' '.join(sql.split())} {parameters}")

            sa.event.listen(connection, "before_cursor_execute", record)
            try:
                outcome.result = outcome.statement.run()
            except Exception as error:
                outcome.error = error
            if outcome.error is None or isinstance(outcome.error, ReplicationError):
                outcome.rows = self._rows(connection)
            return outcome


def _prepare_sqlite(driver, _record):
    driver.execute("PRAGMA foreign_keys = ON")
    driver.execute("ATTACH DATABASE ':memory:' AS north")
