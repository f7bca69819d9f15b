"""Random calls of ``delete()`` and ``update()``. Each call is Python source, so a failure shows what a user would write."""

from __future__ import annotations

from dataclasses import dataclass
from random import Random

from tests.orms.django_twin.schemas import CODES, KEYS, NUMBERS, Schema

SELECTIONS = ("key", "filter", "exclude", "two filters", "count", "exists", "subquery", "related manager")
#: Each kind of call that ``random_call`` returns.
KINDS = (
    "delete a loaded object",
    "delete an object by its key",
    *(f"{verb} by {selection}" for verb in ("delete", "update") for selection in SELECTIONS),
)


@dataclass(frozen=True)
class Call:
    kind: str
    #: The table whose rows the call selects.
    table: str
    source: str


def random_call(rng: Random, schema: Schema) -> Call:
    return _Generator(rng, schema).call()


class _Generator:
    def __init__(self, rng: Random, schema: Schema) -> None:
        self._rng = rng
        self._schema = schema
        self._reference = rng.choice(schema.references)

    def call(self) -> Call:
        rng = self._rng
        if rng.random() < 0.25:
            return self._delete_object()
        selection = rng.choice(SELECTIONS)
        table, rows = self._select(selection)
        rows += rng.choice(self._options(table))
        if rng.random() < 0.6:
            return Call(f"delete by {selection}", table, f"{rows}.delete()")
        return Call(f"update by {selection}", table, f"{rows}.update({self._assignment(table)})")

    def _options(self, table: str) -> list[str]:
        """Methods of a queryset that must not change which rows a write affects."""
        options = ["", "", ".distinct()", ".order_by('-code')", ".only('number')"]
        for each in self._schema.parents_of(table):
            options += [f".select_related('{each.name}')", f".order_by('{each.name}__number')"]
        return options

    def _delete_object(self) -> Call:
        table = self._reference.parent
        model = self._model(table)
        key = self._rng.choice(KEYS)
        if self._rng.random() < 0.3:
            return Call("delete an object by its key", table, f"{model}(pk={key}).delete()")
        return Call("delete a loaded object", table, f"{model}.objects.get(pk={key}).delete()")

    def _model(self, table: str) -> str:
        return f"{table}Proxy" if self._rng.random() < 0.15 else table

    def _select(self, selection: str) -> tuple[str, str]:
        """Returns a table, and a queryset of its rows."""
        rng, reference = self._rng, self._reference
        if selection == "related manager" and not reference.is_unique:
            return reference.child, f"{reference.parent}(pk={rng.choice(KEYS)}).{reference.related_name}.all()"
        table = reference.parent
        if selection not in ("count", "exists", "subquery"):
            table = rng.choice([reference.parent, reference.child])
        return table, f"{self._model(table)}.objects.{self._filter(selection, table)}"

    def _filter(self, selection: str, table: str) -> str:
        rng, reference = self._rng, self._reference
        children = f"{reference.child}.objects.filter({self._condition(reference.child)})"
        match selection:
            case "filter" | "exclude":
                return f"{selection}({self._condition(table)})"
            case "two filters":
                return f"filter({self._condition(table)}).exclude({self._condition(table)})"
            case "count":
                return f"annotate(total=Count('{reference.related_name}')).filter(total={rng.choice(NUMBERS)})"
            case "exists":
                negation = rng.choice(["", "~"])
                return f"filter({negation}Exists({children}.filter({reference.name}=OuterRef('pk'))))"
            case "subquery":
                return f"filter(pk__in={children}.values('{reference.column}'))"
            case _:
                return f"filter(pk={rng.choice(KEYS)})"

    def _condition(self, table: str) -> str:
        if self._rng.random() < 0.35:
            return f"{self._lookup(table)} {self._rng.choice('|&')} {self._lookup(table)}"
        return self._lookup(table)

    def _lookup(self, table: str) -> str:
        """A comparison at the end of up to two relations, which can lead to parents or to children."""
        rng = self._rng
        path = ""
        unconstrained = [f"{each.name}__" for each in self._schema.parents_of(table) if not each.has_constraint]
        may_pass_tombstone = False
        for _ in range(rng.randint(0, 2)):
            steps = [(each.name, each.parent) for each in self._schema.parents_of(table)]
            steps += [(each.related_name, each.child) for each in self._schema.children_of(table)]
            if steps:
                may_pass_tombstone = path in unconstrained
                name, table = rng.choice(steps)
                path += f"{name}__"
        comparisons = [f"number={rng.choice(NUMBERS)}", f"pk={rng.choice(KEYS)}", f"code__gt={rng.choice(CODES)}"]
        if path and not may_pass_tombstone:  # It is a stated limit that a negated isnull sees a deleted parent.
            comparisons.append(f"isnull={rng.choice([True, False])}")
        negation = rng.choice(["", "", "", "~"])
        return f"{negation}Q({path}{rng.choice(comparisons)})"

    def _assignment(self, table: str) -> str:
        rng = self._rng
        choices = [f"number={rng.choice(NUMBERS)}", "number=F('number') + 1", f"code={rng.choice(CODES)}"]
        for each in self._schema.parents_of(table):
            choices.append(f"{each.column}={rng.choice(KEYS)}")
            if each.is_nullable:
                choices.append(f"{each.name}=None")
        for each in self._schema.children_of(table):
            if each.child != table:  # Otherwise SQLite's result depends on the order in which it visits the rows.
                children = f"{each.child}.objects.filter({each.name}=OuterRef('pk')).order_by('pk')"
                choices.append(f"number=Subquery({children}.values('number')[:1])")
        return rng.choice(choices)
