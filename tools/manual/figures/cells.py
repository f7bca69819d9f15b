"""The figures in the cells of a table, and how they are rounded."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

#: A time is shown in the next larger unit from 1,000 on.
LARGER_UNITS = {"ns": "µs", "µs": "ms", "ms": "s"}


class Figure(NamedTuple):
    """A measured value, which is shown with two significant digits.

    Attributes:
        unit: empty for a ratio.
    """

    value: float
    unit: str = ""

    def __str__(self) -> str:
        value, unit = float(f"{self.value:.2g}"), self.unit
        if value >= 1000 and unit in LARGER_UNITS:
            value, unit = value / 1000, LARGER_UNITS[unit]
        exponent = int(f"{value:e}".partition("e")[2])
        return f"{value:,.{max(0, 1 - exponent)}f} {unit}".rstrip()


def count(value: float) -> str:
    """An exact number, such as of lost events."""
    return f"{value:,.0f}"


Row = Sequence[str | Figure]
#: The first row has the titles of the columns.
Rows = Iterator[Row]


def markdown(rows: Rows) -> str:
    """Return a table. Columns of numbers are aligned to the right."""
    titles, *body = ([str(cell) for cell in row] for row in rows)
    alignments = ["---:" if all(map(_is_number, column)) else "---" for column in zip(*body, strict=True)]
    return "\n".join(f"| {' | '.join(row)} |" for row in (titles, alignments, *body))


def _is_number(cell: str) -> bool:
    return not cell or cell[0].isdigit()
