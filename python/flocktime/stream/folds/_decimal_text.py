"""Totals of numeric strings, such as ``"19.99"``. They are added as decimals, and only the result is rounded to a float."""

from __future__ import annotations

import math
from decimal import Context, Decimal
from typing import Any, Final

from flocktime.stream._columns import EXACT

#: The context in which a mean is divided. Its precision is twice that of a float.
_DIVISION: Final = Context(prec=34)
#: A constant, because building this union for each record takes as long as the addition.
_EXACT_TYPES: Final = Decimal | int


class TextTotal(Decimal):
    """A total that includes a fraction which was given as text. Unlike a total of ``Decimal`` values, it ends as a float."""

    __slots__ = ()

    def plus(self, other: Any) -> Any:
        """Add a number. A float counts as the decimal that it prints as."""
        if type(other) is float and math.isfinite(other):
            other = Decimal(repr(other))
        if isinstance(other, _EXACT_TYPES):
            return TextTotal(EXACT.add(self, other))
        return float(self) + other

    def mean(self, count: int) -> float:
        return float(_DIVISION.divide(self, count))
