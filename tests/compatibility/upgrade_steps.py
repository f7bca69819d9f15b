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


STEPS: list[Step] = [
    Step("Pass `max_wait=30`", "docs/guide/order.md", "CausalBuffer()", "CausalBuffer(max_wait=30)"),
    Step(
        "Pass `max_wait=30`",
        "examples/order/README.md",
        "applied=applied, max_backlog_wait",
        "applied=applied, max_wait=30, max_backlog_wait",
    ),
    Step(
        "Pass `private_only=True`",
        "examples/integrations/README.md",
        "LivePage(flock, feed)",
        "LivePage(flock, feed, private_only=True)",
    ),
    Step("Expect exact totals", "docs/guide/pipeline-queries.md", "19990.000000000135", "19990.0"),
]
