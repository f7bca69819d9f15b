"""Integers of 64 bits, as the compiled backend has them."""

from __future__ import annotations

MAX_I64 = (1 << 63) - 1
MIN_I64 = -(1 << 63)
MAX_U64 = (1 << 64) - 1


def saturated_i64(number: int) -> int:
    """The nearest number that fits 64 bits with a sign."""
    return MIN_I64 if number < MIN_I64 else MAX_I64 if number > MAX_I64 else number


def saturated_u64(number: int) -> int:
    """The nearest number that fits 64 bits without a sign."""
    return 0 if number < 0 else MAX_U64 if number > MAX_U64 else number


def wrapped_i64(number: int) -> int:
    """The lowest 64 bits as a number with a sign."""
    return ((number - MIN_I64) & MAX_U64) + MIN_I64
