"""Recognises the empty rows that spreadsheets export between and after their data."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from flocktime._process.interrupts import raise_interrupt
from flocktime.stream._columns import plain


def is_empty_row(record: Any) -> bool:
    """Whether a record is a blank line, or a row in which every cell is blank or missing."""
    if isinstance(record, str | bytes):
        return not record.strip()
    if not isinstance(record, Collection):
        return False
    try:
        if isinstance(record, Mapping) and not record:  # ``{}`` is an event without fields, not a row.
            return False
        return all(map(_is_empty_cell, _cells(record)))
    except Exception as error:  # The record's own class has raised, so the record stays bad.
        raise_interrupt(error)
        return False


def _cells(row: Any) -> Any:
    if isinstance(row, Mapping):
        return row.values()
    if isinstance(row, tuple) and getattr(row, "_fields", ())[:1] == ("Index",):
        return row[1:]  # ``DataFrame.itertuples`` puts the row's label before its cells.
    return row


def _is_empty_cell(cell: Any) -> bool:
    if isinstance(cell, list):  # ``csv.DictReader`` puts the cells that have no heading into a list.
        return all(map(_is_empty_cell, cell))
    value = plain(cell)
    return value is None or (isinstance(value, str) and not value.strip())
