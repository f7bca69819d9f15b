"""Decide which sessions of browsers and phones count as processes with clocks of their own.

Such devices report no host, so only ``session.id`` tells them apart. But servers copy that attribute from their requests, and a
server has one clock for all sessions. A single span does not show the difference, so the decision needs the whole recording.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterable
from typing import Protocol

from flocktime.replay._origins import Origin
from flocktime.replay._recording import MAX_PROCESSES


class _Span(Protocol):
    """The parts of ``Span`` that matter here. Importing ``Span`` itself would create an import cycle."""

    kind: str | None
    waits: bool
    _session: str

    @property
    def origin(self) -> Origin: ...


def origin_among(span: _Span, sessions: Container[Origin]) -> Origin:
    """Return the origin of a span. The origin includes the span's session only if that session is in ``sessions``."""
    if span._session and (session := span.origin._replace(session=span._session)) in sessions:
        return session
    return span.origin


class Sessions:
    """Counts the spans of each session, and chooses which sessions are treated as separate clocks."""

    def __init__(self, spans: Iterable[_Span] = ()) -> None:
        self._spans = Counter[Origin]()
        self._processes = set[Origin]()
        self._servers = set[Origin]()
        for span in spans:
            self.add(span)

    def add(self, span: _Span) -> None:
        """Count a span, which need not have a session."""
        origin = span.origin
        self._processes.add(origin)
        if span.waits or span.kind in ("SERVER", "CONSUMER"):
            self._servers.add(origin)
        if span._session:
            self._spans[origin._replace(session=span._session)] += 1

    def choose(self) -> tuple[set[Origin], list[str]]:
        """Return the sessions to treat as separate clocks, and a list of notes.

        If ``MAX_PROCESSES`` would be exceeded, the sessions with the fewest spans are omitted, and a note reports this.
        """
        process_of = {session: session._replace(session="") for session in self._spans}
        divided = {process for process, count in Counter(process_of.values()).items() if count > 1} - self._servers
        sessions = [session for session, process in process_of.items() if process in divided]
        sessions.sort(key=lambda session: (-self._spans[session], session))
        room = max(0, MAX_PROCESSES - len(self._processes))
        notes = []
        if len(sessions) > room:
            notes.append(
                f"{len(sessions) - room} session(s) share the clock of their service, because the limit is "
                f"{MAX_PROCESSES} processes: pass fewer traces at once"
            )
        return set(sessions[:room]), notes
