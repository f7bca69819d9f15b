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
        is_rough: the value, or a time in its column, has moved by over 20 % between two runs of one version.
            It is shown with one digit.
    """

    value: float
    unit: str = ""
    is_rough: bool = False

    def __str__(self) -> str:
        digits = 1 if self.is_rough else 2
        value, unit = float(f"{self.value:.{digits}g}"), self.unit
        if value >= 1000 and unit in LARGER_UNITS:
            value, unit = value / 1000, LARGER_UNITS[unit]
        exponent = int(f"{value:e}".partition("e")[2])
        text = f"{value:,.{max(0, digits - 1 - exponent)}f} {unit}".rstrip()
        return f"about {text}" if self.is_rough else text


def rough(value: float, unit: str = "") -> Figure:
    """A figure that a second run does not repeat."""
    return Figure(value, unit, is_rough=True)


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
    return not cell or cell.removeprefix("about ")[0].isdigit()
