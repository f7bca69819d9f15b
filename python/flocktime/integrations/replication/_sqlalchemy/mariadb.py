"""Keeps ``changes`` from aborting writers under MariaDB's ``innodb_snapshot_isolation``.

With that setting, a transaction fails with error 1020 if it locks a row that has changed since its snapshot. ``changes`` changes
rows when it numbers them. So the statements that lock replicated rows run without the check, as they always do on MySQL.
Updates and deletions of other tables keep the check, because the application may rely on it there.
"""

from __future__ import annotations

from contextlib import closing
from typing import Any, Final
from weakref import WeakKeyDictionary

import sqlalchemy as sa
from sqlalchemy.dialects.mysql.base import MySQLDialect
from sqlalchemy.sql.util import find_tables

from flocktime.integrations._shared.refusals import RefusalLog
from flocktime.integrations.replication._sqlalchemy.table import SYNC_TABLE

_SETTING: Final = "innodb_snapshot_isolation"
_RECORD_HAS_CHANGED: Final = 1020

_warnings = RefusalLog()
#: Whether a compiled statement locks replicated rows.
_verdicts: WeakKeyDictionary[Any, bool] = WeakKeyDictionary()


def protect_writers() -> None:
    """Watch the statements of all MySQL and MariaDB engines."""
    if not sa.event.contains(MySQLDialect, "do_execute", _execute):
        sa.event.listen(MySQLDialect, "do_execute", _execute)
        sa.event.listen(MySQLDialect, "do_executemany", _execute_many)
        sa.event.listen(MySQLDialect, "handle_error", _explain)


def _execute(cursor: Any, sql: str, parameters: Any, context: Any) -> bool:
    if not _needs_exemption(context):
        return False
    context.dialect.do_execute(cursor, f"SET STATEMENT {_SETTING} = OFF FOR {sql}", parameters, context)
    return True


def _execute_many(cursor: Any, sql: str, parameters: Any, context: Any) -> bool:
    """With a prefix, drivers would no longer combine the rows of an INSERT into one statement."""
    if not _needs_exemption(context):
        return False
    _run(context, f"SET @flocktime_setting = @@session.{_SETTING}, SESSION {_SETTING} = OFF")
    try:
        context.dialect.do_executemany(cursor, sql, parameters, context)
    finally:
        _run(context, f"SET SESSION {_SETTING} = @flocktime_setting")
    return True


def _needs_exemption(context: Any) -> bool:
    if context is None or context.compiled is None or context.isddl or not context.dialect.is_mariadb:
        return False
    if context.compiled not in _verdicts:
        _verdicts[context.compiled] = _locks_replicated_rows(context.compiled)
    if not _verdicts[context.compiled]:
        return False
    known = context.root_connection.info
    if _SETTING not in known:
        known[_SETTING] = bool(_run(context, f"SHOW VARIABLES LIKE '{_SETTING}'"))
    return known[_SETTING]  # type: ignore[no-any-return]


def _locks_replicated_rows(compiled: Any) -> bool:
    if compiled.isinsert:  # it locks the rows that it selects, and the parents of its rows
        statement = compiled.dml_compile_state.statement
        parents = [key.column.table for key in statement.table.foreign_keys]
        tables = [statement.table, *parents, *find_tables(statement)]
    elif compiled.isupdate or compiled.isdelete:
        tables = find_tables(compiled.dml_compile_state.statement.table)
    elif getattr(compiled.statement, "_for_update_arg", None) is not None:
        tables = find_tables(compiled.compile_state.statement, check_columns=True)
    else:
        return False
    return any(SYNC_TABLE in getattr(table, "info", ()) for table in tables)


def _run(context: Any, sql: str) -> Any:
    """On a cursor of its own, so that the result of the application's statement remains."""
    with closing(context.root_connection.connection.cursor()) as cursor:
        cursor.execute(sql)
        return cursor.fetchall() if cursor.description else None


def _explain(failure: Any) -> None:
    error = failure.original_exception
    if _RECORD_HAS_CHANGED in (getattr(error, "errno", None), *error.args[:1]):
        _warnings.refused(
            _SETTING,
            lambda: (
                f"MariaDB aborted a transaction with error 1020, because {_SETTING} is ON and a row has changed since the "
                "transaction began. If the statement locks a replicated row, changes() may have caused that. Retry the "
                'transaction, or create the engine with isolation_level="READ COMMITTED".'
            ),
        )
