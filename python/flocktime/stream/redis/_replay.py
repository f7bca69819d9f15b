"""After Redis has lost writes, the sink holds panes that the surviving checkpoint does not know.

The replay reads events in another order, so it may never emit those panes again. Their rows would stay beside a merged session,
or hide a correction with a lower index.
"""

from __future__ import annotations

from typing import Any

from flocktime.stream._open_windows.base import Panes
from flocktime.stream._open_windows.saved_outcomes import pane_from_data
from flocktime.stream.outcomes import Pane


class Replay:
    """Lets the panes of a replay replace the panes of the first pass. Only the process that delivered both can do that."""

    def __init__(self) -> None:
        #: By key, the panes that the sink holds instead of the engine's panes.
        self._held: dict[Any, list[Pane]] = {}

    def begin(self, abandoned: Panes, restored: Panes) -> None:
        """Remember what was delivered after the restored checkpoint."""
        if restored.records >= abandoned.records:  # This is the first start, or a standby has continued the run.
            return
        known = _delivered(restored)
        for window, pane in _delivered(abandoned).items():
            if window not in known or known[window].index < pane.index:
                self._held.setdefault(pane.key, []).append(pane)

    def link(self, pane: Pane) -> Pane:
        """Add the held panes within the pane's window to ``replaces``. The index stays, because checkpoints continue it."""
        if pane.key not in self._held:
            return pane
        held = self._held.pop(pane.key)
        if others := [old for old in held if not _covers(pane, old)]:
            self._held[pane.key] = others
        covered = [old for old in held if _covers(pane, old)]
        replaces = {_window(old): old for old in (*pane.replaces, *covered)}
        return pane._replace(replaces=tuple(replaces.values()))


def _delivered(windows: Panes) -> dict[object, Pane]:
    """The latest delivered pane of each window that has not expired."""
    data = windows.to_data()
    saved = data["sessions"] if "sessions" in data else data["windows"]
    latest = {_window(pane): pane for window in saved for pane in map(pane_from_data, window["panes"])}
    for waiting in reversed(windows.outcomes):
        if isinstance(waiting, Pane):
            latest.pop(_window(waiting), None)
            latest.update((_window(old), old) for old in waiting.replaces)
    return latest


def _window(pane: Pane) -> object:
    return pane.key, pane.epoch, pane.start, pane.end


def _covers(pane: Pane, old: Pane) -> bool:
    return pane.epoch == old.epoch and pane.start <= old.start and old.end <= pane.end
