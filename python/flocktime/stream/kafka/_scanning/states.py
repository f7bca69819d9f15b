"""``StoredStates``: keeps each key of a scan as a row of ``flocktime_states``, so a commit costs only the changed keys.

Every later version must be able to read these rows: see ``docs/development/progress-format.md``.
"""

from __future__ import annotations

import pickle
from collections.abc import Iterable
from typing import Any
from zlib import crc32

from flocktime.stream._open_windows.saved_outcomes import Loads, to_pickle
from flocktime.stream._saving.format import check_keys, unpickled, unsavable
from flocktime.stream._table.states import StateChanges, StateRow


class StoredStates:
    """Knows the row of each stored key. It does no I/O. ``loads`` accepts only the classes that the caller has listed.

    Attributes:
        checksum: The sum of the rows' checksums. The checkpoint contains it, which reveals rows from another backup.
    """

    def __init__(self, loads: Loads) -> None:
        self._loads = loads
        self.checksum = 0
        #: The number and the checksum of each key's row.
        self._rows: dict[Any, tuple[int, int]] = {}
        self._next_number = 0

    def load(self, rows: Iterable[StateRow]) -> list[tuple[Any, Any]]:
        """Unpickle stored rows, which are in ascending order. Compare ``checksum_of`` with the checkpoint first."""
        pairs = []
        for number, data in rows:
            key, state = unpickled(data, self._loads)
            pairs.append((key, state))
            self._noted(key, number, data)
            self._next_number = number + 1
        return pairs

    def encode(self, changes: dict[Any, Any]) -> StateChanges:
        """Convert the result of ``Scanned.take_changes`` to rows.

        Raises:
            TypeError, InvalidState: A restart could not load a key or a state.
        """
        check_keys(changes)
        new = []
        changed = []
        deleted = []
        for key, state in changes.items():
            stored = self._rows.get(key)
            if stored is not None:
                number, checksum = stored
                self.checksum -= checksum
                if state is None:
                    del self._rows[key]
                    deleted.append(number)
                else:
                    changed.append(self._noted(key, number, self._pickled((key, state))))
            elif state is not None:
                new.append(self._noted(key, self._next_number, self._pickled((key, state))))
                self._next_number += 1
        return StateChanges(new, changed, deleted)

    def _noted(self, key: Any, number: int, data: bytes) -> StateRow:
        checksum = crc32(data, number)
        self._rows[key] = number, checksum
        self.checksum += checksum
        return number, data

    def _pickled(self, pair: tuple[Any, Any]) -> bytes:
        try:
            data = pickle.dumps(pair, 5)
        except Exception as error:
            raise unsavable(error) from error
        # Most pickles refer to no class. They need neither the slower ``to_pickle`` nor the check of their classes.
        if pickle.STACK_GLOBAL in data:
            data = to_pickle(pair)
            unpickled(data, self._loads)
        return data


def checksum_of(rows: Iterable[StateRow]) -> int | None:
    """Return what ``StoredStates.checksum`` would be, or ``None`` if a row is malformed."""
    try:
        return sum(crc32(data, number) for number, data in rows)
    except TypeError:
        return None
