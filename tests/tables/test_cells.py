"""How a table encodes numbers and pydantic models."""

import json
from collections import deque, namedtuple
from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal
from enum import Enum
from http import HTTPMethod
from typing import Any
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

from flocktime import Timestamp
from flocktime.stream._table.cells import key_id, key_text, result_json, to_json

httpx = pytest.importorskip("httpx")
pydantic = pytest.importorskip("pydantic")


class Event(pydantic.BaseModel, frozen=True):
    item: Any


def test_a_model_in_a_value_becomes_an_object():
    """Nested models do too. A ``Decimal`` keeps its digits, and a secret stays masked."""
    value = {"all": [Event(item=Event(item=Decimal("1.10"))), Event(item=pydantic.SecretStr("password"))]}
    assert to_json(value) == '{"all": [{"item": {"item": 1.10}}, {"item": "**********"}]}'


def test_usual_fields_are_stored_as_they_are_outside_a_model():
    """None of these types makes the model fall back to its text."""
    values = [None, True, 1.5, "a\n'b", b"a", date(2026, 1, 1), UUID(int=7), HTTPMethod.GET, {"a": {1}}]
    values += [pydantic.HttpUrl("https://example.org/"), namedtuple("Point", "x y")(1, 2), Timestamp(5)]
    assert to_json(Event(item=values)) == to_json({"item": values})


def test_a_model_in_a_key_keeps_its_text():
    """Stored rows are found by this text."""
    event = Event(item=7)
    assert (key_text(event), key_id(event)) == ("item=7", 'Event"item=7"')
    assert (key_text((event, 1)), key_id((event, 1))) == ('["item=7", 1]', '[Event"item=7",1]')
    assert key_text({"a": event}) == '{"a": "item=7"}'
    assert to_json({event: 1}) == '{"item=7": 1}'


def test_a_model_keeps_the_text_that_its_class_defines():
    """Its author has chosen how it is stored."""

    class Named(Event, frozen=True):
        def __str__(self):
            return "seven"

    assert to_json(Named(item=7)) == '"seven"'


def test_a_hidden_field_is_not_stored():
    """The object has the same fields as the model's text."""

    class Login(pydantic.BaseModel):
        name: str
        password: str = pydantic.Field(repr=False)

    assert to_json(Login(name="a", password="secret")) == '{"name": "a"}'


def test_a_model_with_a_cycle_or_a_masked_part_is_stored_as_text():
    """JSON would never end, or would reveal a secret."""

    @dataclass
    class Login:
        password: str = field(repr=False)

    cyclic = Event(item=[])
    cyclic.item.extend([Event(item=cyclic), Event(item=cyclic)])
    for event in cyclic, Event(item=Login("secret")), Event(item=deque([Login("secret")])):
        assert json.loads(to_json(event)) == str(event)


def test_a_value_that_masks_its_own_repr_stays_masked():
    """Its ``str``, its items or its ``to_dict`` would reveal the secret."""

    def masked(base, **methods):
        return type("Masked", (base,), {"__repr__": lambda _: "***", **methods})

    for item in (
        httpx.URL("https://app:secret@example.org"),
        Enum("Server", {"MAIN": httpx.URL("https://app:secret@example.org")}).MAIN,
        httpx.Headers({"Authorization": "secret"}),
        masked(namedtuple("URL", "user password"))("app", "secret"),
        masked(dict)(password="secret"),
        masked(str)("secret"),
        {masked(str)("secret"): 1},
        masked(object, to_dict=lambda _: {"password": "secret"})(),
    ):
        assert "secret" not in to_json(Event(item=item))


def test_a_model_that_json_cannot_represent_is_stored_as_text():
    """An error would stop the collector again at each restart."""
    event = Event(item=object())
    assert json.loads(to_json(event)) == str(event)


@given(st.dictionaries(st.text() | st.integers(), st.integers() | st.floats(allow_nan=False)))
def test_the_shortcuts_for_numbers_change_no_text(value):
    """A ``Decimal`` with the same digits takes no shortcut."""
    assert result_json(value) == to_json({name: Decimal(str(number)) for name, number in value.items()})
