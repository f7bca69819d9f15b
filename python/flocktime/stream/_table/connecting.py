"""Chooses the ``Database`` for the path or the URL that the user has passed to ``Table``."""

from __future__ import annotations

import os
import re
from typing import NamedTuple

from flocktime._common.arguments import checked_str
from flocktime.stream._table.database import Database, shown
from flocktime.stream._table.postgresql import PostgreSQL
from flocktime.stream._table.sqlite import SQLite


class Location(NamedTuple):
    is_postgresql: bool
    #: The part of PostgreSQL's URL after ``://``, or the path of SQLite's file.
    address: str


def connect(database: str | os.PathLike[str], name: str) -> Database:
    """Open the table ``name`` at a path or a URL."""
    if not isinstance(database, str | os.PathLike):
        raise TypeError(f"database must be a path or a postgresql:// URL, not {type(database).__name__}")
    check_name(name)
    location = locate(os.fspath(database))
    if location.is_postgresql:
        return PostgreSQL(location.address, name)
    return SQLite(location.address, name)


def check_name(name: str) -> None:
    """Check a table's name strictly, because it is the only argument that is inserted into SQL."""
    if not re.fullmatch("[a-z_][a-z0-9_]{0,49}", checked_str("name", name)):
        raise ValueError(
            f"name must be 1 to 50 lowercase letters, digits and underscores, without a leading digit, got {shown(name)}"
        )
    if name in ("flocktime_progress", "flocktime_checkpoints", "flocktime_asides", "flocktime_states"):
        raise ValueError(f"follow needs the table {name} for itself: choose another name")


def locate(database: str) -> Location:
    """Parse a path or a URL, which may use SQLAlchemy's syntax."""
    if url := re.fullmatch(r"postgres(?:ql)?(?:\+\w+)?://(.*)\n?", database):
        return Location(is_postgresql=True, address=url[1])
    if url := re.fullmatch(r"sqlite(?:\+\w+)?:///([^?]+)", database):
        return Location(is_postgresql=False, address=url[1])
    # A URL scheme needs at least two letters here, so that a Windows path such as C:/results.db is accepted.
    is_connection_string = re.search(r"\w\w:(/|.*@)|^\w+=", database)
    if not database or is_connection_string:
        raise ValueError(f"database must be a path such as ./results.db or a postgresql:// URL, got {shown(database)}")
    return Location(is_postgresql=False, address=database)
