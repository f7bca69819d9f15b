"""The compiled shortcuts for ordinary headers do what the rules in Python do, which is all that the pure backend has."""

from __future__ import annotations

import copy
from collections import OrderedDict, deque, namedtuple
from typing import Any
from unittest.mock import patch

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from flocktime import BACKEND, Clock, Timestamp
from flocktime.integrations import headers as module
from flocktime.integrations._shared import receiving
from flocktime.integrations.headers import counters, extract, inject
from flocktime.testing import ManualSource
from tests.parity import core, fallback, outcome
from tests.reach import sometimes
from tests.stamps import NOW_US

pytestmark = pytest.mark.skipif(BACKEND == "pure", reason="the pure-Python backend has no shortcuts")


class Loud(str):
    def lower(self) -> str:
        return "flocktime"


Pair = namedtuple("Pair", "key value")
HEX, AHEAD = (Timestamp(NOW_US + us, 7, node=0xABC).to_hex() for us in (1_000, 3_600_000_000))
NAMES = [
    "flocktime",
    "Flocktime",
    "FLOCKTIME-FLOCK",
    "flocktime-flock",
    "flocktime-after",
    "floc\u212atime",
    "host",
    "f\xe9",
    "",
]
VALUES = [HEX, HEX, AHEAD, HEX.upper(), HEX[1:], f" {HEX}", "", "text", "\xe9" * 32, "\xe9" * 16]
CONTAINERS = [
    *(dict, list, tuple) * 2,
    *(OrderedDict, deque),
    lambda pairs: [Pair(*pair) for pair in pairs],
    lambda pairs: [list(pair) for pair in pairs],
    lambda pairs: [(*pair, None) for pair in pairs],
]


def typed(texts: list[str], *others: Any) -> st.SearchStrategy[Any]:
    return st.sampled_from([*texts, *(text.encode() for text in texts), *others])


@st.composite
def messages(draw: st.DrawFn) -> Any:
    pair = st.tuples(typed(NAMES, 5, "\ud800", Loud("a")), typed(VALUES, None, 5, "\ud800", bytearray(HEX.encode())))
    padding = [(f"x-{number}", "") for number in range(draw(st.sampled_from([0, 0, 0, 0, 1, 198, 200, 999])))]
    pairs = [*draw(st.lists(pair, max_size=2)), *padding, *draw(st.lists(pair, max_size=2))]
    return draw(st.sampled_from(CONTAINERS))(pairs)


def passed_on(backend: Any, headers: Any) -> Any:
    """Everything that a program can see when it receives a message and sends it on, with the shortcuts of a backend."""
    shortcuts = {name: getattr(backend, name) for name in ("read_ordinary", "new_frozen")}
    clock, headers = Clock(node=1, source=ManualSource(NOW_US)), copy.copy(headers)

    def receive() -> Any:
        received = extract(clock, headers)
        return [getattr(received, name) for name in received.__match_args__]

    with patch.multiple(receiving, **shortcuts), patch.object(module, "remove_ordinary", backend.remove_ordinary):
        received, sent = outcome(receive), outcome(lambda: inject(clock, headers))
    return received, sent, list(headers.items() if hasattr(headers, "items") else headers), counters(clock)


@settings(max_examples=600)
@given(messages())
@example({"flocktime": HEX})
def test_both_backends_treat_any_headers_alike(headers: Any) -> None:
    """Results, errors, the order and types of the new headers, and the counters are the same."""
    compiled = passed_on(core, headers)
    assert compiled == passed_on(fallback, headers)
    received, sent, _, _ = compiled
    sometimes(received[0] == "returned" and "adopted" in received[1], "extract adopts a timestamp")
    sometimes(sent[0] == "returned", "inject succeeds")


@pytest.mark.parametrize("container", [dict, list])
@pytest.mark.parametrize("kind", [str, str.encode])
def test_ordinary_headers_take_the_shortcuts(container: Any, kind: Any) -> None:
    """Otherwise the comparison above would prove nothing."""
    pairs = [(kind(name), kind(value)) for name, value in [("Flocktime-Flock", "x"), ("host", "a"), ("Flocktime", HEX)]]
    headers = container(pairs)
    assert core.read_ordinary(headers) == (Timestamp.from_hex(HEX), "x")
    assert core.remove_ordinary(headers) == (container is dict, kind is not str, kind is not str)
    assert headers == container(pairs[1:2])
