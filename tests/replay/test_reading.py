"""Files are read in pieces, and the result does not depend on where the pieces end."""

from __future__ import annotations

import json
from itertools import accumulate, pairwise
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from flocktime.replay import Limits, read_log
from flocktime.replay._formats import text as texts
from flocktime.replay._formats.json_documents import LINE, documents
from flocktime.replay._formats.text import Text

if TYPE_CHECKING:
    from pathlib import Path

VALUES = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats(allow_nan=False) | st.text(),
    lambda inner: (
        st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=3).filter(LINE.__ne__), inner, max_size=3)
    ),
    max_leaves=10,
)


def pieces(text: str, ends: set[int]) -> list[str]:
    """The text, cut at these positions."""
    places = [0, *sorted(end for end in ends if 0 < end < len(text)), len(text)]
    return [text[start:end] for start, end in pairwise(places) if end > start]


@pytest.mark.slow
@example([1.5e300], None, True, {2}).via("cut after 1")
@example([1.5e300], None, True, {3}).via("cut after the point")
@example([1e300], None, True, {4}).via("cut after e+")
@example([[None, {"": None}]], None, True, set()).via("no words of a logger")
@given(st.lists(VALUES, max_size=4), st.sampled_from((None, 1)), st.booleans(), st.sets(st.integers(1, 300)))
def test_json_in_pieces(values: list[Any], indent: int | None, ascii_only: bool, ends: set[int]) -> None:
    """The documents are the same as if they were read at once, and each has its line."""
    texts = [json.dumps(value, indent=indent, ensure_ascii=ascii_only) for value in values]
    found = list(documents(iter(pieces("\n".join(texts), ends))))
    assert [without_lines(document.value) for document in found] == values
    whole = "\n".join(texts)
    assert [whole[document.start : document.end] for document in found] == texts
    assert [document.line for document in found] == list(
        accumulate((text.count("\n") + 1 for text in texts), initial=1)
    )[:-1]


@pytest.mark.parametrize(
    ("text", "lines"),
    [
        ('[{"id": 1}, {"id": 2}]\n', [1, 1]),
        ('[\n{"id": 1},\n\n{"id": 2}]', [2, 4]),
        ('[{\n"id": 1\n}, {\n"id": 2}]', [1, 3]),
        ('\r\n[ {"id": "\\n{\\n{"},\r\n\t{ \r\n"id": {}}]', [2, 3]),
    ],
)
def test_the_lines_of_objects(text: str, lines: list[int]) -> None:
    """An object that begins or ends a line knows its line. Braces in strings are text."""
    ((line, found, start, end),) = documents(iter([text]))
    assert text[start:end] == text.strip()
    assert [each.get(LINE, line) for each in found] == lines


def test_text_that_is_not_quite_valid_is_read(tmp_path: Path) -> None:
    """Control characters, escapes of other languages and bytes that are not UTF-8 occur in names. No span is lost for them."""
    path = tmp_path / "spans.jsonl"
    span = b'{"id": "%d", "traceId": "1", "timestamp": 1700000000000000, "name": "%s"}\n'
    path.write_bytes(
        b"".join(span % (number, name) for number, name in enumerate((b"\t", b"\\x1b", b"\xff", b"\\\\x"), 1))
    )
    names = ["\t", "\\x1b", "\\xff", "\\x"]
    assert [event.label.removesuffix(": starts") for event in read_log(path).events] == names


def test_documents_without_anything_between_them() -> None:
    """They have the same positions if their objects are not kept."""
    found = [list(documents(iter(['{"a": 1}[2]{}'] * 2), keep)) for keep in (None, lambda _: None)]
    assert [(each.start, each.end) for each in found[1]] == [(each.start, each.end) for each in found[0]]
    assert len(found[0]) == 6


def test_the_words_of_a_logger_in_pieces() -> None:
    """They end with the brace that begins a document, wherever the pieces end."""
    text = '2026-03-01 [main] INFO - {"a": 1}\n'
    for end in range(1, len(text)):
        assert [document.value for document in documents(iter((text[:end], text[end:])))] == [{"a": 1}]


def without_lines(value: Any) -> Any:
    """The value without the lines of its objects."""
    if isinstance(value, list):
        return [without_lines(each) for each in value]
    return (
        {name: without_lines(each) for name, each in value.items() if name != LINE}
        if isinstance(value, dict)
        else value
    )


@pytest.mark.slow
@given(st.text("a\r\n\u2028\x0bé", max_size=40), st.sets(st.integers(1, 40)))
def test_lines_in_pieces(content: str, ends: set[int]) -> None:
    """Only a line feed ends a line, with or without a carriage return before it."""
    text = Text([], Limits())
    text._pieces = iter(pieces(content, ends))
    expected = content.split("\n")
    assert list(text.lines()) == [line.removesuffix("\r") for line in expected[:-1]] + [expected[-1]] * bool(
        expected[-1]
    )


def test_a_character_between_two_pieces(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The bytes of a character may be read apart."""
    path = tmp_path / "log"
    path.write_text("Grüße €\n" * 5, encoding="utf-8")
    for size in range(1, 12):
        monkeypatch.setattr(texts, "PIECE", size)
        assert list(Text(path, Limits()).lines()) == ["Grüße €"] * 5


def test_a_line_is_cut_at_a_limit(tmp_path: Path) -> None:
    """The middle of a very long line is ignored, and a note says so."""
    path = tmp_path / "log"
    path.write_text("x" * (texts.MAX_LINE + 70_000) + "\ny\n" + "z" * texts.MAX_LINE + "\n")
    text = Text(path, Limits())
    assert [len(line) for line in text.lines()] == [texts.MAX_LINE, 1, texts.MAX_LINE]
    assert text.notes() == [f"1 line(s) cut, first at {path}:1: longer than {texts.MAX_LINE} characters"]
