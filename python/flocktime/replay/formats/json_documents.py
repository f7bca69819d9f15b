"""Read JSON documents one after the other, from a text that arrives in pieces.

Most files of traces have one document a line. So the memory depends on the largest document, not on the file.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Callable, Iterator
from typing import Any, Final, NamedTuple, TypeAlias

from flocktime.replay.recording import LogError, quoted

__all__ = [
    "DECODER",
    "LINE",
    "Document",
    "InvalidJson",
    "JsonText",
    "added_by_escapes",
    "described",
    "documents",
    "valid_escapes",
]

#: The name under which an object of a document with several lines has its own line. No format uses it.
LINE: Final = "{"

#: Between documents. There are commas and brackets if they are the elements of a list.
_SPACE: Final = re.compile(r"[ \t\r\n,\]]*")
_LINE_END: Final = re.compile(r"\n")
_BLANK: Final = re.compile(r"[ \t\r]*")
#: The beginning of a list of objects.
_LIST: Final = re.compile(r"(?:\[\s*)+(?=\{)")
#: Where a document may begin behind a damaged one.
_NEXT: Final = re.compile(r"\n(?=[\[{]|[^\s\]}\",][^\n]*\{[ \t]*\")")
#: What a logger writes before a document on the same line, such as ``[12:00:00] INFO {"resource": ...``.
_PREFIX: Final = re.compile(r"(?!\[\s*(?:[\[{\]\"]|[\w.+-]+\s*,))[^{\n\"][^{\n]{0,1000}+(?=\{[ \t]*\")")
#: Then the whole prefix is known, or with as many characters as it may have.
_PREFIXED: Final = 1_100
_BEGUN: Final = re.compile(r"\n|\{[ \t]*[^ \t]")
#: An object that begins or ends a line. That is not in a string, which cannot contain a line break. Values of attributes
#: are left out: they have a single member.
_OBJECT: Final = re.compile(r"(?:^[ \t\r\[\]},]*\{|\{(?=[ \t\r]*\n))(?=\s*\"(?!key\"|\$|\w*[vV]alue\"))", re.MULTILINE)

#: The group is in an escape that JSON does not have.
_ESCAPE: Final = re.compile(r"\\(?:[\"\\/bfnrtu]|(.))", re.DOTALL)

#: Not much more text is held behind a damaged document, since the next error costs as much time as the lines before it.
_AHEAD: Final = 1 << 14
#: So many documents without an end are searched for others. Each of them is read to the end of the file.
_MAX_CUT: Final = 20

#: A value that is cut off at the end of a piece fails at most this far before the end.
_LONGEST_LITERAL: Final = 16


Hook: TypeAlias = Callable[[dict[str, Any]], Any]


class InvalidJson(LogError):
    """The text is not JSON.

    Attributes:
        is_cut: whether only the end of a document is missing, or a value behind the last comma of a list.
    """

    is_cut = False


class Document(NamedTuple):
    """A JSON document in a text.

    Attributes:
        line: the line on which it begins, from 1.
        value: its content; an ``InvalidJson`` if it is a damaged line.
        start, end: where it is in the text, if that has valid escapes.
    """

    line: int
    value: Any
    start: int
    end: int


def _unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """An object without repeated names, which JSON itself would allow."""
    made = dict(pairs)
    if len(made) != len(pairs):
        repeated = next(name for name, count in Counter(name for name, _ in pairs).items() if count > 1)
        raise ValueError(f"an object has the name {quoted(repeated)} twice")
    return made


#: Refuses an object that has a name twice.
DECODER: Final = json.JSONDecoder(object_pairs_hook=_unique)


def described(value: Any) -> str:
    """A JSON value for an error message, short whatever it is."""
    if isinstance(value, str):
        return quoted(value)
    if isinstance(value, list | dict):
        return "a list" if isinstance(value, list) else "an object"
    if isinstance(value, int) and value.bit_length() > 256:
        return f"a number of {value.bit_length()} bits"
    return json.dumps(value)


def valid_escapes(text: str) -> str:
    r"""The text with the backslash doubled in escapes that JSON does not have.

    >>> print(valid_escapes(r"one\ntwo\x1b"))
    one\ntwo\\x1b
    """
    return _ESCAPE.sub(lambda each: f"\\{each[0]}" if each[1] else each[0], text)


def added_by_escapes(text: str) -> list[int]:
    """Where ``valid_escapes`` adds a character: positions in its result."""
    invalid = (each.end() for each in _ESCAPE.finditer(text) if each[1])
    return [end + number for number, end in enumerate(invalid)]


def documents(pieces: Iterator[str], keep: Hook | None = None) -> Iterator[Document]:
    """Read each document in a text.

    ``keep`` is called with each object, and returns what takes its place. So less must be held in memory.

    Raises:
        InvalidJson: an element of a list is damaged and has several lines, so it is unknown where the next one begins.

    >>> [(document.line, document.value) for document in documents(iter(['{"a": 1}', ' 2\\n[', '3]']))]
    [(1, {'a': 1}), (1, 2), (2, [3])]
    """
    return JsonText(pieces, json.JSONDecoder(object_hook=keep, strict=False)).documents()


class JsonText:
    """A position in a text that arrives in pieces. ``line`` is its line, from 1."""

    def __init__(self, pieces: Iterator[str], decoder: json.JSONDecoder) -> None:
        self._pieces = pieces
        self._later: list[str] = []  # pieces that were read too early, the last one first
        self._decoder = decoder
        self._text = ""
        self._at = 0
        self._dropped = 0
        self.line = 1

    @property
    def offset(self) -> int:
        """The number of characters before the position."""
        return self._dropped + self._at

    def documents(self) -> Iterator[Document]:
        """Read each document that follows. Those in a damaged list are read one by one."""
        is_in_list = False
        cut = 0
        while cut < _MAX_CUT and self.skip(_SPACE):
            line = self.line
            while len(self._text) - self._at < _PREFIXED and not _BEGUN.search(self._text, self._at) and self._grow():
                pass
            self.skip(_PREFIX)
            start = self.offset
            is_word = self._text[self._at] not in "[{"  # or a number
            value: Any
            try:
                value = self.value(has_lines=True)
                if is_word and self.skip(_BLANK) and self._text[self._at] not in "\n,]":
                    raise self._invalid("a line of text", self._at)
            except InvalidJson as error:
                self._shrink()
                has_lines = error.line != line
                cut += error.is_cut
                if (has_lines or error.is_cut) and (opening := _LIST.match(self._text, self._at)):
                    self._go(opening.end())
                    is_in_list = True
                    continue
                if has_lines and is_in_list and not error.is_cut:
                    raise  # it is unknown where the next element begins
                self._skip_to(_NEXT if has_lines else _LINE_END)
                value = error
            yield Document(line, value, start, self.offset)

    def skip(self, pattern: re.Pattern[str]) -> bool:
        """Step over what matches. Return whether any text follows."""
        while True:
            if match := pattern.match(self._text, self._at):
                self._go(match.end())
            if self._at < len(self._text) or not self._grow():
                return self._at < len(self._text)

    def skip_line(self) -> None:
        """Step to the next line."""
        self._skip_to(_LINE_END)

    def _skip_to(self, pattern: re.Pattern[str]) -> None:
        """Step behind the next match, or to the end of the text."""
        while not (match := pattern.search(self._text, self._at)):
            self._go(max(self._at, len(self._text) - 1))  # what follows a line break may be in the next piece
            if not self._grow():
                return self._go(len(self._text))
        return self._go(match.end())

    def value(self, *, has_lines: bool = False) -> Any:
        """Read a whole value. If it ``has_lines``, each object on several lines has its own: see ``LINE``."""
        while True:
            try:
                value, end = self._decoder.raw_decode(self._text, self._at)
            except json.JSONDecodeError as error:
                is_cut = error.msg.startswith("Unterminated") or error.pos > len(self._text) - _LONGEST_LITERAL
                if is_cut and self._grow():
                    continue
                rest = self._text[self._at :]
                if error.msg.startswith("Invalid \\escape") and (valid := valid_escapes(rest)) != rest:
                    self._text, self._at, self._dropped = valid, 0, self._dropped + self._at
                    continue
                raise self._invalid(error.msg, error.pos) from None
            except RecursionError:
                raise self._invalid("nested too deeply", self._at) from None
            except ValueError as error:
                raise self._invalid(str(error), self._at) from None
            if isinstance(value, int | float) and end > len(self._text) - 3 and self._grow():
                continue  # a number such as 1.5e+9 may go on in the next piece
            if has_lines and self._text.find("\n", self._at, end) >= 0:
                value = None  # free the memory
                source = self._text[self._at : end]
                try:
                    value = self._decoder.decode(_with_lines(source, self.line))
                except ValueError:  # a string has a line break before a brace
                    value = self._decoder.decode(source)
            self._go(end)
            return value

    def _go(self, to: int) -> None:
        self.line += self._text.count("\n", self._at, to)
        self._at = to

    def _shrink(self) -> None:
        """Drop the text before the position, and put back what is far behind it."""
        if len(self._text) > 2 * _AHEAD:
            pieces = [self._text[at : at + _AHEAD] for at in range(self._at, len(self._text), _AHEAD)]
            self._later += reversed(pieces[1:])
            self._dropped += self._at
            self._text, self._at = pieces[0], 0

    def _grow(self) -> bool:
        """Add three times as much text as is left, at least one piece. Return whether there was any."""
        left = len(self._text) - self._at
        more: list[str] = []
        size = 0
        while size <= 3 * left and (piece := self._later.pop() if self._later else next(self._pieces, "")):
            more.append(piece)
            size += len(piece)
        if more:
            self._dropped += self._at
            self._text, self._at = self._text[self._at :] + "".join(more), 0
        return bool(more)

    def _invalid(self, reason: str, at: int) -> InvalidJson:
        line = self.line + self._text.count("\n", self._at, at)
        end = _SPACE.match(self._text, at)
        if (end and end.end() == len(self._text)) or reason.startswith("Unterminated"):
            error = InvalidJson("invalid JSON: the file ends in the middle of a document", line)
            error.is_cut = True
            return error
        found = self._text[at : at + 99].lstrip().partition("\n")[0][:20].rstrip()
        return InvalidJson(f"invalid JSON: {reason}, found {quoted(found)}", line)


def _with_lines(document: str, line: int) -> str:
    """The document with the line of each object as its first member."""
    counted = 0

    def numbered(match: re.Match[str]) -> str:
        nonlocal line, counted
        line += document.count("\n", counted, match.end())
        counted = match.end()
        return f'{match[0]}"{LINE}":{line},'

    return _OBJECT.sub(numbered, document)
