"""Read JSON documents one after the other, from a text that arrives in pieces.

Most trace files contain one document per line. Memory use normally depends on the largest document, not on the file size.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Final, NamedTuple

from flocktime._common.quoting import quoted
from flocktime.replay._recording import LogError

#: The key under which an object's line number is inserted in a multi-line document. No trace format uses this key.
LINE: Final = "{"

#: The text between two documents. It includes commas and brackets, because the documents may be elements of a list.
_SPACE: Final = re.compile(r"[ \t\r\n,\]]*")
#: What remains of a literal, a number or a ``\u`` escape if the text ends within it, from the position of the decoding error.
_UNFINISHED: Final = re.compile(r"(?:t|tru?|fa?|fals?|n|nul?|[-.]|[eE][-+]?|u[0-9a-fA-F]{0,4})\s*\Z")
_LINE_END: Final = re.compile(r"\n")
_BLANK: Final = re.compile(r"[ \t\r]*")
#: The beginning of a list of objects.
_LIST: Final = re.compile(r"(?:\[\s*)+(?=\{)")
#: A line break at which reading can resume after a malformed document.
_NEXT: Final = re.compile(r"\n(?=[\[{]|[^\s\]}\",][^\n]*\{[ \t]*\")")
#: What a logger writes before a document on the same line, such as ``[12:00:00] INFO {"resource": ...``.
_PREFIX: Final = re.compile(r"(?!\[\s*(?:[\[{\]\"]|[\w.+-]+\s*,))[^{\n\"][^{\n]{0,1000}+(?=\{[ \t]*\")")
#: The number of characters to read ahead, so that a logger's whole prefix is in the buffer before ``_PREFIX`` is matched. Reading
#: ahead stops early if ``_BEGUN`` finds a line break or the start of an object.
_PREFIXED: Final = 1_100
_BEGUN: Final = re.compile(r"\n|\{[ \t]*[^ \t]")
#: Matches the opening brace of an object that should get a line number.
#:
#: To avoid braces inside valid JSON strings, the brace must end or start its line. At the start, whitespace, brackets and commas
#: may precede it. Objects that look like attributes or typed values, such as ``{"key": ...}`` or ``{"intValue": ...}``, do not
#: match.
_OBJECT: Final = re.compile(r"(?:^[ \t\r\[\]},]*\{|\{(?=[ \t\r]*\n))(?=\s*\"(?!key\"|\$|\w*[vV]alue\"))", re.MULTILINE)

#: An escape sequence. The group matches only if the sequence is invalid in JSON.
_ESCAPE: Final = re.compile(r"\\(?:[\"\\/bfnrtu]|(.))", re.DOTALL)

#: The approximate number of characters to keep buffered after a malformed document. The buffer must stay small, because the cost
#: of the next decoding error is proportional to the buffered text before it.
_AHEAD: Final = 1 << 14
#: Reading stops after this many truncated documents, because the decoder scans to the end of the file for each of them.
_MAX_CUT: Final = 20

#: A decoding error within this many characters of the buffer's end may simply mean that the value continues in the next piece.
#: Truncated strings are detected separately.
_LONGEST_LITERAL: Final = 16


type Hook = Callable[[dict[str, Any]], Any]


class InvalidJson(LogError):
    """The text is not JSON.

    Attributes:
        is_cut: whether the document seems to be merely truncated.
    """

    is_cut = False


class Document(NamedTuple):
    """A JSON document in a text.

    Attributes:
        line: the number of the document's first line, starting at 1.
        value: the decoded JSON value, or an ``InvalidJson`` error if the document is malformed.
        start, end: its character offsets in the text. They are exact only if the text contains no invalid escapes.
    """

    line: int
    value: Any
    start: int
    end: int


def _unique(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Build a dictionary, and raise ``ValueError`` for a duplicate key, although JSON itself allows duplicates."""
    made = dict(pairs)
    if len(made) != len(pairs):
        repeated = next(name for name, count in Counter(name for name, _ in pairs).items() if count > 1)
        raise ValueError(f"an object has the name {quoted(repeated)} twice")
    return made


#: A decoder that rejects objects with duplicate keys.
DECODER: Final = json.JSONDecoder(object_pairs_hook=_unique)


def described(value: Any) -> str:
    """Return a short description of any JSON value, for an error message."""
    if isinstance(value, str):
        return quoted(value)
    if isinstance(value, list | dict):
        return "a list" if isinstance(value, list) else "an object"
    if isinstance(value, int) and value.bit_length() > 256:
        return f"a number of {value.bit_length()} bits"
    return json.dumps(value)


def valid_escapes(text: str) -> str:
    r"""Double the backslash of each escape sequence that JSON does not know. A malformed ``\u`` sequence is not repaired.

    >>> print(valid_escapes(r"one\ntwo\x1b"))
    one\ntwo\\x1b
    """
    return _ESCAPE.sub(lambda each: f"\\{each[0]}" if each[1] else each[0], text)


def added_by_escapes(text: str) -> list[int]:
    """Return one position for each backslash that ``valid_escapes(text)`` adds.

    Each position is an index into the repaired text, and points at the character after the doubled backslash.
    """
    invalid = (each.end() for each in _ESCAPE.finditer(text) if each[1])
    return [end + number for number, end in enumerate(invalid)]


@contextmanager
def _refusing_deep_nesting() -> Iterator[None]:
    """Raise ``LogError`` if a document could be read, but is nested too deeply to be searched or written again."""
    try:
        yield
    except RecursionError:
        raise LogError("a JSON value is nested too deeply to be written: remove it from the file") from None


def documents(pieces: Iterator[str], keep: Hook | None = None) -> Iterator[Document]:
    """Read each document in a text.

    ``keep`` is called with each decoded object, and its result replaces the object. Use it to drop data and save memory.

    Raises:
        InvalidJson: an object in a top-level list of objects is malformed after its first line, so the start of the next
            object is unknown.

    >>> [(document.line, document.value) for document in documents(iter(['{"a": 1}', ' 2\\n[', '3]']))]
    [(1, {'a': 1}), (1, 2), (2, [3])]
    """
    return JsonText(pieces, json.JSONDecoder(object_hook=keep, strict=False)).documents()


class JsonText:
    """A cursor in a JSON text that arrives in pieces. ``line`` is the current line number, starting at 1."""

    def __init__(self, pieces: Iterator[str], decoder: json.JSONDecoder) -> None:
        self._pieces = pieces
        self._later: list[str] = []  # A stack of the pieces that ``_shrink`` has put back to be read again.
        self._decoder = decoder
        self._text = ""
        self._at = 0
        self._dropped = 0
        self.line = 1

    @property
    def offset(self) -> int:
        """The number of characters between the start of the text and the cursor."""
        return self._dropped + self._at

    def documents(self) -> Iterator[Document]:
        """Yield the remaining documents.

        If a list of objects is truncated, or malformed after its first line, its elements are normally read as separate
        documents.
        """
        is_in_list = False
        cut = 0
        while cut < _MAX_CUT and self.skip(_SPACE):
            line = self.line
            while len(self._text) - self._at < _PREFIXED and not _BEGUN.search(self._text, self._at) and self._grow():
                pass
            self.skip(_PREFIX)
            start = self.offset
            # A scalar may be just the first word of a line of text, as in "404 not found", so check what follows it.
            is_word = self._text[self._at] not in "[{"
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
                    raise  # A multi-line list element is malformed, so we cannot tell where the next element begins.
                self._skip_to(_NEXT if has_lines else _LINE_END)
                value = error
            yield Document(line, value, start, self.offset)

    def skip(self, pattern: re.Pattern[str]) -> bool:
        """Skip the text that matches ``pattern``. Return whether any text follows."""
        while True:
            if match := pattern.match(self._text, self._at):
                self._go(match.end())
            if self._at < len(self._text) or not self._grow():
                return self._at < len(self._text)

    def _skip_to(self, pattern: re.Pattern[str]) -> None:
        """Advance past the next match, or to the end of the text. A long match that spans two pieces can be missed."""
        while not (match := pattern.search(self._text, self._at)):
            # Keep the last character, because a match may start with a line break and continue in the next piece.
            self._go(max(self._at, len(self._text) - 1))
            if not self._grow():
                return self._go(len(self._text))
        return self._go(match.end())

    def value(self, *, has_lines: bool = False) -> Any:
        """Read a whole value.

        If ``has_lines`` is true and the value spans several lines, each object that ``_OBJECT`` matches gets its line number
        under the key ``LINE``. If inserting these numbers breaks the JSON, the value is returned without any line numbers.
        """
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
                # If a string contains a raw line break, ``_OBJECT`` can match a brace inside that string. The inserted line
                # number then breaks the JSON, so decode the original text instead. Do so too if the text is nested so deeply
                # that only ``raw_decode`` has enough of the stack left.
                except (ValueError, RecursionError):
                    value, _ = self._decoder.raw_decode(source)
            self._go(end)
            return value

    def _go(self, to: int) -> None:
        self.line += self._text.count("\n", self._at, to)
        self._at = to

    def _shrink(self) -> None:
        """Shrink a large buffer: drop the consumed text, and move everything beyond ``_AHEAD`` characters to ``_later``."""
        if len(self._text) > 2 * _AHEAD:
            pieces = [self._text[at : at + _AHEAD] for at in range(self._at, len(self._text), _AHEAD)]
            self._later += reversed(pieces[1:])
            self._dropped += self._at
            self._text, self._at = pieces[0], 0

    def _grow(self) -> bool:
        """Extend the buffer by more than three times its unread length, if possible. Return whether any text was added."""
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
        end = _UNFINISHED.match(self._text, at) or _SPACE.match(self._text, at)
        if (end and end.end() == len(self._text)) or reason.startswith("Unterminated"):
            error = InvalidJson("invalid JSON: the file ends in the middle of a document", line)
            error.is_cut = True
            return error
        found = self._text[at : at + 99].lstrip().partition("\n")[0][:20].rstrip()
        return InvalidJson(f"invalid JSON: {reason}, found {quoted(found)}", line)


def _with_lines(document: str, line: int) -> str:
    """Insert the line number as the first member of each object that ``_OBJECT`` matches."""
    counted = 0

    def numbered(match: re.Match[str]) -> str:
        nonlocal line, counted
        line += document.count("\n", counted, match.end())
        counted = match.end()
        return f'{match[0]}"{LINE}":{line},'

    return _OBJECT.sub(numbered, document)
