"""``TimestampType``: a column type of SQLAlchemy for timestamps.

>>> from sqlalchemy import Column, MetaData, Table
>>> events = Table("events", MetaData(), Column("at", TimestampType, primary_key=True))

With ``type_annotation_map = {Timestamp: TimestampType}`` in a declarative base, ``Mapped[Timestamp]`` is such a column.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from sqlalchemy import Dialect
from sqlalchemy.types import BINARY, LargeBinary, TypeDecorator

from flocktime import Timestamp
from flocktime._common.errors import no_timestamp_message

__all__ = ["TimestampType"]


class TimestampType(TypeDecorator[Timestamp]):
    """A column of timestamps, which the database sorts, compares and indexes in their order.

    The column has 16 bytes: ``BYTEA`` in PostgreSQL, ``BINARY(16)`` in MySQL and MariaDB, ``BLOB`` in SQLite.

    A query raises ``StatementError`` if a value is not a timestamp; its ``orig`` is a ``TypeError``. Reading raises
    ``InvalidTimestamp`` if the column has a value that is not 16 bytes long.
    """

    impl = LargeBinary(16).with_variant(BINARY(16), "mysql", "mariadb")  # MySQL cannot index a BLOB without a length
    cache_ok = True

    def __repr__(self) -> str:
        return "TimestampType()"  # Alembic writes this into migrations

    @property
    def python_type(self) -> type[Timestamp]:
        """``Timestamp``."""
        return Timestamp

    def process_bind_param(self, value: Timestamp | None, dialect: Dialect) -> bytes | None:  # noqa: ARG002
        """Convert a timestamp for the database."""
        if value is None:
            return None
        if not isinstance(value, Timestamp):
            raise TypeError(no_timestamp_message("the value of this column must be a Timestamp or None", value))
        return value.to_bytes()

    def literal_processor(self, dialect: Dialect) -> Callable[[Any], str]:
        """Write timestamps into the text of a statement, for ``literal_binds``."""
        literal = "decode('{}', 'hex')" if dialect.name == "postgresql" else "x'{}'"

        def process(value: Timestamp | None) -> str:
            data = self.process_bind_param(value, dialect)
            return "NULL" if data is None else literal.format(data.hex())

        return process

    def process_result_value(self, value: Any, dialect: Dialect) -> Timestamp | None:  # noqa: ARG002
        """Convert a value of the database back, unless psycopg has done that: ``register(load=True)``."""
        return value if value is None or isinstance(value, Timestamp) else Timestamp.from_bytes(value)
