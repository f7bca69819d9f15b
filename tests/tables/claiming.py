"""Creates a result table, and claims it as ``follow`` does, but without a source."""

import flocktime.stream as fs
from flocktime.stream._table.progress import Progress
from flocktime.stream._table.statements import PRIMARY_KEY, columns


def create(database, name, time_type, options=""):
    definition = ", ".join(f"{column} {kind}" for column, kind in columns(time_type, "jsonb").items())
    database.sql(f"CREATE TABLE {name} ({definition}, PRIMARY KEY ({PRIMARY_KEY})) {options}")


def claimed(database, name, unit=None):
    progress = Progress(fs.Table(database.url, name, run="test")._store, fs.Stream(time="at", unit=unit), 0, bool)
    progress.claim()
    return progress
