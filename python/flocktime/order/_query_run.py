"""``QueryRun``: the interface through which a merge passes its events and watermarks to a stream query."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, Protocol

from flocktime._backend import Timestamp
from flocktime.order._feeds import Feeds


class QueryRun(Protocol):
    """A running query. ``Engine`` in ``flocktime.stream`` implements it.

    A *step* is a pause of a generator, in which the caller takes the query's results.
    """

    def steps(self, records: Iterable[Any], /) -> Iterator[None]:
        """Add the records one at a time, so that unread records stay in the merge."""

    def tick_steps(self, watermark: Timestamp, /) -> Iterator[None]:
        """Advance the query's log clock to the watermark."""

    def unless_finished(self, records: Iterator[Any], /) -> Iterator[Any]:
        """Return ``records``. Raise instead if there are records, and the run has finished during a wait."""


def pass_released(feeds: Feeds, run: QueryRun) -> Iterator[None]:
    """Pass the released events to the run, and then the merge's watermark, if the merge has published a new watermark."""
    watermark = feeds.watermark
    yield from run.steps(feeds.merge.for_query)
    # Ignore the watermark of a closed merge, because close() may have removed events that precede the watermark.
    if watermark > Timestamp.MIN and not feeds.closed:
        yield from run.tick_steps(watermark)
        feeds.watermark = Timestamp.MIN
        yield
