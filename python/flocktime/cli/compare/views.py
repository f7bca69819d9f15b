"""Reads the views on the old table, and writes the SQL that makes them switch to the new table."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from flocktime._common.errors import short_repr
from flocktime.cli.compare.moments import literal, text_of, time_of
from flocktime.cli.compare.snapshot import Snapshot
from flocktime.cli.compare.switch import Limit, Unsafe
from flocktime.cli.compare.tables import COLUMNS, ResultTable

#: The head of a definition in SQLite, and what PostgreSQL adds to a definition, apart from the qualifiers of columns.
_NOISE: Final = re.compile(
    r"^CREATE\s+VIEW\s+[^(]*?\sAS\b|::(timestamp with time zone|bigint|numeric)|[();]", re.IGNORECASE
)
#: A string, which stays, or what SQLite keeps of the typed text: comments, the quotes of names, and the schema ``main``.
_SPELLING: Final = re.compile(r"""('[^']*')|--[^\n]*|/\*.*?\*/|["`\[\]]|\bmain\b["`\]]?\.""", re.DOTALL)
#: SQLite compares dates as text, so a bound with another offset than UTC does not mean what it says.
_TIME: Final = r"('[\d-]+(?: [\d:.]+(?:\+00|\+00:00)?)?'|[\d.]+)"
#: A branch that only selects columns from one table, within a period.
_PLAIN: Final = re.compile(
    rf"SELECT (\*|\w+(?: ?, ?\w+)*) FROM \w+( WHERE window_end ?> ?{_TIME})?( (WHERE|AND) window_end ?<= ?{_TIME})?",
    re.IGNORECASE,
)


class Branch(NamedTuple):
    """One ``SELECT`` of a view: the rows of a table whose windows end after ``after``, and by ``until``."""

    table: str
    after: int | None = None
    until: int | None = None


class View(NamedTuple):
    name: str
    branches: list[Branch]
    #: The selected columns, or ``None`` if the view does more than select the same columns from its branches.
    columns: list[str] | None


class Views:
    """The views that read the old table."""

    def __init__(self, snapshot: Snapshot, old: ResultTable, new: ResultTable, unit: str | None) -> None:
        self._snapshot = snapshot
        self._old = old
        self._new = new
        self._unit = unit
        self._views = []
        for name, definition, is_replaceable in snapshot.select(snapshot.dialect.select_views):
            query = " ".join(_NOISE.sub(" ", _SPELLING.sub(r"\1", definition or "")).split())
            if re.search(rf"\b(FROM([\w ]+,)*|JOIN) ?\b{old.name}\b(?!\.)", query, re.IGNORECASE):
                view = self._parse(name, query)
                self._views.append(view if is_replaceable else view._replace(columns=None))

    def current_cut(self) -> int | None:
        """Return the latest cut at which a view already switches from the old table to the new table."""
        cuts = [view.branches[-2].until for view in self._views if self._has_switched(view)]
        return max((cut for cut in cuts if cut is not None), default=None)

    def limits(self) -> Iterator[Limit]:
        """Yield each earlier cut to the old table. A cut before it would make the view repeat windows. Raises ``Unsafe``."""
        for view in self._views:
            last = self._up_to_old(view)[-1]
            if last.table != self._old.name and view.columns is not None:
                raise Unsafe(
                    f"the view {short_repr(view.name)} has already switched from {self._old.name} to {last.table}. "
                    f"Compare that table with {self._new.name}, or let the view end with {self._old.name} again"
                )
            if last.table == self._old.name and last.after is not None:
                time = text_of(last.after)
                yield Limit(last.after, f"the view {short_repr(view.name)} switches to {last.table} only at {time}")

    def warnings(self) -> Iterator[str]:
        for view in self._views:
            if view.columns is None and not self._has_switched(view):
                yield (
                    f"The view {short_repr(view.name)} reads {self._old.name}, and is too complex to be rewritten here. "
                    "Add the cut to it yourself, and keep its other tables."
                )

    def statements(self, cut: int) -> str:
        """Return the SQL that adds the cut to each plain view, or else creates a view. Raises ``Unsafe``."""
        statements = []
        for view in self._views:
            if view.columns is None:
                continue
            query = self._query(self._up_to_old(view), view.columns, cut)
            statements.append(self._snapshot.dialect.replace_view.format(name=_quoted(view.name), query=query))
        if statements:
            return "\n".join(statements)
        if any(len(view.branches) > 1 for view in self._views):
            # A new view would lack the earlier tables of that complex view.
            time = literal(cut, self._unit)
            return f"-- Take {self._old.sql} WHERE window_end <= {time}, and {self._new.sql} WHERE window_end > {time}."
        query = self._query([Branch(self._old.name)], ["*"], cut)
        return f'CREATE VIEW "{self._new.name}_view" AS\n{query};'

    def _has_switched(self, view: View) -> bool:
        return [branch.table for branch in view.branches[-2:]] == [self._old.name, self._new.name]

    def _up_to_old(self, view: View) -> list[Branch]:
        """Return a view's branches without the branch of the new table, so that a cut can be moved."""
        return view.branches[:-1] if self._has_switched(view) else view.branches

    def _query(self, branches: list[Branch], columns: list[str], cut: int) -> str:
        if columns == ["*"]:
            columns = self._old.columns
        if not set(columns) <= set(self._new.columns):
            missing = ", ".join(column for column in columns if column not in self._new.columns)
            raise Unsafe(f"{self._new.name} lacks the columns {missing} of {self._old.name}. Add them")
        # ``UNION ALL`` matches columns by position, and a migration may have created them in another order.
        is_usual = columns == self._old.columns == self._new.columns == COLUMNS
        selected = "*" if is_usual and len(branches) == 1 else ", ".join(map(_quoted, columns))
        branches = [*branches[:-1], branches[-1]._replace(until=cut), Branch(self._new.name, after=cut)]
        return "\nUNION ALL\n".join(self._select(selected, branch) for branch in branches)

    def _select(self, selected: str, branch: Branch) -> str:
        conditions = []
        if branch.after is not None:
            conditions.append(f"window_end > {literal(branch.after, self._unit)}")
        if branch.until is not None:
            conditions.append(f"window_end <= {literal(branch.until, self._unit)}")
        where = f" WHERE {' AND '.join(conditions)}" if conditions else ""
        return f"SELECT {selected} FROM {_quoted(branch.table)}{where}"

    def _parse(self, name: str, query: str) -> View:
        branches = []
        selections: set[str | None] = set()
        for text in re.split(r" UNION (?:ALL )?", query, flags=re.IGNORECASE):
            table, unqualified = _without_qualifiers(text)
            try:
                branch = Branch(table, self._bound(">", unqualified), self._bound("<=", unqualified))
                plain = _PLAIN.fullmatch(unqualified)
            except (ValueError, ArithmeticError):  # A bound is no time, so a rewrite would lose that condition.
                branch = Branch(table)
                plain = None
            branches.append(branch)
            selections.add(plain[1].replace(" ", "") if plain else None)
        selection = selections.pop() if len(selections) == 1 else None
        if selection is None or not _is_chain(branches) or re.search(r" UNION (?!ALL )", query, re.IGNORECASE):
            return View(name, branches, None)
        return View(name, branches, selection.split(","))

    def _bound(self, operator: str, text: str) -> int | None:
        if found := re.search(rf"\bwindow_end ?{operator} ?{_TIME}", text, re.IGNORECASE):
            return time_of(found[1].strip("'"), self._unit)
        return None


def _without_qualifiers(select: str) -> tuple[str, str]:
    """Return the first table of a ``SELECT``, and the statement without that table's alias and the qualifiers of its columns."""
    found = re.search(r"\bFROM (\w+)(?: (?:AS )?(\w+)(?= WHERE |$))?", select, re.IGNORECASE)
    if found is None:
        return "", select
    table, alias = found.groups()
    select = select.replace(found[0], f"FROM {table}")
    return table.lower(), re.sub(rf"\b{alias or table}\.", "", select)


def _is_chain(branches: list[Branch]) -> bool:
    """Whether the branches cover all times, and each branch begins where the previous branch ends."""
    cuts = [branch.until for branch in branches[:-1]]
    if None in cuts or branches[-1].until is not None:
        return False
    return [branch.after for branch in branches] == [None, *cuts]


def _quoted(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'
