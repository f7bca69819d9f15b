"""The reference model: the last write of each cell. It takes only the version of each write from the databases."""

from __future__ import annotations

from collections import defaultdict

from tests.orms.histories.schema import LINK


def identity(table, row):
    """A link is identified by its ends, whichever key it has."""
    return table.place(row) if table is LINK else row["id"]


class Model:
    def __init__(self):
        self._writes = defaultdict(lambda: defaultdict(dict))

    def record(self, table, row, assigned):
        """Note a write that has assigned these columns, and has resulted in this row."""
        names = set(assigned)
        if not table.by_column:
            names.update(table.columns, ["deleted"])
        elif names.intersection(table.unique):
            names.update(table.unique)
        cells = self._writes[table][identity(table, row)]
        for name in names:
            if name not in cells or cells[name][0] < row["sync_version"]:
                cells[name] = row["sync_version"], row[name]

    def rows(self, table):
        """The rows by identity, once all writes have arrived."""
        return {key: {name: value for name, (_, value) in cells.items()} for key, cells in self._writes[table].items()}

    def collisions(self, table):
        """The groups of different live rows that need the same unique value. Only the application can cure them."""
        holders = defaultdict(list)
        for key, cells in self.rows(table).items():
            row = cells | {"id": key}
            if not row["deleted"]:
                holders[table.place(row)].append(row)
        return [rows for rows in holders.values() if len(rows) > 1]

    def check(self, table, stored):
        """A live row has all its last writes. A tombstone keeps the cells that no constraint covers."""
        found = {identity(table, row): row for row in stored.values()}
        expected = self.rows(table)
        assert found.keys() == expected.keys(), f"lost: the rows {found.keys() ^ expected.keys()} of {table.name}"
        for key, row in expected.items():
            names = table.others if row["deleted"] else table.columns
            for name in ["deleted", *names]:
                assert found[key][name] == row[name], f"lost: {name} of {table.name} {key}, {found[key]} is not {row}"
