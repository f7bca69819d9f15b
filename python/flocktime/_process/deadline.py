"""``Deadline``: one time limit for a sequence of waits."""

from __future__ import annotations

from flocktime._process.monotonic import monotonic


class Deadline:
    """A deadline that expires ``seconds`` after it is created, or never if ``seconds`` is ``None``."""

    __slots__ = ("_began", "_seconds")

    def __init__(self, seconds: float | None) -> None:
        self._seconds = seconds
        self._began = monotonic()

    def waited(self) -> float:
        """The seconds since the wait began."""
        return monotonic() - self._began

    def left(self) -> float | None:
        """The seconds that are left, at least 0; ``None`` for no limit."""
        return None if self._seconds is None else max(0.0, self._seconds - self.waited())
