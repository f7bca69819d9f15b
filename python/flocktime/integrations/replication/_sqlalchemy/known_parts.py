"""Refuses a statement that uses a part of a later SQLAlchemy, because the rewriting could drop that part or misread it.

SQLAlchemy lists every part of a statement in ``_traverse_internals``, because it computes its cache keys from that list. This
check cannot notice a known part whose meaning changes. ``tests/orms/sqlalchemy_twin`` can.
"""

from __future__ import annotations

from functools import cache
from typing import Any, Final, NoReturn

import sqlalchemy as sa
from sqlalchemy.orm import LoaderCriteriaOption

from flocktime.integrations.replication._batch import ReplicationError
from flocktime.integrations.replication._sqlalchemy.statements import subqueries

# The parts in SQLAlchemy 2.0 and 2.1. Before you add a part, teach the rewriting and the twin to handle it.
_OF_ALL: Final = """
    _compile_state_funcs _hints _independent_ctes _independent_ctes_opts _params _post_criteria_clause _prefixes
    _propagate_attrs _where_criteria _with_context_options _with_options dialect_options
"""
_OF_WRITES: Final = """
    _extra_froms _inline _maintain_values_ordering _multi_values _ordered_values _post_values_clause _return_defaults
    _return_defaults_columns _returning _select_names _sort_by_parameter_order _supplemental_returning _values
    include_insert_from_select_defaults select table
"""
_OF_QUERIES: Final = """
    _annotations _correlate _correlate_except _correlate_mode _distinct _distinct_on _fetch_clause _fetch_clause_options
    _for_update_arg _from_obj _group_by_clauses _having_criteria _label_style _limit_clause _memoized_select_entities
    _offset_clause _order_by_clauses _post_body_clause _post_select_clause _pre_columns_clause _raw_columns _setup_joins
    _statement_hints _suffixes
"""
_TABLE: Final = sa.table("blank")
#: A statement of each kind that uses no part.
_BLANK: Final[dict[str, Any]] = {
    "select": sa.select(),
    "insert": sa.insert(_TABLE),
    "update": sa.update(_TABLE),
    "delete": sa.delete(_TABLE),
}


@cache
def new_parts(kind: str) -> list[str]:
    """The parts of this kind of statement that the installed SQLAlchemy has added or renamed."""
    known = (_OF_ALL + (_OF_QUERIES if kind == "select" else _OF_WRITES)).split()
    return [name for name, _ in _BLANK[kind]._traverse_internals if name not in known]


def unknown_part(statement: Any) -> str | None:
    """A part that this statement uses, and that the rewriting does not know."""
    kind = statement.__visit_name__
    if kind not in _BLANK:
        return None
    for name in new_parts(kind):
        part, unused = getattr(statement, name), getattr(_BLANK[kind], name)
        if isinstance(part, sa.ClauseElement) or part != unused:
            return name
    # Without this method, hiding.py cannot keep its loader criteria out of subqueries.
    if kind in ("update", "delete") and not hasattr(LoaderCriteriaOption, "_should_include") and subqueries(statement):
        return "a subquery"
    return None


def refuse(statement: Any, part: str) -> NoReturn:
    """Raise the error for the result of ``unknown_part``."""
    raise ReplicationError(
        f"flocktime cannot hide tombstones from this {statement.__visit_name__}(), because it uses a clause of SQLAlchemy "
        f"{sa.__version__} that flocktime does not know ({part}). "
        "Upgrade flocktime, or select the keys with a simpler query and use the rows by key"
    )
