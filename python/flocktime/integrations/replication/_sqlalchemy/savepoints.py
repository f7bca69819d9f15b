"""Lets the database refuse a statement without ending the transaction."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Final

import sqlalchemy as sa

#: The error codes of a violated CHECK in MySQL and MariaDB. Their drivers raise no ``IntegrityError`` for it.
_CHECK_VIOLATED: Final = (3819, 4025)


def can_roll_back(connection: sa.Connection) -> bool:
    """Whether the driver is in a transaction. SQLite's driver begins one only at the first write."""
    has_begun = getattr(connection.connection.driver_connection, "in_transaction", True)
    return has_begun and not connection._is_autocommit_isolation()


@contextmanager
def savepoint(connection: sa.Connection) -> Iterator[None]:
    """A savepoint, if there is a transaction. Otherwise SQLite would commit at its end, and PostgreSQL refuse it."""
    if not can_roll_back(connection):
        yield
        return
    nested = connection.begin_nested()
    try:
        yield
    except BaseException as error:
        if is_refusal(error):
            nested.rollback()
        else:
            with suppress(sa.exc.DBAPIError):  # a deadlock in MySQL discards the savepoint, and the first error says so
                nested.rollback()
        raise
    nested.commit()


def is_refusal(error: BaseException) -> bool:
    """Whether an error means that a value does not fit its column or a constraint."""
    if isinstance(error, sa.exc.IntegrityError | sa.exc.DataError):
        return True
    details = getattr(error, "orig", error).args
    return isinstance(error, sa.exc.DBAPIError) and bool(details) and details[0] in _CHECK_VIOLATED
