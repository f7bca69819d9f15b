"""Both backends at once, and comparisons of their results."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

import pytest

from flocktime import _pure as fallback
from tests.reach import place_of, sometimes

__all__ = ["BACKENDS", "CLASSES", "core", "fallback", "on_both", "outcome", "plain", "refused_by_both", "same"]

core: Any = pytest.importorskip(
    "flocktime._core",
    reason="the compiled core is not built, there is nothing to compare the fallback with",
    exc_type=ModuleNotFoundError,
)

CLASSES = ("Clock", "ManualSource", "SkewedSource", "Timestamp")
BACKENDS: tuple[Any, Any] = (core, fallback)


def plain(value: Any) -> Any:
    """A value in which timestamps of either backend are replaced by their bytes."""
    if isinstance(value, core.Timestamp | fallback.Timestamp):
        return ("Timestamp", value.to_bytes())
    if isinstance(value, list | tuple):
        return type(value)(plain(each) for each in value)
    if isinstance(value, dict):
        return {key: plain(each) for key, each in value.items()}
    if isinstance(value, BaseException):
        return (type(value), str(value), plain(value.args), plain(vars(value)))
    return value


def outcome(call: Callable[..., Any]) -> Any:
    """The result of a call, or the type, message, arguments and attributes of its error."""
    try:
        return ("returned", plain(call()))
    except KeyboardInterrupt:
        raise
    except BaseException as error:
        return ("raised", plain(error))


def same(calls: Sequence[Callable[..., Any]], *, name: str = "", compares_errors: bool = False) -> Any:
    """The common result of calls on both backends. If they differ, an ``AssertionError`` shows both.

    A mistake in a test can raise the same error on both backends. The test therefore fails at its end if the calls never
    succeeded, unless it passes ``compares_errors``. Calls are told apart by their line, or by ``name`` if one line makes several.
    """
    compiled, pure = (outcome(call) for call in calls)
    assert compiled == pure, f"\ncompiled: {compiled!r}\n    pure: {pure!r}"
    if not compares_errors:
        sometimes(compiled[0] == "returned", f"{name or place_of(calls[0])} succeeds")
    return compiled


def on_both(call: Callable[..., Any], *, name: str = "", compares_errors: bool = False) -> Any:
    """The common result of a call that gets the module of each backend. The options are those of ``same``."""
    calls = [lambda: call(core), lambda: call(fallback)]
    return same(calls, name=name or place_of(call), compares_errors=compares_errors)


def refused_by_both(call: Callable[..., Any]) -> None:
    """Check that a call, which gets the module of each backend, raises the same error on both."""
    how, result = on_both(call, compares_errors=True)
    assert how == "raised", f"both returned {result!r}"
