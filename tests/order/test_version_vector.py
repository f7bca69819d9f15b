"""``VersionVector``: its order, its header, and what it refuses."""

from __future__ import annotations

import copy
import json
import pickle
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from flocktime.order import InvalidVersionVector, VersionVector
from tests.order.causal_messages import Counted, holds, small
from tests.reach import sometimes
from tests.vectors.reading import vectors

ROWS = vectors("version_vectors.json")
LAST = 2**63 - 1

any_name = st.text(st.characters(exclude_categories=["Cs"]), min_size=1, max_size=32).filter(
    lambda name: name[0] != "#"
)
any_vector = st.dictionaries(any_name, st.integers(1, LAST), max_size=10).map(VersionVector)


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row["name"])
def test_the_header_is_as_specified(row: dict[str, Any]) -> None:
    """Each row of the test data is read, or refused with the reason and the position of the fault."""
    if "reason" in row:
        with pytest.raises(InvalidVersionVector) as refusal:
            VersionVector.from_header(row["header"])
        assert (refusal.value.reason, str(refusal.value.position)) == (row["reason"], row["position"])
        assert row["reason"] in str(refusal.value)
    else:
        vector = VersionVector.from_header(row["header"])
        assert vector == {log: int(position) for log, position in json.loads(row["vector"]).items()}
        assert vector.to_header() == row["written"]


@given(any_vector)
def test_a_header_loses_nothing(vector: VersionVector) -> None:
    """Any vector of ten logs is the same after a way through its header, pickle and copy."""
    assert VersionVector.from_header(vector.to_header()) == vector
    assert pickle.loads(pickle.dumps(vector)) == vector == copy.deepcopy(vector)


@given(
    st.lists(st.sampled_from(["a", "b#", "#", "=", "=1", "=20", ",", "%C3", "%BC", " ", "0", "\n", "ü"])).map("".join)
)
@example("a=1,b#0=20")
def test_any_text_is_read_or_refused(text: str) -> None:
    """No text raises another error, and the position of the fault is in the text or at its end."""
    try:
        vector = VersionVector.from_header(text)
    except InvalidVersionVector as refusal:
        vector = None
        assert refusal.position is not None
        assert 0 <= refusal.position <= len(text)
    else:
        assert VersionVector.from_header(vector.to_header()) == vector
    sometimes(vector, "a vector with entries is read")
    sometimes(vector is None, "a text is refused")


@given(small, small)
def test_a_vector_is_what_it_covers(a: VersionVector, b: VersionVector) -> None:
    """The order, the union and equality agree with the sets of messages that the vectors cover."""
    sometimes(a <= b, "one vector covers the other")
    if a <= b:
        assert holds(a) <= holds(b)
    assert holds(a | b) == holds(a) | holds(b)
    assert (a <= b and b <= a) == (a == b)
    assert a.concurrent(b) == (not a <= b and not b <= a)
    assert a <= a | b
    assert a | b == b | a
    assert (a == b) <= (hash(a) == hash(b))


@given(small, small, small)
def test_the_union_is_the_least_vector_above_both(a: VersionVector, b: VersionVector, c: VersionVector) -> None:
    """Whatever covers two vectors covers their union."""
    assert (a <= c and b <= c) == (a | b <= c)


def test_a_log_covers_its_lanes() -> None:
    """A position of a log covers all its lanes, and no position of lanes covers the log."""
    lane, log = VersionVector({"a#1": 5}), VersionVector({"a": 5})
    assert lane <= log
    assert not log <= lane
    assert lane | log == log
    assert not VersionVector({"a#1": 6}) <= log
    assert not VersionVector({"ab#1": 5}) <= log


def test_covered_lanes_are_found_in_one_pass() -> None:
    """A vector of 10,000 lanes that their log covers takes a few steps for each of them."""
    rows = {Counted("a"): LAST} | {Counted(f"a#{number}"): 1 for number in range(10_000)}
    Counted.steps = 0
    assert VersionVector(rows) == {"a": LAST}
    assert VersionVector({"a": LAST}) | VersionVector(dict(list(rows.items())[1:])) == {"a": LAST}
    assert Counted.steps < 10 * len(rows)


def test_too_many_lanes_become_their_log() -> None:
    """With 65 lanes or long names, the header names the log at the latest position, which is stricter and still right."""
    for lanes in ({f"a#{n}": n + 1 for n in range(65)}, {f"a#{n:120}": n + 1 for n in range(40)}):
        vector = VersionVector({**lanes, "b": 7})
        assert vector.to_header() == f"a={len(lanes)},b=7"
        assert vector <= VersionVector.from_header(vector.to_header())


def test_too_many_logs_are_refused() -> None:
    """A header with more than 64 logs or 4,096 characters is not written."""
    for logs in ({f"log{n}": 1 for n in range(65)}, {f"{n:ü>60}": 1 for n in range(20)}):
        with pytest.raises(InvalidVersionVector, match=f"{len(logs)} logs in"):
            VersionVector(logs).to_header()


@pytest.mark.parametrize(
    ("wrong", "error", "says"),
    [
        ({"a": 0}, InvalidVersionVector, "The position of a Kafka message is its offset \\+ 1"),
        ({"a": -1}, InvalidVersionVector, "must be from 1 to"),
        ({"a": LAST + 1}, InvalidVersionVector, "must be from 1 to"),
        ({"a": True}, TypeError, "must be an int"),
        ({"a": 1.0}, TypeError, "must be an int"),
        ({1: 1}, TypeError, "must be a str"),
        ({"": 1}, InvalidVersionVector, "must not be empty"),
        ({"#1": 1}, InvalidVersionVector, "must not be empty"),
        ({"x" * 129: 1}, InvalidVersionVector, "at most 128 bytes"),
        ({"\ud800": 1}, InvalidVersionVector, "valid Unicode"),
    ],
)
def test_invalid_positions(wrong: Any, error: type[Exception], says: str) -> None:
    """An error names the value and the limit. Offset 0 of Kafka, which would always count as applied, is refused."""
    with pytest.raises(error, match=says):
        VersionVector(wrong)


def test_headers_as_bytes() -> None:
    """Kafka and ASGI deliver them so. What is not ASCII is refused as in text."""
    assert VersionVector.from_header(b"orders/3=7") == {"orders/3": 7}
    with pytest.raises(InvalidVersionVector, match="at position 0"):
        VersionVector.from_header("\xe4=7".encode())


def test_other_types_are_refused() -> None:
    """Other types of headers, and plain dictionaries in comparisons, are errors and not wrong answers."""
    vector: Any = VersionVector({"a": 1})
    for call in (lambda: VersionVector.from_header(None), lambda: vector | {"b": 1}, lambda: vector <= {"a": 1}):  # type: ignore[arg-type]
        with pytest.raises(TypeError):
            call()
    with pytest.raises(TypeError):
        vector["a"] = 2
