"""Asks the database's catalogue which views read a table, and which privileges they lack."""

from __future__ import annotations

import re
from collections import defaultdict
from typing import Final, NamedTuple

from flocktime.cli.compare.snapshot import SQLITE, Snapshot
from flocktime.cli.compare.tables import ResultTable, quoted
from flocktime.stream._table.database import Rows

#: A string, which stays, or what SQLite keeps of the typed text: comments, the quotes of names, and the schema ``main``.
_SPELLING: Final = re.compile(r"""('[^']*')|--[^\n]*|/\*.*?\*/|["`\[\]]|\bmain\b["`\]]?\.""", re.DOTALL)

#: For each view on the table ``{old}``, the relations and the columns that the view reads directly.
#: Temporary views end with their session, so they need no cut. A subquery for one view uses the indexes of ``all_reads``.
_READS: Final = """WITH all_reads AS NOT MATERIALIZED (
        SELECT ev_class AS view, refobjid AS relation, refobjsubid AS attnum
        FROM pg_rewrite JOIN pg_depend ON classid = 'pg_rewrite'::regclass AND objid = pg_rewrite.oid
        WHERE rulename = '_RETURN' AND refclassid = 'pg_class'::regclass AND refobjid <> ev_class
    ), reads AS (
        SELECT * FROM all_reads WHERE view IN (
            SELECT view FROM all_reads JOIN pg_class ON oid = view
            WHERE relation = '"{old}"'::regclass AND relpersistence <> 't')
    ), relations AS (
        SELECT pg_class.oid, relname, relkind, relowner, relnamespace, reloptions, nspname,
            CASE WHEN pg_table_is_visible(pg_class.oid) THEN relname::text ELSE nspname || '.' || relname END AS name,
            relkind <> 'm' AND EXISTS (
                SELECT FROM pg_attribute WHERE attrelid = pg_class.oid AND attname = 'window_end') AS has_windows
        FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
        WHERE pg_class.oid IN (SELECT view FROM reads UNION SELECT relation FROM reads)
    ), views AS (SELECT * FROM relations WHERE oid IN (SELECT view FROM reads))
"""
#: ``pg_get_viewdef`` locks the view and its tables, so it would wait for a refresh, or for a migration of a joined table.
_VIEWS: Final = """SELECT oid, name, nspname, relname, relkind = 'm', reloptions,
        CASE WHEN relkind = 'v' AND oid NOT IN (
            SELECT view FROM reads JOIN relations ON relations.oid = relation WHERE NOT has_windows
        ) THEN pg_get_viewdef(oid) END
    FROM views ORDER BY name"""
_TABLES: Final = """SELECT DISTINCT view, name, nspname, relname
    FROM reads JOIN relations ON oid = relation WHERE has_windows"""
#: A view reads its tables as its owner, or with ``security_invoker`` as its reader. Each column can have its own grant.
_REFUSED_ROLES: Final = """SELECT views.oid, rolname FROM views, pg_roles
    WHERE CASE
        WHEN (SELECT option_value::boolean FROM pg_options_to_table(reloptions) WHERE option_name = 'security_invoker')
        THEN has_any_column_privilege(pg_roles.oid, views.oid, 'SELECT')
            AND has_any_column_privilege(pg_roles.oid, '"{old}"'::regclass, 'SELECT')
        ELSE pg_roles.oid = relowner
    END AND EXISTS (
        SELECT FROM pg_attribute WHERE attrelid = '"{new}"'::regclass
            AND NOT has_column_privilege(pg_roles.oid, attrelid, attnum, 'SELECT')
            AND (attname = 'window_end' OR attname IN (
                SELECT used.attname FROM all_reads JOIN pg_attribute AS used USING (attnum)
                WHERE view = views.oid AND relation = used.attrelid AND relation = '"{old}"'::regclass)))
    ORDER BY rolname"""
#: PostgreSQL checks the privileges on schemas only when a view is replaced, and not when it is read.
_REFUSED_SCHEMAS: Final = """SELECT DISTINCT views.oid, privilege, pg_namespace.nspname, pg_get_userbyid(relowner)
    FROM views, LATERAL (
        VALUES ('CREATE', relnamespace), ('USAGE', relnamespace)
        UNION SELECT 'USAGE', relnamespace FROM pg_class WHERE oid = '"{new}"'::regclass
        UNION SELECT 'USAGE', relnamespace FROM all_reads JOIN pg_class ON oid = relation WHERE view = views.oid
    ) AS needed (privilege, schema) JOIN pg_namespace ON pg_namespace.oid = schema
    WHERE NOT has_schema_privilege(relowner, schema, privilege) ORDER BY 2, 3"""


class StoredView(NamedTuple):
    """A view that reads the old table directly. A view on such a view follows its switch, and needs no change."""

    #: The name for messages. It includes the schema if the search path does not find the view.
    name: str
    #: The quoted name, with its schema on PostgreSQL.
    sql: str
    #: The definition without quotes and comments, or ``None`` if reading it could wait for an unrelated lock.
    definition: str | None
    #: For each name in the definition that can be a result table, that table's quoted name.
    tables: dict[str, str]
    #: Why no statement can replace the view without a loss, as the end of a sentence about the view.
    obstacle: str | None
    #: The quoted roles for which the view would fail if it read the new table.
    refused_roles: list[str]
    #: The ``GRANT`` statements without which the owner cannot replace the view.
    schema_grants: list[str]


def views_on(snapshot: Snapshot, old: ResultTable, new: ResultTable) -> list[StoredView]:
    if snapshot.dialect is SQLITE:
        return _in_sqlite(snapshot, old)
    return _in_postgresql(snapshot, old, new)


def _in_sqlite(snapshot: Snapshot, old: ResultTable) -> list[StoredView]:
    """SQLite records no dependencies, so each view that contains the table's name counts."""
    # Like SQLite's comparison of names, its ``lower`` changes only ASCII letters.
    names = {name for (name,) in snapshot.select("SELECT lower(name) FROM sqlite_master")}
    rows = snapshot.select("""SELECT name, lower(sql),
            lower(name) IN (SELECT lower(tbl_name) FROM sqlite_master WHERE type = 'trigger')
        FROM sqlite_master WHERE type = 'view' ORDER BY name""")
    views = []
    for name, definition, has_trigger in rows:
        words = set(re.findall(r"\w+", definition))
        if old.name in words:
            view = StoredView(
                name,
                quoted(name),
                _SPELLING.sub(r"\1", definition),
                tables={table: quoted(table) for table in words & names},
                obstacle="has triggers, which a replacement must create again" if has_trigger else None,
                refused_roles=[],
                schema_grants=[],
            )
            views.append(view)
    return views


def _in_postgresql(snapshot: Snapshot, old: ResultTable, new: ResultTable) -> list[StoredView]:
    def select(query: str) -> Rows:
        return snapshot.select((_READS + query).format(old=old.name, new=new.name))

    tables: dict[int, dict[str, str]] = defaultdict(dict)
    for oid, name, schema, table in select(_TABLES):
        tables[oid][name] = quoted(schema, table)
    roles = defaultdict(list)
    for oid, role in select(_REFUSED_ROLES):
        roles[oid].append(quoted(role))
    grants = defaultdict(list)
    for oid, privilege, schema, owner in select(_REFUSED_SCHEMAS):
        grants[oid].append(f"GRANT {privilege} ON SCHEMA {quoted(schema)} TO {quoted(owner)};")
    return [
        StoredView(
            name,
            quoted(schema, view),
            None if definition is None else definition.replace('"', ""),
            tables=tables[oid],
            obstacle=_obstacle(is_materialized, options),
            refused_roles=roles[oid],
            schema_grants=grants[oid],
        )
        for oid, name, schema, view, is_materialized, options, definition in select(_VIEWS)
    ]


def _obstacle(is_materialized: bool, options: list[str] | None) -> str | None:
    if is_materialized:
        return "is materialized, so you must drop it and create it again"
    if options:
        return f"has options that a replacement must repeat: {', '.join(options)}"
    return None
