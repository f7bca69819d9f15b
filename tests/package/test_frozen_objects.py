"""The compiled backend creates ``Received`` and ``uuid.UUID`` without their ``__init__``. No program can tell."""

from __future__ import annotations

import copy
import dataclasses
import pickle
import uuid

import pytest

from flocktime import Clock
from flocktime._backend import new_frozen
from flocktime.integrations.headers import Received, extract


def test_received_is_an_ordinary_dataclass() -> None:
    """It equals one that was constructed, and can be copied, replaced and matched, but not changed."""
    sent = Clock().now()
    received = extract(Clock(), {"flocktime": sent.to_hex()})
    made = Received(received.timestamp, sent, "adopted")
    assert (type(received), received, hash(received), repr(received)) == (Received, made, hash(made), repr(made))
    assert dataclasses.asdict(received) == dataclasses.asdict(made)
    assert dataclasses.replace(received, outcome="absent").outcome == "absent"
    assert pickle.loads(pickle.dumps(received)) == copy.deepcopy(received) == made
    assert not hasattr(Received, "__post_init__")  # it would not be called
    with pytest.raises(dataclasses.FrozenInstanceError):
        received.outcome = "absent"


def test_too_few_values_are_refused() -> None:
    """No object with missing fields is returned."""
    with pytest.raises(TypeError):
        new_frozen(Received, (None,))


def test_a_uuid_has_all_fields_of_this_python() -> None:
    """Each slot has the value that the constructor gives it."""
    value = Clock().now().to_uuid()
    made = uuid.UUID(int=value.int)
    slots = set(uuid.UUID.__slots__) - {"__weakref__"}
    assert {name: getattr(value, name) for name in slots} == {name: getattr(made, name) for name in slots}
    assert (type(value), pickle.dumps(value)) == (uuid.UUID, pickle.dumps(made))
