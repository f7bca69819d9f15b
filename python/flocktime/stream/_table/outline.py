"""``Outline``: the settings of a query that ``follow`` stores with its progress, so that ``flocktime compare`` need not guess.

On Kafka, ``follow`` also uses them to refuse another query.

Every later version must be able to read the stored values: see ``docs/development/progress-format.md``.
"""

from __future__ import annotations

from dataclasses import fields
from typing import Any, Final, NamedTuple, Self, cast

from flocktime.stream._definition import WindowedDefinition
from flocktime.stream.times import UNITS, duration
from flocktime.stream.windows import Session, Sliding, Tumbling

_KINDS: Final = {"tumbling": Tumbling, "sliding": Sliding, "session": Session}


class Outline(NamedTuple):
    """The source, the windows and the delays of a query. Durations are in seconds."""

    #: ``redis:STREAM`` or ``kafka:TOPIC``.
    source: str
    window: Tumbling | Sliding | Session
    unit: str | None
    max_delay: float
    max_lead: float
    lateness: float

    @classmethod
    def of(cls, source: str, windowed: WindowedDefinition) -> Self:
        stream = windowed.stream
        return cls(
            source,
            _plain(windowed.window),
            stream.unit,
            max_delay=cast("float", stream.max_delay or 0),
            max_lead=cast("float", stream.max_lead),
            lateness=cast("float", windowed.lateness),
        )

    def to_json(self) -> list[Any]:
        """Return a list instead of an object, because each commit stores it, and the names would triple its cost."""
        kind = type(self.window).__name__.lower()  # ``of`` has removed any subclass.
        arguments = [getattr(self.window, field.name) for field in fields(_KINDS[kind])]
        return [self.source, self.unit, self.max_delay, self.max_lead, self.lateness, kind, *arguments]

    @classmethod
    def parse(cls, stored: Any) -> Self | None:
        """Reverse ``to_json``. Return ``None`` if the outline is missing, or is not known to this version."""
        try:
            source, unit, max_delay, max_lead, lateness, kind, *arguments = stored
            if unit is not None and unit not in UNITS:
                return None
            delays = [duration("a delay", each) for each in (max_delay, max_lead, lateness)]
            return cls(str(source), _KINDS[kind](*arguments), unit, *delays)
        except (LookupError, TypeError, ValueError):
            return None


def _plain(window: Tumbling | Sliding | Session) -> Tumbling | Sliding | Session:
    """Return the window as ``parse`` reads it back: without a subclass, and without a calendar window's ``timedelta(0)``."""
    if isinstance(window, Tumbling):
        return Tumbling(window.size, window.offset or 0, window.zone)
    if isinstance(window, Sliding):
        return Sliding(window.size, window.every)
    return Session(window.gap)
