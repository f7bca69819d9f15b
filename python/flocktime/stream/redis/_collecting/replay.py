"""``Replay``: after Redis has lost writes, tells the caller's sink which of its earlier results are obsolete.

After such a loss, the collector resumes from an older checkpoint, and computes its results again. That checkpoint has no record
of the panes that were delivered after it was saved. Resent events can arrive in another order, so the new panes may differ from
those delivered panes.

This module adds each delivered pane to the ``replaces`` of the new pane that covers its window. Otherwise the sink could keep
the row of an old session beside the new session that includes it. Or the sink could reject a new result, because the old row
has a greater index.
"""

from __future__ import annotations

from typing import Any

from flocktime.stream._open_windows.base import Panes
from flocktime.stream._open_windows.saved_outcomes import pane_from_data
from flocktime.stream.outcomes import Pane


class Replay:
    """Remembers the panes that were delivered before Redis lost writes, and adds them to the ``replaces`` of new panes.

    The panes are kept in memory only, so this works only within the process that has delivered them.
    """

    def __init__(self) -> None:
        #: For each key, the panes that the sink has received after the restored checkpoint was saved.
        self._held: dict[Any, list[Pane]] = {}

    def begin(self, abandoned: Panes, restored: Panes) -> None:
        """Remember the panes that were delivered after the restored checkpoint was saved.

        ``abandoned`` contains the windows that this collector had in memory, and ``restored`` the windows from the checkpoint.
        """
        # There is nothing to remember if the checkpoint is not behind this collector. That is the case at the first start, and
        # after a standby has continued the run.
        if restored.records >= abandoned.records:
            return
        known = _delivered(restored)
        for window, pane in _delivered(abandoned).items():
            if window not in known or known[window].index < pane.index:
                self._held.setdefault(pane.key, []).append(pane)

    def link(self, pane: Pane) -> Pane:
        """Return the pane, with the remembered panes that lie within its window added to its ``replaces``.

        A replaced pane can have a greater index than this pane, but this pane keeps its own index. The window's later panes
        continue to count from the index in the checkpoint. So if this method increased the index, the sink would reject those
        later panes as older.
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
