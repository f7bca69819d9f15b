"""Reads the views on the old table, and writes the SQL that makes them switch to the new table."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final, NamedTuple

from flocktime._common.errors import short_repr
from flocktime._common.quoting import printable
from flocktime.cli.compare._catalogue import StoredView, views_on
from flocktime.cli.compare.differences import SAME_KEY
from flocktime.cli.compare.moments import literal, text_of, time_of
from flocktime.cli.compare.snapshot import Snapshot
from flocktime.cli.compare.switch import Cut, Limit, Unsafe
from flocktime.cli.compare.tables import COLUMNS, ResultTable, quoted

#: The head of a definition in SQLite, and what PostgreSQL adds to a definition, apart from the qualifiers of columns.
_NOISE: Final = re.compile(
    r"^CREATE\s+VIEW\s+[^(]*?\sAS\b|::(timestamp with time zone|bigint|numeric)|[();]", re.IGNORECASE
)
#: SQLite compares dates as text, so a bound with another offset than UTC does not mean what it says.
_TIME: Final = r"('[\d-]+(?: [\d:.]+(?:\+00|\+00:00)?)?'|[\d.]+)"
#: A branch that only selects columns from one table, within a period.
_PLAIN: Final = re.compile(
    rf"SELECT (\*|\w+(?: ?, ?\w+)*) FROM [\w.]+( WHERE window_end ?> ?{_TIME})?( (WHERE|AND) window_end ?<= ?{_TIME})?",
    re.IGNORECASE,
)


class Branch(NamedTuple):
    """One ``SELECT`` of a view: the rows of a table whose windows end after ``after``, and by ``until``."""

    table: str
    after: int | None = None
    until: int | None = None
    #: A cut per key, which both of its branches contain as the condition ``window_start < cut``.
    cut_per_key: int | None = None


class View(NamedTuple):
    stored: StoredView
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
        for stored in views_on(snapshot, old, new):
            view = self._parse(stored)
            # On SQLite, a plain view of another table can contain the old table's name, for example in a comment.
            if view.columns is None or any(branch.table == old.name for branch in view.branches):
                self._views.append(view)

    def current_cut(self) -> int | None:
        """Return the latest cut at which a view already switches from the old table to the new table."""
        branches = [view.branches[-2] for view in self._views if self._has_switched(view)]
        cuts = [branch.cut_per_key or branch.until for branch in branches]
        return max((cut for cut in cuts if cut is not None), default=None)

    def limits(self) -> Iterator[Limit]:
        """Yield each earlier cut to the old table. A cut before it would make the view repeat windows. Raises ``Unsafe``."""
        for view in self._views:
            if not view.branches:
                continue
            name = short_repr(view.stored.name)
            last = self._up_to_old(view)[-1]
            if last.table != self._old.name and view.columns is not None:
                raise Unsafe(
                    f"the view {name} has already switched from {self._old.name} to {last.table}. "
                    f"Compare that table with {self._new.name}, or let the view end with {self._old.name} again"
                )
            if last.table == self._old.name and last.after is not None:
                time = text_of(last.after)
                yield Limit(last.after, f"the view {name} switches to {last.table} only at {time}")

    def warnings(self) -> Iterator[str]:
        for view in self._views:
            name = short_repr(view.stored.name)
            if view.columns is None and not self._has_switched(view):
                yield self._how_to_add_the_cut(view.stored)
            if view.stored.refused_roles:
                yield f"The view {name} {self._lacks_privilege(view.stored)}."
            if view.stored.schema_grants and not self._has_switched(view):
                yield (
                    f"The owner of the view {name} lacks privileges to replace it. Replace it as a superuser, or first run: "
                    + " ".join(view.stored.schema_grants)
                )

    def statements(self, cut: Cut) -> str:
        """Return the SQL that adds the cut to each plain view, or else creates a view. Raises ``Unsafe``."""
        statements = []
        for view in self._views:
            if view.columns is None:
                continue
            query = self._query(self._up_to_old(view), view.stored.tables, view.columns, cut)
            if view.stored.refused_roles:
                # PostgreSQL would accept the new definition, and then refuse each query. The ``GRANT`` is not part of the
                # printed SQL, because another role must run it, and psql continues after an error.
                raise Unsafe(f"the view {short_repr(view.stored.name)} {self._lacks_privilege(view.stored)}")
            statements.append(self._snapshot.dialect.replace_view.format(name=view.stored.sql, query=query))
        if statements:
            return "\n".join(statements)
        if any(self._has_earlier_tables(view) for view in self._views):
            # A new view would lack the earlier tables of that complex view.
            old = f"{self._old.sql} WHERE {self._before(cut)}"
            return printable(f"-- Take {old}, and {' '.join(self._new_rows(cut).splitlines())}.")
        query = self._query([Branch(self._old.name)], {self._old.name: self._old.sql}, ["*"], cut)
        name = self._new.in_same_schema(f"{self._new.name}_view")
        return f"CREATE VIEW {name} AS\n{query};"

    def _how_to_add_the_cut(self, view: StoredView) -> str:
        start = f"The view {short_repr(view.name)} reads {self._old.name}"
        if self._new.name in view.tables:
            return f"{start} and {self._new.name}, but its cut cannot be read here. Check that it has the same cut."
        obstacle = view.obstacle or "is too complex to be rewritten here"
        return f"{start}, and {obstacle}. Add the cut to it yourself, and keep its other tables."

    def _lacks_privilege(self, view: StoredView) -> str:
        roles = ", ".join(view.refused_roles)
        return (
            f"reads its tables as {roles}, who may not read {self._new.name}, so its queries fail once it has the cut. "
            f"As the table's owner, run GRANT SELECT ON {self._new.sql} TO {roles}; and compare again"
        )

    def _has_earlier_tables(self, view: View) -> bool:
        if view.stored.definition is None:
            return bool(view.stored.tables.keys() - {self._old.name, self._new.name})
        return len(view.branches) > 1

    def _has_switched(self, view: View) -> bool:
        """Whether a view reads the old table only up to a cut, and the new table after that cut."""
        tables = [branch.table for branch in view.branches]
        if tables[-2:] != [self._old.name, self._new.name] or self._old.name in tables[:-2]:
            return False
        old, new = view.branches[-2:]
        if old.cut_per_key is not None:
            return old.cut_per_key == new.cut_per_key
        return old.until is not None and old.until == new.after

    def _up_to_old(self, view: View) -> list[Branch]:
        """Return a view's branches without the branch of the new table, so that a cut can be moved."""
        return view.branches[:-1] if self._has_switched(view) else view.branches

    def _query(self, branches: list[Branch], tables: dict[str, str], columns: list[str], cut: Cut) -> str:
        if columns == ["*"]:
            columns = self._old.columns
        if not set(columns) <= set(self._new.columns):
            missing = ", ".join(column for column in columns if column not in self._new.columns)
            raise Unsafe(f"{self._new.name} lacks the columns {missing} of {self._old.name}. Add them")
        # ``UNION ALL`` matches columns by position, and a migration may have created them in another order.
        is_usual = columns == self._old.columns == self._new.columns == COLUMNS
        selected = "*" if is_usual and len(branches) == 1 else ", ".join(map(quoted, columns))
        # Each branch ends where the next branch begins.
        cuts = [Cut(branch.after) for branch in branches if branch.after is not None]
        sources = []
        for branch, end in zip(branches, [*cuts, cut], strict=True):
            after = "" if branch.after is None else f"window_end > {literal(branch.after, self._unit)} AND "
            sources.append(f"{tables[branch.table]} WHERE {after}{self._before(end)}")
        sources.append(self._new_rows(cut))
        return "\nUNION ALL\n".join(f"SELECT {selected} FROM {source}" for source in sources)

    def _before(self, cut: Cut) -> str:
        """Return the condition for the rows that a view takes from the table before a cut."""
        time = literal(cut.time, self._unit)
        return f"window_end <= {time}" if cut.last_handover is None else f"window_start < {time}"

    def _new_rows(self, cut: Cut) -> str:
        """Return the new table with the condition for the rows that a view takes from it."""
        time = literal(cut.time, self._unit)
        if cut.last_handover is None:
            return f"{self._new.sql} WHERE window_end > {time}"
        # Only the sessions up to the last handover need a lookup in the old table.
        last = literal(cut.last_handover, self._unit)
        return (
            f"{self._new.sql} AS one WHERE window_start >= {time}\n"
            f"  AND (window_end > {last} OR NOT EXISTS (\n"
            f"    SELECT 1 FROM {self._old.sql} AS other\n"
            f"    WHERE {SAME_KEY}\n"
            f"      AND other.window_start < {time}\n"
            f"      AND other.window_end > one.window_start AND other.window_end <= {last}))"
        )

    def _parse(self, stored: StoredView) -> View:
        if stored.definition is None:
            return View(stored, [], None)
        query = " ".join(_NOISE.sub(" ", stored.definition).split())
        branches = []
        selections: set[str | None] = set()
        for text in re.split(r" UNION (?:ALL )?", query, flags=re.IGNORECASE):
            table, unqualified = _without_qualifiers(text)
            try:
                branch = Branch(
                    table,
                    after=self._bound("window_end ?>", unqualified),
                    until=self._bound("window_end ?<=", unqualified),
                    cut_per_key=self._bound("window_start ?<", unqualified),
                )
                plain = _PLAIN.fullmatch(unqualified)
            except (ValueError, ArithmeticError):  # A bound is no time, so a rewrite would lose that condition.
                branch = Branch(table)
                plain = None
            branches.append(branch)
            selections.add(plain[1].replace(" ", "") if plain else None)
        selection = selections.pop() if len(selections) == 1 else None
        if selection is None or not _is_chain(branches) or re.search(r" UNION (?!ALL )", query, re.IGNORECASE):
            return View(stored, branches, None)
        columns = selection.split(",")
        # Other words can look like names, such as ``NULL`` for a column, or ``ONLY`` for a table.
        has_columns = columns == ["*"] or set(columns) <= set(self._old.columns)
        has_tables = all(branch.table in stored.tables for branch in branches)
        if stored.obstacle is not None or not has_columns or not has_tables:
            return View(stored, branches, None)
        return View(stored, branches, columns)

    def _bound(self, comparison: str, text: str) -> int | None:
        if found := re.search(rf"\b{comparison} ?{_TIME}", text, re.IGNORECASE):
            return time_of(found[1].strip("'"), self._unit)
        return None


def _without_qualifiers(select: str) -> tuple[str, str]:
    """Return the first table of a ``SELECT``, and the statement without that table's alias and the qualifiers of its columns."""
    found = re.search(r"\bFROM ([\w.]+)(?: (?:AS )?(\w+)(?= WHERE |$))?", select, re.IGNORECASE)
    if found is None:
        return "", select
    table, alias = found.groups()
    qualifier = re.escape(alias or table.rpartition(".")[2])
    before, after = (re.sub(rf"\b{qualifier}\.", "", part) for part in (select[: found.start()], select[found.end() :]))
    return table, f"{before}FROM {table}{after}"


def _is_chain(branches: list[Branch]) -> bool:
    """Whether the branches cover all times, and each branch begins where the previous branch ends."""
    cuts = [branch.until for branch in branches[:-1]]
    if None in cuts or branches[-1].until is not None:
        return False
    return [branch.after for branch in branches] == [None, *cuts]
