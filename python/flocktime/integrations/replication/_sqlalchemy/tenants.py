"""Sends the statements that flocktime adds to a write to the schema of that write."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any, Final

import sqlalchemy as sa

_MAP: Final = "schema_translate_map"


def schemas_of(options: Mapping[str, Any], connection: sa.Connection) -> AbstractContextManager[None]:
    """Lend a connection the ``schema_translate_map`` from the execution options of one statement."""
    if options.get(_MAP) is connection.get_execution_options().get(_MAP):
        return nullcontext()
    return _lending(options.get(_MAP), connection)


@contextmanager
def _lending(schemas: Any, connection: sa.Connection) -> Iterator[None]:
    """The public ``execution_options()`` cannot remove an option again, and would notify the application's listeners."""
    own = connection._execution_options
    connection._execution_options = own.union({_MAP: schemas})
    try:
        yield
    finally:
        connection._execution_options = own


def pass_map_to_call(state: Any) -> None:
    """The ORM's own query for the keys of a DELETE gets the options of the call, but not those of the statement."""
    if _MAP not in state.statement.get_execution_options() or _MAP in state.local_execution_options:
        return
    connection = state.session.connection(dict(state.bind_arguments))
    if _MAP not in connection.get_execution_options():  # that map would take precedence
        state.update_execution_options(schema_translate_map=state.execution_options[_MAP])
