"""``Snapshot``: the copy-on-write vector that ``CausalBuffer.applied`` returns."""

from __future__ import annotations

from typing import Any

from flocktime.order.version_vector import VersionVector, log_of, without_covered_lanes


class Snapshot(VersionVector):
    """An immutable vector that shares a buffer's positions, so that reading one position does not copy the others.

    The buffer calls ``detach`` before it raises a position, unless the snapshot has already been freed.

    Any thread may read a snapshot. If ``_source`` is the same object after a read as before it, the buffer has not raised a
    position in between. Otherwise the read is repeated on the copy.
    """

    __slots__ = ("__weakref__", "_cached", "_source")

    def __init__(self, positions: dict[str, int]) -> None:
        self._source = positions
        self._cached: dict[str, int] | None = None

    @classmethod
    def _of(cls, positions: dict[str, int]) -> Snapshot:
        return cls(positions.copy())

    def detach(self) -> None:
        """Stop sharing the positions with the buffer."""
        self._source = self._source.copy()

    @property
    def _positions(self) -> dict[str, int]:  # type: ignore[override]  # Only the replaced constructors assign it.
        while self._cached is None:
            source = self._source
            copied = source.copy()
            if self._source is source:
                self._cached = without_covered_lanes(copied)
        return self._cached

    def __getitem__(self, log: str) -> int:
        if self._cached is not None:
            return self._cached[log]
        source = self._source
        position = source.get(log, 0)
        is_present = position > 0 and ("#" not in log or source.get(log_of(log), 0) < position)
        if self._source is not source:
            return self[log]
        if not is_present:
            raise KeyError(log)
        return position

    def __reduce__(self) -> tuple[Any, ...]:
        return VersionVector, (self._positions,)
