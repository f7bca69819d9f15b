"""``Outbox``: the panes and asides that wait for a scan's next checkpoint, and the guard against a wrong query."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from flocktime._process.log import logger
from flocktime._process.monotonic import monotonic
from flocktime.stream._engine.asides import described_aside, log_some
from flocktime.stream._table.asides import ADVICE
from flocktime.stream._table.progress import MOST_PANES, Progress, column_of
from flocktime.stream.kafka._outcomes import MessageAside, located
from flocktime.stream.kafka._scanning.feed import ScanFeed
from flocktime.stream.outcomes import Aside, Pane

#: A checkpoint is due at this many asides.
_MOST_ASIDES: Final = 5_000
#: A scan that seems wrong ends once this many outcomes wait for their checkpoint.
MOST_WITHHELD: Final = 200_000
#: A scan that seems wrong withholds its panes for at most this long, because the records may be malformed instead.
WITHHOLD_S: Final = 3600


class Outbox:
    """The outcomes since the latest checkpoint. ``aside`` is the argument of ``results``.

    Attributes:
        messages: The number of messages since that checkpoint.
    """

    def __init__(self, topic: str, feed: ScanFeed, aside: Callable[[Any], object] | None) -> None:
        self._topic = topic
        self._feed = feed
        self._keeps_asides = aside is None
        self._report = log_some(ADVICE) if aside is None else aside
        self.messages = 0
        self._panes: list[Pane] = []
        self._asides: list[MessageAside] = []
        self._at_start = feed.engine.report(), feed.omitted
        #: The first message that the query could not use, and whether the query has used any message since the start.
        self._misfit: Aside | None = None
        self._has_fitted = False
        self._withheld_since: float | None = None
        self._log_at = 0.0

    def __len__(self) -> int:
        return len(self._panes) + len(self._asides)

    @property
    def is_full(self) -> bool:
        return len(self._panes) >= MOST_PANES or len(self._asides) >= _MOST_ASIDES

    def take(self, message: Any = None) -> None:
        """Take the engine's outcomes. Its asides concern this message, or else a failure of ``step`` or ``on_timer``."""
        for outcome in self._feed.engine.take():
            if isinstance(outcome, Pane):
                self._panes.append(outcome)
                continue
            if message is None:
                aside = MessageAside(*outcome._replace(position=None))
                aside.topic = self._topic
            else:
                self._feed.note_aside(outcome, message.offset())
                aside = located(outcome._replace(position=message.offset()), self._topic, message.partition())
                if self._misfit is None and aside.reason in ("bad", "future") and aside.record is not None:
                    self._misfit = aside
            self._asides.append(aside)
            self._report(aside)

    def is_withheld(self) -> bool:
        """Whether the query seems wrong, as after a typo. Nothing is then stored, so its correction gets the same messages.

        Raises:
            ValueError: Too many outcomes are withheld.
        """
        objection = self._feed.scanned.failures.objection()
        if self._misfit is not None and not self._fits():
            objection = "the query has rejected all records since its start"
        if objection is None:
            self._withheld_since = None
            return False
        if self._withheld_since is None:
            self._withheld_since = monotonic()
        if self._panes and monotonic() - self._withheld_since > WITHHOLD_S:
            return False
        example = next((each for each in reversed(self._asides) if each.error is not None), self._misfit)
        text = f"{self._topic}: nothing is stored, because {objection}"
        if example is not None:
            text += f". For example: {described_aside(example)}"
        if len(self) >= MOST_WITHHELD:
            raise ValueError(
                f"{text}. The limit of {MOST_WITHHELD:,} unstored outputs and asides is reached. "
                "Correct the query, or make it skip those records"
            )
        if monotonic() >= self._log_at:
            self._log_at = monotonic() + 60
            logger("flocktime.stream").error("%s", text)
        return True

    def move_to(self, progress: Progress) -> None:
        progress.pending.is_of_scan = True
        for pane in self._panes:
            progress.pending.add(pane)
        for place, aside in enumerate(self._asides):
            progress.counts[column_of(aside)] += 1
            if self._keeps_asides and aside.record is not None:  # A tombstone is only counted.
                offset = None if aside.position is None else str(aside.position)
                # No aside is stored twice, so any unique text identifies it.
                progress.kept.add_entry(aside, offset, f"{progress.token} {place}", aside.partition)
        progress.counts["records"] += self.messages
        self._panes = []
        self._asides = []
        self.messages = 0

    def _fits(self) -> bool:
        if not self._has_fitted:
            engine = self._feed.engine
            (before, omitted), now = self._at_start, engine.report()
            has_matched = now.counted > before.counted or now.late > before.late
            # With a rare filter, a message that the filter rejects is the only sign that ``decode`` works.
            self._has_fitted = has_matched or (engine.omitted > omitted and not engine.bad_matches)
        return self._has_fitted
