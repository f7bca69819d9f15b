"""Stand-ins for the compiled backend's fast paths for ordinary messages. This backend always uses the general code."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from flocktime._pure.timestamp import Timestamp


def read_ordinary(_headers: object, /) -> tuple[Timestamp | None, str | None] | None:
    """Return ``None``, which tells the caller to fall back to ``read_headers``."""
    return None


def remove_ordinary(_headers: object, /) -> tuple[bool, bool, bool] | None:
    """Change nothing and return ``None``, which tells the caller to use general code such as ``remove_headers``."""
    return None


def new_frozen[T](kind: Callable[..., T], values: tuple[object, ...], /) -> T:
    """Return ``kind(*values)``, where ``kind`` is a frozen dataclass and ``values`` has a value for each field.

    The class must not define ``__post_init__``, because the compiled backend does not call that method.
    """
    return kind(*values)
