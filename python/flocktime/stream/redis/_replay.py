"""Lets replayed panes replace the panes that were delivered before Redis lost writes.

After such a loss, the collector resumes from an older checkpoint, which does not know the latest delivered panes. Resent
events can arrive in another order, so the replay may never emit those panes again. Without this module, their rows would
remain beside a merged session, or would block a correction that has a lower index.
"""

from __future__ import annotations

from typing import Any

from flocktime.stream._open_windows.base import Panes
from flocktime.stream._open_windows.saved_outcomes import pane_from_data
from flocktime.stream.outcomes import Pane


class Replay:
    """Adds the panes from before a loss to ``Pane.replaces``. It works only if the same process has delivered those panes."""

    def __init__(self) -> None:
        #: For each key, the panes that the sink has received, but that the restored engine does not know.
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
        """Add the remembered panes that lie within this pane's window to its ``replaces``.

        The pane keeps its index, even if that is lower, because later panes continue from the index in the checkpoint.
        """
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
