"""Converts the arrays of NumPy, pandas and Polars, so that their totals in ``sum`` and ``mean`` do not wrap around."""

from __future__ import annotations

import re
from typing import Any, Final

#: Matches the names that NumPy, pandas and Polars give their integers and floats, such as ``uint8`` or ``Int16``.
#: It omits ``int64[pyarrow]``, because Arrow refuses to add an integer above 2**53 to a float, and never wraps around.
_PLAIN_DTYPE: Final = re.compile(r"(u?int|float)\d+", re.IGNORECASE)
#: Maps the types that ``as_floats`` gives to integers of NumPy and pandas to the types that ``as_integers`` converts them to.
_INTEGER_DTYPES: Final = {"float64": "int64", "Float64": "Int64"}
#: Matches the names of booleans, and of integers with fewer than 64 bits.
_SMALL_DTYPE: Final = re.compile(r"u?int(8|16|32)|bool(ean)?", re.IGNORECASE)


def dtypes_of(array: Any) -> list[str]:
    """Return the name of an array's ``dtype``. A DataFrame has one for each column."""
    dtypes = [array.dtype] if hasattr(array, "dtype") else getattr(array, "dtypes", ())
    return [str(dtype) for dtype in dtypes]


def as_floats(array: Any) -> Any:
    """Convert an array of integers to floats, so that a total cannot wrap around. Floats keep their ``dtype``.

    Nothing else is divided, because its division may round, fail or change its type. For example, a ``0`` among Python objects
    would become ``0.0``, and then reject a ``Decimal``.
    """
    if not hasattr(array, "__array__"):
        return array
    dtypes = dtypes_of(array)
    if dtypes and all(_PLAIN_DTYPE.fullmatch(dtype) for dtype in dtypes):
        return array / 1
    return array


def as_integers(array: Any) -> Any:
    """Undo ``as_floats``, if all values of the array are exact integers. A DataFrame of pandas is converted column by column."""
    if not hasattr(array, "astype"):
        return array
    if hasattr(array, "columns"):
        return array.apply(as_integers)
    dtype = _INTEGER_DTYPES.get(str(getattr(array, "dtype", None)))
    if dtype and (array.round() == array).all() and (abs(array) <= 2**53).all():
        return array.astype(dtype)
    return array


def as_int64(array: Any) -> Any:
    """Convert an array of small integers or booleans to 64-bit integers. A DataFrame is converted column by column."""
    dtypes = dtypes_of(array)
    if not any(map(_SMALL_DTYPE.fullmatch, dtypes)):
        return array
    if hasattr(type(array), "with_columns"):  # a DataFrame of Polars
        return array.with_columns(map(as_int64, array.get_columns()))
    if hasattr(type(array), "columns"):  # a DataFrame of pandas
        return array.apply(as_int64)
    if hasattr(type(array), "cast"):  # a Series of Polars
        return array.cast(int)
    if hasattr(type(array), "astype"):
        is_nullable = hasattr(array.dtype, "na_value")
        return array.astype("Int64" if is_nullable else "int64")
    return array
