"""The unique constraints of a Django model, as conditions that find the rows in the way of a write."""

# mypy: disable-error-code="import-untyped, misc"
# Django has no type hints.

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from typing import Any

from django.db import models
from django.db.models import F, Q
from django.db.models.lookups import Exact, IsNull

#: The values that a row is about to have, by field.
Values = Mapping[Any, Any]


@dataclass(frozen=True)
class Unique:
    """The primary key, or a unique constraint."""

    expressions: Sequence[Any]
    #: The fields that the expressions read.
    fields: Sequence[Any]
    condition: Any
    #: The fields whose change can make a row collide with a tombstone. They include those of the condition.
    inputs: Sequence[Any]
    are_nulls_distinct: bool
    is_deferred: bool

    def excludes(self, alias: str, values: Values) -> bool:
        """Whether these values are known to keep a row out of a partial index."""
        if not self.condition:
            return False
        cells = {
            name: value if is_expression(value) else models.Value(value, getattr(field, "target_field", field))
            for field, value in values.items()
            for name in (field.name, field.attname)
            if name in self.condition.referenced_base_fields
        }
        return cells.keys() == self.condition.referenced_base_fields and not self.condition.check(cells, using=alias)

    def collision(self, values: Values) -> Any:
        """The condition for stored rows that collide with these values."""
        new = {
            F(name): values[field] if is_expression(values[field]) else models.Value(values[field], field)
            for field in self.fields
            for name in (field.name, field.attname)
        }
        condition = self.condition
        for stored in self.expressions:
            wanted = stored.replace_expressions(new)
            is_equal = Q(Exact(stored, wanted))
            if not self.are_nulls_distinct:
                is_equal |= Q(IsNull(stored, True), IsNull(wanted, True))
            condition &= is_equal
        return condition


@cache
def uniques_of(model: Any) -> list[Unique]:
    """The primary key comes first."""
    meta = model._meta.concrete_model._meta
    groups = [[field.name for field in meta.pk_fields], *meta.unique_together]
    groups += [[field.name] for field in meta.concrete_fields if field.unique and not field.primary_key]
    constraints = [models.UniqueConstraint(fields=names, name="implicit") for names in groups]
    constraints += [each for each in meta.constraints if isinstance(each, models.UniqueConstraint)]
    return [_described(meta, each) for each in constraints]


def _described(meta: Any, constraint: Any) -> Unique:
    generated = {F(field.name): field.expression for field in meta.concrete_fields if field.generated}
    expressions = []
    for each in constraint.expressions or map(F, constraint.fields):
        # This removes what only an index has, such as a direction.
        plain = each.get_expression_for_validation() if hasattr(each, "get_expression_for_validation") else each
        expressions.append(plain.replace_expressions(generated))
    names = dict.fromkeys(path[0] for each in expressions for path in meta.model._get_expr_references(each))
    condition = constraint.condition or Q()
    inputs = [*names, *sorted(condition.referenced_base_fields - {"pk", "deleted"})]
    return Unique(
        expressions,
        [meta.get_field(name) for name in names],
        condition,
        [meta.get_field(name) for name in inputs],
        are_nulls_distinct=constraint.nulls_distinct is not False,
        is_deferred=constraint.deferrable is models.Deferrable.DEFERRED,
    )


def is_expression(value: Any) -> bool:
    return hasattr(value, "resolve_expression")
