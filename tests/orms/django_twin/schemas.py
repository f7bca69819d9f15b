"""Random schemas that pass Django's checks, and random rows for them."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from random import Random

PYTHON_ACTIONS = ("CASCADE", "PROTECT", "RESTRICT", "SET_NULL", "SET_DEFAULT", "SET", "DO_NOTHING")
DATABASE_ACTIONS = ("DB_CASCADE", "DB_SET_NULL", "DB_SET_DEFAULT", "DO_NOTHING")
#: These actions assign ``DEFAULT_KEY``.
ASSIGNING_ACTIONS = ("SET_DEFAULT", "SET", "DB_SET_DEFAULT")
#: ``flocktime.E001`` rejects all other actions in a replicated child of a plain parent.
_ACTIONS_OF_PLAIN_PARENTS = ("PROTECT", "RESTRICT", "SET_NULL", "DO_NOTHING")

KEYS = range(1, 7)
DEFAULT_KEY = 1
#: The values of the column ``number``.
NUMBERS = range(3)
#: The values of the unique column ``code``.
CODES = range(10)

#: The values of each row, by table and key.
Rows = dict[str, dict[int, dict[str, int | None]]]


@dataclass(frozen=True)
class Table:
    name: str
    is_replicated: bool
    by_column: bool


@dataclass(frozen=True)
class Reference:
    """A foreign key."""

    child: str
    name: str
    parent: str
    action: str
    is_nullable: bool
    is_unique: bool
    has_constraint: bool

    @property
    def column(self) -> str:
        return f"{self.name}_id"

    @property
    def related_name(self) -> str:
        return f"{self.child.lower()}_{self.name}"


@dataclass(frozen=True)
class Schema:
    tables: dict[str, Table]
    references: list[Reference]
    orderings: dict[str, list[str]]
    #: Django deletes in another way if a model has signal receivers.
    has_receivers: bool

    def parents_of(self, table: str) -> list[Reference]:
        return [each for each in self.references if each.child == table]

    def children_of(self, table: str) -> list[Reference]:
        return [each for each in self.references if each.parent == table]

    def __str__(self) -> str:
        parts = [*self.tables.values(), *self.references, f"{self.orderings=}", f"{self.has_receivers=}"]
        return "\n".join(map(str, parts))


def random_schema(rng: Random, actions: Sequence[str]) -> Schema:
    """Django does not let a chain of references mix ``PYTHON_ACTIONS`` with ``DATABASE_ACTIONS``, so pass one kind."""
    tables = {}
    for name in "ABCDE"[: rng.randint(2, 5)]:
        is_replicated = name == "A" or rng.random() < 0.65
        tables[name] = Table(name, is_replicated, by_column=is_replicated and rng.random() < 0.4)
    references = list(_random_references(rng, list(tables.values()), actions))
    orderings = {name: _random_ordering(rng, name, references) for name in tables}
    return Schema(tables, references, orderings, has_receivers=rng.random() < 0.4)


def _random_references(rng: Random, tables: list[Table], actions: Sequence[str]) -> Iterator[Reference]:
    """Most references lead to an earlier table. The others form self references and cycles, so they are nullable."""
    for at, child in enumerate(tables):
        earlier = tables[:at]
        count = rng.randint(1, 3) if earlier else rng.randint(0, 1)
        for name in ("x", "y", "z")[:count]:
            parent = rng.choice(earlier if earlier and rng.random() < 0.75 else tables)
            action = _random_action(rng, child, parent, actions)
            is_unique = action not in ASSIGNING_ACTIONS and rng.random() < 0.12
            has_constraint = action != "DO_NOTHING" or rng.random() < 0.6
            needs_null = action.endswith("SET_NULL") or parent not in earlier or is_unique or not has_constraint
            is_nullable = needs_null or rng.random() < 0.4
            yield Reference(child.name, name, parent.name, action, is_nullable, is_unique, has_constraint)


def _random_action(rng: Random, child: Table, parent: Table, actions: Sequence[str]) -> str:
    """Cascades are frequent, because they lead to the other actions."""
    if child.is_replicated and not parent.is_replicated:
        return rng.choice([each for each in actions if each in _ACTIONS_OF_PLAIN_PARENTS])
    if rng.random() < 0.35:
        return rng.choice([each for each in actions if each.endswith("CASCADE")])
    return rng.choice(actions)


def _random_ordering(rng: Random, table: str, references: list[Reference]) -> list[str]:
    choices = [[], ["-number"]]
    for each in references:
        if each.child == table:
            choices.append([f"{each.name}__number", "pk"])
            if each.parent < table:  # This uses the parent's own ordering, which must not lead back.
                choices.append([each.name, "number"])
    return rng.choice(choices)


def random_rows(rng: Random, schema: Schema) -> Rows:
    """Rows with valid references. Some replicated rows are tombstones, to which only other tombstones refer."""
    rows: Rows = {}
    for name, table in schema.tables.items():
        rows[name] = {}
        for key, code in zip(KEYS, rng.sample(CODES, len(KEYS)), strict=True):
            is_deleted = table.is_replicated and key != DEFAULT_KEY and rng.random() < 0.25
            rows[name][key] = {"number": rng.choice(NUMBERS), "code": code, "deleted": is_deleted}
    for reference in schema.references:
        _link(rng, reference, rows)
    return rows


def _link(rng: Random, reference: Reference, rows: Rows) -> None:
    parents = dict(rows[reference.parent])
    for row in rows[reference.child].values():
        keys = [key for key, parent in parents.items() if row["deleted"] or not parent["deleted"]]
        if not keys or (reference.is_nullable and rng.random() < 0.35):
            row[reference.column] = None
            continue
        row[reference.column] = key = rng.choice(keys)
        if reference.is_unique:
            del parents[key]
