"""The compiled functions for lines of logs agree with the rules in Python."""

from __future__ import annotations

import json
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from flocktime import Timestamp
from flocktime._logs.places import NO_KEY, START, UNKNOWN, Place, is_traceback, timestamps_in
from tests.parity import core, fallback
from tests.reach import sometimes
from tests.stamps import NOW_US

STAMPS = [form(Timestamp(NOW_US + us, node=7)) for us in (1, 2) for form in (str, Timestamp.to_hex)]
PARTS = [
    *STAMPS,
    STAMPS[0].replace("-", "-9", 1)[:-1],
    "4bf9" * 8,
    " ",
    " ",
    "[",
    "]",
    ": ",
    "INFO",
    "Key",
    "a.B",
    "7",
    "_",
    "\r",
    "é",
]
TEXTS = st.lists(st.sampled_from([*PARTS, "flocktime=", " flocktime=", ' m="a b"']), max_size=6).map("".join)
VALUES = st.recursive(
    st.sampled_from(STAMPS) | TEXTS, lambda inner: st.dictionaries(st.just("flocktime"), inner), max_leaves=2
)
OBJECTS = st.dictionaries(st.sampled_from(["flocktime", "m"]), VALUES).map(json.dumps)
PLACES = [
    *(
        START,
        Place("json", ("flocktime",)),
        Place("logfmt", ("flocktime",)),
        Place("end", (" ",)),
        Place("end", ("[",)),
    ),
    *(Place("first", (beginning, before)) for beginning in ("digit", "level", "word", "symbol") for before in " ["),
]


@pytest.mark.slow
@settings(max_examples=1_500)
@given(TEXTS | OBJECTS)
def test_a_shortcut_agrees_with_the_rules(text: str) -> None:
    """A key that the shortcut finds is the one in that place, and it overlooks no line that has a timestamp.

    Both backends have the same shortcut.
    """
    line = text.encode()
    found = timestamps_in(line.decode("latin-1"))
    for place in PLACES:
        key, undecided = core.keys_in_place(line, *place.described())
        assert fallback.keys_in_place(line, *place.described()) == (key, undecided)
        sometimes(key != NO_KEY, "the shortcut finds a key")
        sometimes(key == NO_KEY and found, "the shortcut leaves a timestamp to the rules")
        if key != NO_KEY:
            assert (key, is_traceback(text)) == (found.get(place), False), place
        elif found:
            assert undecided == [(0, line)]


@pytest.mark.parametrize("place", [UNKNOWN, *PLACES], ids=str)
def test_both_backends_leave_the_same_lines_to_the_rules(place: Place) -> None:
    """What ``merge`` learns depends on those lines. A longer hexadecimal word that begins like a timestamp is not among them."""
    layouts = ["{} a", "{}abc a", "INFO [{}] a", "a {}", "7 flocktime={}", '{{"flocktime": "{}"}}', "KeyError: {}"]
    block = "\n".join(layout.format(stamp) for layout in layouts for stamp in (*STAMPS, Timestamp.MIN)).encode()
    assert fallback.keys_in_place(block, *place.described()) == core.keys_in_place(block, *place.described())


@given(st.lists(st.tuples(st.sampled_from([NO_KEY, b"1" * 32, b"a" * 32]), st.binary(max_size=5)), min_size=1))
def test_keyed_lines_are_the_same(pairs: list[tuple[bytes, bytes]]) -> None:
    """Both backends add keys, sort by them and remove them alike."""
    block, column = b"\n".join(line.replace(b"\n", b"") for _, line in pairs), b"".join(key for key, _ in pairs)

    def steps(backend: Any) -> tuple[bytes, ...]:
        keyed = backend.keyed_lines(block, column, b"5" * 32, b"a | ")
        return keyed, backend.sort_keyed(keyed), backend.without_keys(keyed)

    assert steps(core) == steps(fallback)
