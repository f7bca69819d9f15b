"""A scan keeps private copies of its records. Its shortcuts are as safe as ``deepcopy``."""

import enum
from copy import deepcopy
from dataclasses import dataclass
from uuid import UUID

import pytest

import flocktime.stream as fs
from flocktime.stream._scan import entries

Method = enum.Enum("Method", "get")


@dataclass
class Plain:
    value: object


@dataclass(slots=True)
class Slotted:
    value: object


@dataclass(slots=True)
class Mixed(Plain):
    other: int = 0


@dataclass(frozen=True, slots=True)
class Frozen:
    value: object


class Listed(list):
    def __init__(self, value):
        super().__init__([value])
        self.name = "flat"


@dataclass
class Shared(Plain):
    def __copy__(self):
        return self


@dataclass
class Restored(Plain):
    def __setstate__(self, state):
        self.__dict__ = state


def scanned(records):
    """Return the records as ``step`` has received them."""
    query = fs.Stream(time=lambda _: 0, unit="s").scan(lambda _, record: (None, record), expire=None)
    return [output for pane in query.run(records) for output in pane.value["outputs"]]


@pytest.mark.parametrize(
    "wrap", [Plain, Slotted, Mixed, Frozen, Listed, Shared, lambda value: {"a": 1, "b": [(2, {"c": value})]}]
)
def test_a_source_may_modify_a_part_of_a_record_that_it_has_yielded(wrap):
    """``step`` still receives the old value."""

    def source():
        part = [1]
        yield wrap(part)
        part.append(2)

    assert scanned(source()) == [wrap([1])]


@pytest.mark.parametrize("kind", [Plain, Slotted, Mixed, Shared, Restored])
def test_a_source_may_reuse_a_flat_object(kind):
    """Each record keeps its own values."""

    def source():
        record = kind(0)
        for record.value in range(3):
            yield record

    assert scanned(source()) == [kind(0), kind(1), kind(2)]


def test_an_attribute_outside_the_slots_is_copied_too():
    """The class has slots, and inherits a ``__dict__``."""
    record = Mixed(1)
    record.notes = []
    [found] = scanned([record])
    assert found.notes is not record.notes


@pytest.mark.parametrize("record", [{"id": UUID(int=1), "method": Method.get}, Plain(UUID(int=1)), Slotted("a")])
def test_common_records_need_no_deepcopy(record, monkeypatch):
    """``deepcopy`` would take most of the scan's time. It runs only until the scan knows the types."""
    expected = [deepcopy(record)]
    scanned([{"id": UUID(int=2), "method": Method.get}])
    monkeypatch.setattr(entries, "deepcopy", None)
    assert scanned([record]) == expected
