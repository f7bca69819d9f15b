"""The shortcuts that the compiled backend takes for ordinary messages. This backend declines them all."""

from __future__ import annotations

TYPE_CHECKING = False  # importing typing costs more than all of this package
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import TypeVar

    from flocktime._pure.timestamp import Timestamp

    T = TypeVar("T")


def read_ordinary(_headers: object, /) -> tuple[Timestamp | None, str | None] | None:
    """Return what ``read_headers`` returns, or ``None`` to leave the headers to that function."""
    return None


def remove_ordinary(_headers: object, /) -> tuple[bool, bool, bool] | None:
    """Do what ``remove_headers`` does, or return ``None`` to leave the unchanged headers to that function."""
    return None


def new_frozen(kind: Callable[..., T], values: tuple[object, ...], /) -> T:
    """Create an instance of a frozen dataclass without ``__post_init__``, given a value for each field."""
    return kind(*values)
