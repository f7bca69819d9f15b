"""Conversions and errors of timestamps are equal on both backends."""

from __future__ import annotations

import copy
import operator
import pickle
from datetime import timedelta
from random import Random
from typing import Any
from uuid import UUID

import pytest
from hypothesis import given
from hypothesis import strategies as st

import flocktime
from tests import bad_inputs
from tests.parity import BACKENDS, core, fallback, on_both, plain, refused_by_both
from tests.reach import sometimes
from tests.stamps import NOW_US
from tests.vectors.reading import decode, vectors

INTEGERS = st.one_of(
    st.integers(0, 2**128 - 1),
    st.builds(lambda bit, flip: (1 << bit) ^ flip, st.integers(0, 127), st.sampled_from([0, 1, 2**128 - 1])),
    st.builds(lambda epoch, rest: epoch << 112 | rest, st.integers(0, 16), st.integers(0, 2**112 - 1)),
)
FORMS = ("to_bytes", "to_hex", "to_str", "to_json", "to_int", "to_datetime", "to_uuid")
FIELDS = ("physical_us", "logical", "node", "epoch")
COMPARE = (operator.lt, operator.le, operator.eq, operator.ne, operator.ge, operator.gt)


@given(INTEGERS)
def test_every_form(value: int) -> None:
    """Fields, texts, bytes, hashes and conversions are equal, and so are the errors."""

    def forms(backend: Any) -> list[Any]:
        ts = backend.Timestamp.from_int(value)
        found = [
            repr(ts),
            str(ts),
            bytes(ts),
            int(ts),
            hash(ts),
            bool(ts),
            f"{ts}",
            *(getattr(ts, each) for each in FIELDS),
        ]
        return [*found, *(getattr(ts, form)() for form in FORMS[:-1])]

    on_both(forms)
    on_both(lambda backend: backend.Timestamp.from_int(value).to_uuid())


@given(INTEGERS)
def test_every_way_back(value: int) -> None:
    """Each backend reads the forms that the other one has written."""
    for writer, reader in (BACKENDS, BACKENDS[::-1]):
        ts = writer.Timestamp.from_int(value)
        for form in FORMS:
            if form == "to_uuid" and ts.epoch > 15:
                continue
            given_fields = (ts.logical,) if form == "to_datetime" else ()
            keywords = {"to_datetime": {"node": ts.node, "epoch": ts.epoch}, "to_uuid": {"max_epoch": 15}}.get(form, {})
            read = getattr(reader.Timestamp, form.replace("to_", "from_"))(
                getattr(ts, form)(), *given_fields, **keywords
            )
            assert plain(read) == plain(ts)


@given(INTEGERS, st.one_of(INTEGERS, st.just(-1)))
def test_every_comparison(first: int, second: int) -> None:
    """All six comparisons and the difference are equal, including errors across epochs."""
    second = first if second < 0 else second
    for compare in (*COMPARE, operator.sub):
        on_both(
            lambda b, compare=compare: compare(b.Timestamp.from_int(first), b.Timestamp.from_int(second)),
            name=compare.__name__,
        )


@given(INTEGERS, st.timedeltas() | st.timedeltas(timedelta(days=-999), timedelta(days=999)))
def test_every_sum(value: int, step: timedelta) -> None:
    """Adding any ``timedelta`` gives the same timestamp or the same error."""
    moves = {"ts + step": lambda ts: ts + step, "step + ts": lambda ts: step + ts, "ts - step": lambda ts: ts - step}
    for name, move in moves.items():
        on_both(lambda b, move=move: move(b.Timestamp.from_int(value)), name=name)


@given(INTEGERS)
def test_every_pickle(value: int) -> None:
    """The bytes of a pickle are equal in each protocol, and the other backend reads them."""
    for protocol in range(pickle.HIGHEST_PROTOCOL + 1):
        pickles = []
        for backend in BACKENDS:
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr(flocktime, "Timestamp", backend.Timestamp)
                pickles.append(pickle.dumps(backend.Timestamp.from_int(value), protocol))
        assert pickles[0] == pickles[1]
        for backend in BACKENDS:
            with pytest.MonkeyPatch.context() as patch:
                patch.setattr(flocktime, "Timestamp", backend.Timestamp)
                assert plain(pickle.loads(pickles[0])) == plain(backend.Timestamp.from_int(value))


def test_copies() -> None:
    """A copy is the object itself on both."""
    for backend in BACKENDS:
        ts = backend.Timestamp(5)
        assert copy.copy(ts) is ts
        assert copy.deepcopy([ts])[0] is ts


@pytest.mark.parametrize("bad", vectors("invalid.json"), ids=lambda row: row["name"])
def test_every_named_refusal(bad: dict[str, str]) -> None:
    """Each row of ``invalid.json`` raises the same error on both."""
    refused_by_both(lambda backend: decode(bad["decoder"], bad["input"], backend.Timestamp))


def _damaged_uuid(rng: Random) -> bad_inputs.Case:
    """A valid UUID with one flipped bit. Random UUIDs are hardly ever accepted."""
    valid = flocktime.Timestamp(NOW_US).to_uuid()
    return "from_uuid", (UUID(int=valid.int ^ (1 << rng.randrange(128))),), {}


@pytest.mark.slow
def test_many_refusals(rng: Random) -> None:
    """Twenty thousand bad inputs raise the same errors with the same messages."""
    for _ in range(20_000):
        case = _damaged_uuid(rng) if rng.random() < 0.02 else bad_inputs.decoder_case(rng)
        how, _ = on_both(lambda backend, case=case: bad_inputs.decoded(backend.Timestamp, case), name=case[0])
        sometimes(how == "raised", f"{case[0]} is refused")


@pytest.mark.parametrize("name", [*FIELDS, "to_bytes", "MIN"])
def test_writing_is_refused_alike(name: str) -> None:
    """Setting and deleting attributes raise the same errors."""
    refused_by_both(lambda backend: setattr(backend.Timestamp(1), name, 5))
    refused_by_both(lambda backend: delattr(backend.Timestamp(1), name))


@pytest.mark.parametrize("backend", BACKENDS, ids=["compiled", "pure"])
def test_an_unknown_attribute_cannot_be_written(backend: Any) -> None:
    """Python words this error itself, and differently in each version."""
    with pytest.raises(AttributeError, match="has no attribute 'colour'"):
        backend.Timestamp(1).colour = 5
    with pytest.raises(AttributeError, match="has no attribute 'colour'"):
        del backend.Timestamp(1).colour


@pytest.mark.parametrize("other", [0, 1.5, None, "x", (1,)])
@pytest.mark.parametrize("operation", [*COMPARE, operator.add, operator.sub])
def test_other_types_compare_alike(operation: Any, other: Any) -> None:
    """Comparisons with other types give the same result."""
    results = []
    for backend in BACKENDS:
        for left, right in ((backend.Timestamp(1), other), (other, backend.Timestamp(1))):
            try:
                results.append(operation(left, right))
            except TypeError as error:
                results.append(str(error).replace("flocktime.Timestamp", "Timestamp"))
    assert results[:2] == results[2:]


def test_min_and_max() -> None:
    """The smallest and the greatest timestamp are equal."""
    assert plain(core.Timestamp.MIN) == plain(fallback.Timestamp.MIN)
    assert plain(core.Timestamp.MAX) == plain(fallback.Timestamp.MAX)


def test_every_character_at_every_position() -> None:
    """Both parsers accept the same ASCII characters at each position of the text, and raise the same error for the others."""
    valid = str(flocktime.Timestamp.MIN)
    for position in range(len(valid)):
        for code in range(128):
            text = valid[:position] + chr(code) + valid[position + 1 :]
            on_both(lambda backend, text=text: str(backend.Timestamp.from_str(text)))
