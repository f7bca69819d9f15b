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
from flocktime.stream._table.states import StateRow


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
            self._note(key, number, data)
            self._next_number = number + 1
        return pairs

    def encode(self, changes: dict[Any, Any]) -> tuple[list[StateRow], list[int]]:
        """Return the rows to store for the result of ``Scanned.take_changes``, and the numbers of the rows to delete.

        Raises:
            TypeError, InvalidState: A restart could not load a key or a state.
        """
        check_keys(changes)
        saved, deleted = [], []
        for key, state in changes.items():
            number, checksum = self._rows.get(key) or (None, 0)
            self.checksum -= checksum
            if state is not None:
                if number is None:
                    number = self._next_number
                    self._next_number += 1
                data = self._pickled((key, state))
                self._note(key, number, data)
                saved.append((number, data))
            elif number is not None:
                del self._rows[key]
                deleted.append(number)
        return saved, deleted

    def _note(self, key: Any, number: int, data: bytes) -> None:
        checksum = crc32(data, number)
        self._rows[key] = number, checksum
        self.checksum += checksum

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


def checksum_of(rows: Iterable[StateRow]) -> int:
    return sum(crc32(data, number) for number, data in rows)
