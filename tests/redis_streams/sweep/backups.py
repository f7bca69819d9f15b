"""Copies of what the servers store. They are taken and restored while no program writes."""

import os

from tests.tables.storage import FOLLOWED


class RedisBackup:
    def __init__(self, client):
        self._client = client
        self._values = {key: client.dump(key) for key in client.keys("*")}

    def restore(self):
        with self._client.pipeline() as transaction:
            transaction.flushdb()
            for key, value in self._values.items():
                transaction.restore(key, 0, value)
            transaction.execute()


class DatabaseBackup:
    """Restoring it drops the tables of flocktime that did not exist yet."""

    def __init__(self, database):
        self._database = database
        self._statements = []
        existing = database.sql("SELECT tablename FROM pg_tables")
        for name in FOLLOWED:
            if (name,) in existing:
                copy = f"{name}_{os.urandom(4).hex()}"
                database.sql(f"CREATE TEMP TABLE {copy} AS TABLE {name}")
                self._statements += [f"DELETE FROM {name}", f"INSERT INTO {name} TABLE {copy}"]
            else:
                self._statements.append(f"DROP TABLE IF EXISTS {name}")

    def restore(self):
        self._database.sql("; ".join(self._statements))
