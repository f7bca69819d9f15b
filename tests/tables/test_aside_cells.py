"""Any rejected record becomes ASCII JSON, which is the same in every process."""

import json
from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal

import pytest

from flocktime.stream._table.aside_cells import described, record_json


@dataclass
class Login:
    user: object
    password: str = field(default="secret", repr=False)


class Plain:
    def __init__(self):
        self.cents = 5


class Hostile:
    def __repr__(self):
        raise RuntimeError


def cycle():
    found = []
    found += found, found
    return found


def nested(depth):
    found = []
    for _ in range(depth):
        found = [found]
    return found


@pytest.mark.parametrize(
    ("create", "expected"),
    [
        (lambda: b"\0\xff", "\0\udcff"),
        (lambda: {"price": Decimal("1.10"), "on": date(2026, 1, 2)}, {"price": "1.10", "on": "2026-01-02"}),
        (lambda: {"b", "é", "a"}, ["é", "a", "b"]),
        (lambda: Login("ada"), {"user": "ada"}),
        (Plain, {"cents": 5}),
        (object, "<object object>"),
        (lambda: {(1, 2): "\0"}, r"{(1, 2): '\x00'}"),
        (cycle, "[[...], [...]]"),
        (lambda: nested(200_000), "<class 'list'>"),
        (Hostile, f"<class '{__name__}.Hostile'>"),
    ],
)
def test_any_record_becomes_json(create, expected):
    """A custom ``decode`` can return what JSON cannot represent. A memory address would change the aside's identity."""
    text = record_json(create())
    assert text.isascii()
    assert json.loads(text) == expected


def test_an_error_has_no_character_that_a_database_rejects():
    """A class can return any text from ``__repr__``."""

    class Raw(Exception):
        def __repr__(self):
            return "\0\ud800é"

    assert described(Raw()) == r"\x00\ud800\xe9"
