"""Protects stored states from a custom ``merge`` that modifies its arguments.

Copying the arguments of every fold would harm the folds that modify nothing: a copy takes time, and replaces the user's own
objects in the results. So a merge is tried on copies first, and gets the stored states only if it has left the copies unchanged.
"""

from __future__ import annotations

import io
import pickle
from collections.abc import Iterator
from datetime import date, timedelta
from decimal import Decimal
from types import FunctionType, ModuleType, NoneType
from typing import TYPE_CHECKING, Any, Final

from flocktime._common.interrupts import raise_interrupt

if TYPE_CHECKING:
    from flocktime.stream.folds import Fold

_SCALARS: Final[frozenset[type]] = frozenset((int, float, str, bytes, bool, NoneType))
_IMMUTABLE: Final[tuple[type, ...]] = (*_SCALARS, frozenset, Decimal, date, timedelta)
#: A fold needs no more trials once it has built this many new states, and has never modified an argument.
_TRIALS: Final = 32


class CustomMerge:
    """The ``merge`` of a custom fold, as a function that leaves its arguments unchanged."""

    def __init__(self, fold: Fold) -> None:
        self._fold = fold
        self._modifies = False
        self._new_states = 0

    def __call__(self, earlier: Any, later: Any) -> Any:
        merge = self._fold.merge
        if self._new_states >= _TRIALS or not any(_mutable_parts((earlier, later))):
            return merge(earlier, later)
        try:
            copies = _copy(earlier), _copy(later)
            before = None if self._modifies else _Snapshot(copies)
        except Exception as error:  # A state contains a lock, for example.
            raise_interrupt(error)
            return merge(self._rebuilt(earlier), later)
        if before is None:
            return merge(*copies)
        try:
            merged = merge(*copies)
        except Exception as error:
            raise_interrupt(error)
            if not before.matches(copies):
                raise
            return merge(earlier, later)  # It may depend on the identity of an object. Otherwise it raises again.
        if not before.matches(copies):
            self._modifies = True
            return merged
        # A result that reuses a part proves nothing: an update in place may have had nothing to add.
        if set(_mutable_parts(merged)).isdisjoint(_mutable_parts(copies)):
            self._new_states += 1
        return merge(earlier, later)

    def _rebuilt(self, state: Any) -> Any:
        """An equivalent of a state that cannot be copied, if the fold merges it into an empty state in place; else the state."""
        fold = self._fold
        try:
            empty = fold.create()
            rebuilt = fold.merge(empty, state)
            is_in_place = not set(_mutable_parts(empty)).isdisjoint(_mutable_parts(rebuilt))
            if is_in_place and fold.result(rebuilt) == fold.result(state):
                return rebuilt
        except Exception as error:  # A fold need not be able to merge an empty state.
            raise_interrupt(error)
        return state


def _mutable_parts(state: Any) -> Iterator[int]:
    """The ids of the mutable objects among a state and its fields. The items of lists and sets are data, and not fields."""
    seen, parts = set(), [state]
    while parts:
        part = parts.pop()
        if isinstance(part, _IMMUTABLE) or _is_constant(part) or id(part) in seen:
            continue
        seen.add(id(part))
        if isinstance(part, tuple):
            parts += part
        else:
            yield id(part)
            parts += (part if isinstance(part, dict) else getattr(part, "__dict__", {})).values()


def _is_constant(value: Any) -> bool:
    """Whether a value is code or a sentinel, which a copy shares with its original."""
    return type(value) is object or isinstance(value, type | FunctionType | ModuleType)


def _copy(state: Any) -> Any:
    """A deep copy. Unlike with ``deepcopy``, its dictionary keys and set members stay equal to those of the original."""
    if type(state) is set:
        return state.copy()
    return _Restorer(_Snapshot(state)).load()


class _Snapshot(pickle.Pickler):
    """The contents of a value, as a pickle that refers to constants and keys of this process."""

    def __init__(self, value: Any) -> None:
        self.file = io.BytesIO()
        self.shared: dict[int, Any] = {}
        super().__init__(self.file)
        self.dump(value)

    def persistent_id(self, obj: Any) -> int | None:
        if type(obj) in _SCALARS:
            return None
        if _is_constant(obj):
            self.shared[id(obj)] = obj
        elif isinstance(obj, dict | set | frozenset):
            self.shared.update({id(key): key for key in obj if type(key) not in _SCALARS})
        return id(obj) if id(obj) in self.shared else None

    def matches(self, value: Any) -> bool:
        """Whether the value still has these contents."""
        return _Snapshot(value).file.getvalue() == self.file.getvalue()


class _Restorer(pickle.Unpickler):
    def __init__(self, snapshot: _Snapshot) -> None:
        super().__init__(io.BytesIO(snapshot.file.getvalue()))
        self._shared = snapshot.shared

    def persistent_load(self, pid: int) -> Any:
        return self._shared[pid]
