"""The changelog's upgrade steps that the documented examples of the previous release need. Empty the list at each release."""

from __future__ import annotations

from typing import NamedTuple


class Step(NamedTuple):
    """A replacement in the examples of one document.

    Attributes:
        phrase: A phrase of the upgrade step. It must be in the newest section of the changelog.
        document: The path of the document in the previous release.
        old: A text in the document's examples, or in the output that they show. Each occurrence is replaced.
        new: The text after the upgrade step.
    """

    phrase: str
    document: str
    old: str
    new: str


STEPS: list[Step] = []
