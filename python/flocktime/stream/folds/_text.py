"""Shared code of the folds with ``text=True``.

These folds have their own classes instead of a ``text`` field, so that the pickles of the other folds need no new field.
"""

from __future__ import annotations

from typing import Final

from flocktime._common.errors import short_repr
from flocktime.stream.folds._base import ColumnFold

#: The suffix of a text fold's ``kind``. A saved run records each fold's ``kind``. The suffix therefore stops every version of
#: flocktime from restoring a text fold's state into a fold without ``text=True``.
AS_TEXT: Final = " with text=True"


class TextFold(ColumnFold):
    """A fold that uses strings as they are, instead of reading them as numbers or missing values.

    ``kind`` is derived from the class name, so name a subclass after its public function: ``_TextMin`` for ``min``.
    """

    @property
    def kind(self) -> str:
        return type(self).__name__.removeprefix("_Text").lower() + AS_TEXT

    def __repr__(self) -> str:
        return f"{self.kind.removesuffix(AS_TEXT)}({self.column!r}, text=True)"


def check_text(text: object) -> None:
    """Refuse a ``text`` argument that is not a Boolean."""
    if not isinstance(text, bool):
        raise TypeError(f"text must be True or False, not {short_repr(text)}")
