"""Lets ``in_order`` and queries recognise the results of a Redis or Kafka collector, which they must not read.

Fetching a result acknowledges the previous result. A reader that keeps results in memory would lose them in a restart, because
the collector does not repeat them.
"""

from __future__ import annotations


class CollectorResults:
    """The base class of what ``results`` and ``results_async`` return."""


def second_stage_error(reader: str, source: CollectorResults) -> TypeError:
    """Return the error for a ``reader``, such as ``"a query"``, that was given a collector's results."""
    return TypeError(
        f"{reader} cannot read {source!r}: fetching a pane acknowledges it, so each restart would lose the panes that are "
        "still in memory. Calculate both stages in one query, or store the panes with Table.follow and query that table. "
        'See "Rank the keys of a window" and "Aggregate the results of a query" in docs/guide/stream-recipes.md'
    )
