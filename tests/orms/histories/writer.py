"""Random writes that would be valid in a database without tombstones."""

from __future__ import annotations

from datetime import date, timedelta

from tests.orms.histories.schema import ADDRESS, COVER, FOLDER, ITEM, LINK, SHIFT, TABLES, TAG

#: Unique columns have so few values that they are often reused, and often collide.
COMMON_VALUES = 6


def value_of(column, number):
    if column == "name":
        return f"name {number}"
    if column == "day":
        return date(2030, 1, 1) + timedelta(days=number)
    return number


class Writer:
    """The application of one database. It checks that each write does just what it was asked, and tells the model."""

    def __init__(self, history, replica):
        self.history, self.replica, self.rng = history, replica, history.rng

    def transact(self):
        tables = [FOLDER, TAG, ITEM, ITEM, LINK, LINK, ADDRESS, SHIFT]
        # A one-to-one row has no value to give up, so the manual does not promise that several writers can share its table.
        if self is self.history.writers[0]:
            tables.append(COVER)
        table = self.rng.choice(tables)
        actions = [self.add, self.add, self.drop]
        if table is not LINK:
            actions.append(self.annotate)
        if table not in (LINK, COVER):
            actions += [self.move, self.rotate]
        with self.replica.transaction():
            for action in self.rng.choices(actions, k=self.rng.randint(1, 3)):
                rows = list(self.replica.live(table).values())
                self.rng.shuffle(rows)
                if rows:
                    action(table, rows)
                else:
                    self.add(table, rows)

    def add(self, table, rows):
        if cells := self._free_cells(table, rows):
            self.insert(table, cells)

    def drop(self, table, rows):
        self.delete(table, rows[0]["id"])

    def annotate(self, table, rows):
        self.update(table, rows[0]["id"], {"note": next(self.history.numbers)})

    def move(self, table, rows):
        if cells := self._free_cells(table, rows[1:]):
            del cells["note"]
            self.update(table, rows[0]["id"], cells)

    def rotate(self, table, rows):
        """Up to three rows exchange their unique values."""
        if table is ITEM:
            folders = self.replica.live(FOLDER)
            rows = [row for row in rows if row["folder_id"] in folders]
        rows = rows[: self.rng.randint(2, 3)]
        if len(rows) > 1:
            self.step_aside(table, rows[0]["id"])
            for giver, taker in zip(rows, [*rows[1:], rows[0]], strict=True):
                self.update(table, taker["id"], {name: giver[name] for name in table.constrained})

    def step_aside(self, table, key):
        """Give a row a unique value that was never used."""
        column = table.unique[-1]
        self.update(table, key, {column: value_of(column, next(self.history.numbers))})

    def _free_cells(self, table, rows):
        """Random cells with live parents, which collide with none of these rows. ``None`` if the search fails."""
        choices = {name: [value_of(name, number) for number in range(COMMON_VALUES)] for name in table.unique}
        choices |= {name: list(self.replica.live(TABLES[parent]))[:3] for name, parent in table.parents.items()}
        choices |= {name: [next(self.history.numbers)] for name in table.others}
        if table is FOLDER:
            choices["parent_id"].append(None)
        if table.condition:
            choices[table.condition] = [True, True, False]
        if not all(choices.values()):
            return None
        taken = set(map(table.place, rows))
        drawn = ({name: self.rng.choice(values) for name, values in choices.items()} for _ in range(5))
        return next((cells for cells in drawn if table.place(cells) not in taken), None)

    def insert(self, table, cells):
        before = self.replica.rows(table)
        key = self._run(self.replica.insert, table.name, cells)
        self.history.log(self.replica, f"got the key {key}")
        if key in before:
            assert before[key]["deleted"], f"lost: a new {table.name} replaced the live row {key}"
            assert table in (LINK, COVER), f"refused: a new {table.name} got the key of the tombstone {key}"
        self._record(table, before, {key: cells | {"deleted": False}})

    def update(self, table, key, cells):
        before = self.replica.rows(table)
        if changed := {name: value for name, value in cells.items() if before[key][name] != value}:
            self._run(self.rng.choice([self.replica.edit, self.replica.update]), table.name, key, **changed)
            self._record(table, before, {key: changed})

    def delete(self, table, key):
        before = {each: self.replica.rows(each) for each in TABLES.values()}
        self._run(self.replica.remove, table.name, key)
        gone = {(table.name, key)}
        for child, rows in before.items():
            writes = {}
            for row in (row for row in rows.values() if not row["deleted"]):
                broken = [name for name, parent in child.parents.items() if (parent, row[name]) in gone]
                is_gone = (child.name, row["id"]) in gone
                if broken == ["parent_id"] and not is_gone:
                    writes[row["id"]] = {"parent_id": None}
                elif broken or is_gone:
                    writes[row["id"]] = {"deleted": True}
                    gone.add((child.name, row["id"]))
            self._record(child, rows, writes)

    def _run(self, write, *arguments, **cells):
        self.history.log(self.replica, f"{write.__name__} {arguments} {cells or ''}")
        try:
            return write(*arguments, **cells)
        except Exception as error:
            raise AssertionError(f"refused: {error}") from error

    def _record(self, table, before, writes):
        after = self.replica.rows(table)
        assert after.keys() == before.keys() | writes.keys(), f"lost: a local write changed the keys of {table.name}"
        for key, row in after.items():
            former, cells = before.get(key, {"sync_version": b""}), writes.get(key, {})
            expected = former | cells
            names = ["deleted", *(table.others if expected["deleted"] else table.columns)]
            assert all(row[name] == expected[name] for name in names), f"lost: a local write left {row}, not {expected}"
            if cells or row != former:
                assert row["sync_version"] > former["sync_version"], f"lost: the version of {row} did not increase"
                self.history.model.record(table, row, cells)
