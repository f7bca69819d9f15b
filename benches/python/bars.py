"""The bars for the speed of the clock, and their comparison with a measurement."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from benches.python.interpreter import limit_for
from benches.python.peers import CLOCK, Found
from tests.campaigns.common.timing import FLOCKTIME, PURE, TIME_NS

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from tests.campaigns.common.timing import Measurement, Spread, Subject

__all__ = ["BARS", "DATETIME", "PEER", "PEER_CLOCK", "REFERENCE", "Bar", "Outcome", "judge"]

REFERENCE = "C reference"
DATETIME = "datetime"
#: The fastest of all installed peers, and the fastest of those that are clocks.
PEER, PEER_CLOCK = "best PyPI peer", "best PyPI clock"


@dataclass(frozen=True, slots=True)
class Bar:
    """A limit for the ratio of two times.

    Attributes:
        operation: of flocktime.
        against: the subject that it is compared with.
        limit: maximum of the ratio ours / theirs; with ``faster``, minimum of theirs / ours.
        faster: the limit is a speed-up.
        aim: missing it is reported, but no failure.
    """

    operation: str
    against: str
    limit: float
    faster: bool = False
    aim: bool = False


BARS = (
    Bar("now", REFERENCE, 1.35),
    Bar("update", REFERENCE, 1.35),
    Bar("less", REFERENCE, 1.6),
    Bar("equal", REFERENCE, 1.6),
    Bar("hash", REFERENCE, 1.6),
    Bar("to_bytes", REFERENCE, 1.6),
    Bar("now_many", TIME_NS.owner, 0.5),
    Bar("now", PURE, 6.0, faster=True),
    Bar("now", PEER, 1.0, faster=True),
    Bar("now", PEER_CLOCK, 1.5, faster=True),
    Bar("now", TIME_NS.owner, limit_for(gil=0.8, free_threaded=0.92)),
    Bar("update", TIME_NS.owner, limit_for(gil=1.0, free_threaded=1.08)),
    Bar("round_trip_text", DATETIME, 4.0, faster=True),
    Bar("round_trip_text", PEER, 1.2, faster=True),
)


@dataclass(frozen=True, slots=True)
class Outcome:
    """The result for one bar.

    Attributes:
        bar: the bar.
        opponent: the subject it was compared with; ``None`` if there was none.
        ratio: of the blocks.
    """

    bar: Bar
    opponent: Subject | None = None
    ratio: Spread | None = None

    @property
    def met(self) -> bool | None:
        """Whether the median meets the limit; ``None`` if it was not measured."""
        if self.ratio is None:
            return None
        return self.ratio.median >= self.bar.limit if self.bar.faster else self.ratio.median <= self.bar.limit

    @property
    def certain(self) -> bool:
        """Whether both quartiles lie on the same side of the limit."""
        return self.ratio is not None and not self.ratio.lower < self.bar.limit < self.ratio.upper

    @property
    def verdict(self) -> str:
        if self.met is None:
            return "not measured"
        word = "met" if self.met else "above the aim" if self.bar.aim else "MISSED"
        return word if self.certain else f"{word}, within noise"


def judge(measured: Measurement, subjects: Sequence[Subject], found: Iterable[Found]) -> list[Outcome]:
    """Return the outcome of every bar, including those without an opponent."""
    peers = list(found)
    ours = {subject.operation: subject for subject in subjects if subject.owner == FLOCKTIME}
    outcomes = []
    for bar in BARS:
        rivals = _rivals(bar, subjects, peers)
        opponent = min(rivals, key=lambda one: measured.ns(one).median, default=None)
        outcomes.append(_outcome(measured, bar, ours[bar.operation], opponent))
    return outcomes


def _rivals(bar: Bar, subjects: Sequence[Subject], peers: Sequence[Found]) -> list[Subject]:
    if bar.against == TIME_NS.owner:
        return [TIME_NS]  # has one operation, which all others are compared with
    if bar.against in (PEER, PEER_CLOCK):
        pool = [one for peer in peers if bar.against == PEER or peer.peer.kind == CLOCK for one in peer.subjects]
    else:
        pool = [one for one in subjects if one.owner == bar.against]
    return [one for one in pool if one.operation == bar.operation]


def _outcome(measured: Measurement, bar: Bar, ours: Subject, opponent: Subject | None) -> Outcome:
    if opponent is None:
        return Outcome(bar)
    above, below = (opponent, ours) if bar.faster else (ours, opponent)
    return Outcome(bar, opponent, measured.ratio(above, below))
