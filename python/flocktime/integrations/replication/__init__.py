"""Replicated rows of which the last write wins, for PostgreSQL, MySQL, MariaDB and SQLite.

Several databases contain the same table, and each accepts writes. After they exchange their changes, all have the same rows.
The modules ``sqlalchemy`` and ``django`` each offer a base class and the functions ``changes``, ``cursor`` and ``apply``.
You provide the transport. ``docs/databases.md`` has the recipes.
"""

from flocktime.integrations.replication._batch import Batch, ReplicationError

__all__ = ["Batch", "ReplicationError"]
