"""``SameQuery``: refuses a query that groups records differently than the query whose rows ``Table.follow`` has stored.

Both queries would count the same messages, in rows that do not replace each other. As on Redis, all functions count as equal,
because their code cannot be compared reliably.
"""

from __future__ import annotations

from flocktime.stream._columns import KeyColumns
from flocktime.stream._definition import WindowedDefinition
from flocktime.stream._saving.format import InvalidState
from flocktime.stream._table.outline import Outline
from flocktime.stream._table.progress import Progress
from flocktime.stream._table.store import CHANGED_QUERY
from flocktime.stream._table.survey import Survey


class SameQuery:
    """Stores a query's settings in the progress of its table, and compares the query with the stored settings."""

    def __init__(self, topic: str, windowed: WindowedDefinition) -> None:
        self._outline = Outline.of(f"kafka:{topic}", windowed)
        self._columns = [_stored(windowed.by), _stored(windowed.stream.time)]

    def check(self, survey: Survey) -> None:
        """Raise ``InvalidState`` if the table has rows of another query.

        One partition with the same setting is enough. Version 0.14.0 accepted a changed window, so the partitions can disagree,
        and then no query would match all of them.
        """
        if not survey.has_rows:
            return
        earlier = [_settings(Outline.parse(details.query), details.columns) for details in survey.details]
        for name, value in _settings(self._outline, self._columns).items():
            known = [settings[name] for settings in earlier if name in settings]
            if known and value not in known:
                raise InvalidState(
                    f"the table has rows of a different query: {name} was {_shown(known[0])}, but is now {_shown(value)}. "
                    f"Restore the earlier query, or use a new group.id and a new table. {CHANGED_QUERY}"
                )

    def note_claim(self, progress: Progress) -> None:
        progress.details.describe(self._outline)
        if progress.was_empty:
            progress.details.columns = None

    def note_rows(self, progress: Progress) -> None:
        """Store the columns only together with rows, so that a misspelt column remains correctable."""
        progress.details.columns = self._columns


def _settings(outline: Outline | None, columns: object) -> dict[str, object]:
    """The settings that decide to which row a record belongs. A setting that was not stored is missing."""
    settings: dict[str, object] = {}
    if outline is not None:
        settings |= {"window": outline.window, "unit": outline.unit}
    match columns:
        case [by, time, *_]:
            settings |= {"by": by, "time": time}
    return settings


def _stored(column: KeyColumns | None) -> str | list[str] | bool | None:
    """Return a column as it is read back from JSON. ``True`` stands for a function."""
    if isinstance(column, tuple):
        return list(column)
    return True if callable(column) else column


def _shown(setting: object) -> str:
    return "a function" if setting is True else repr(setting)
