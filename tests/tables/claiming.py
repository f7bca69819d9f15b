"""Creates a result table, and claims it as ``follow`` does, but without a source."""

import flocktime.stream as fs
from flocktime.stream._table.statements import PRIMARY_KEY, columns
from flocktime.stream._table.transactions import Transactions


def create(database, name, time_type, options=""):
    definition = ", ".join(f"{column} {kind}" for column, kind in columns(time_type, "jsonb").items())
    database.sql(f"CREATE TABLE {name} ({definition}, PRIMARY KEY ({PRIMARY_KEY})) {options}")


def transactions_on(table, unit=None):
    return Transactions(table._store, fs.Stream(time="at", unit=unit), bool)


class Claimed:
    """One partition, which is claimed at once."""

    def __init__(self, table, unit=None, number=0):
        self._transactions = transactions_on(table, unit)
        self.progress = self._transactions.claim([number])[number].progress

    def add(self, pane, revision=None):
        self.progress.pending.add(pane, revision)

    def commit(self, checkpoint=None):
        self._transactions.commit({self.progress: checkpoint})


def claimed(database, name, unit=None):
    return Claimed(fs.Table(database.url, name, run="test"), unit)
