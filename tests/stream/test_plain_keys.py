"""Keys skip their conversion only if their type proves that it would change nothing."""

import enum
import math
from collections import namedtuple
from datetime import UTC, datetime
from decimal import Decimal
from uuid import UUID

import pytest

import flocktime.stream as fs
from flocktime.stream import _columns

Method = enum.StrEnum("Method", "get")
Level = enum.Enum("Level", {"known": 1.0, "unknown": math.nan}, type=float)
Point = namedtuple("Point", "x y")
NOON = datetime(2027, 1, 1, 12, tzinfo=UTC)


class Scalar:
    """Like a scalar of NumPy, it can equal a key to which it is not converted."""

    def __init__(self, value):
        self.value = value

    def as_py(self):
        return self.value

    def __eq__(self, other):
        return other == 1

    def __hash__(self):
        return 1


def counted(keys):
    query = fs.Stream(time="at", unit="s").window(fs.Tumbling(60), by="key").agg(n=fs.count())
    return [(pane.key, pane.value["n"]) for pane in query.run({"at": 0, "key": key} for key in keys)]


@pytest.mark.parametrize("wrap", [lambda key: key, lambda key: ("a", key), lambda key: Point(Method.get, (key,))])
@pytest.mark.parametrize(
    ("keys", "expected"),
    [
        ([True, 1, 1.0, Decimal(1)], [(True, 4)]),
        ([1.0, 1, True], [(1.0, 3)]),
        ([Method.get, "get", Method.get], [(Method.get, 3)]),
        (["get", Method.get], [("get", 2)]),
        ([UUID(int=1), UUID(int=1), NOON, NOON], [(UUID(int=1), 2), (NOON, 2)]),
        ([1.5, math.nan, None], [(1.5, 1), (None, 2)]),
        ([Decimal(2), Decimal("NaN"), None], [(Decimal(2), 1), (None, 2)]),
        ([Level.known, Level.unknown, None], [(Level.known, 1), (None, 2)]),
        ([1, Scalar(2), Scalar(2)], [(1, 1), (2, 2)]),
    ],
)
def test_a_key_does_not_change_how_later_keys_are_converted(wrap, keys, expected):
    """The first of equal keys is kept with its type, and missing keys become ``None``."""
    assert repr(counted(map(wrap, keys))) == repr([(wrap(key), n) for key, n in expected])


def test_enums_and_uuids_are_examined_only_once(monkeypatch):
    """That holds for the parts of a key too."""
    keys = [Method.get, UUID(int=1), (Method.get, UUID(int=1), True, None)]
    counted(keys)
    monkeypatch.setattr(_columns, "unlimited", None)
    assert counted(keys) == [(key, 1) for key in keys]


def test_a_program_that_keeps_creating_enums_leaks_no_memory(monkeypatch):
    """The set of known types has a limit."""
    known = len(_columns.PLAIN_TYPES)
    monkeypatch.setattr(_columns, "_MOST_TYPES", known)
    assert len(counted(enum.Enum("New", "a").a for _ in range(3))) == 3
    assert len(_columns.PLAIN_TYPES) == known
