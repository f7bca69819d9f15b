"""Turns an export that is a JSON array, or a sequence of indented JSON objects, into one line for each element."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from itertools import chain
from typing import Final

from flocktime._logs.places import NAME
from flocktime._logs.rows import TIME_NAMES, plain_name

_ARRAY: Final = re.compile(rb'\s*\[\s*(?=\{\s*"|"|\]\s*\Z)')
#: The start of an API response that wraps the array of records in a field.
_ENVELOPE: Final = re.compile(
    rb'\s*\{[^\[]{0,2000}"(?:data|entries|events|hits|logs|records|results)"\s*:\s*\[\s*(?=\{)'
)
_INDENTED: Final = re.compile(rb'\s*(?=\{\r?\n\s+")')
#: Detects JSON Lines. It matches if the first line seems to end a JSON value, and the second line seems to begin another.
_SECOND_LINE: Final = re.compile(rb"[^\n]*[^\s\[{,]\r?\n[^\s\],]")
#: The text between two elements. It includes brackets, because a paginated export can contain one array for each page.
_BETWEEN: Final = re.compile(r"[\s,\[\]]*")
_LINE_BREAK: Final = re.compile(r"[\r\n]\s*")
_decode: Final = json.JSONDecoder(strict=False).raw_decode


def as_lines(chunks: Iterator[bytes], max_bytes: int) -> Iterator[bytes]:
    """Yield the chunks of a file. If the file is a JSON export, convert each of its elements to one line.

    The conversion stops at invalid JSON, at an unsupported element such as a number, or once an incomplete element exceeds
    ``max_bytes``. The rest of the file then passes through unchanged.
    """
    first = next(chunks, b"")
    start = _ARRAY.match(first) or _envelope(first) or _INDENTED.match(first)
    if start is None or _SECOND_LINE.match(first):
        yield from chain([first], chunks)
        return
    rest = ""
    try:
        for chunk in chain([first[start.end() :]], chunks):
            lines, rest = _elements(rest + chunk.decode("latin-1"), "{" if start.re is _ENVELOPE else ("{", '"'))
            yield lines.encode("latin-1")
            if len(rest) > max_bytes:
                break
    except Exception:
        yield rest.encode("latin-1")  # Reading failed. Yield the incomplete element, so that it is not lost.
        raise
    if rest.strip("} \t\r\n"):
        yield rest.encode("latin-1")
    yield from chunks


def _envelope(chunk: bytes) -> re.Match[bytes] | None:
    """Match the start of an API response that wraps an array of records.

    Return ``None`` if the outer object has a timestamp, time or message field, because that object is probably a record itself.
    If the object does not end in this chunk, only the fields before the array are checked.
    """
    found = _ENVELOPE.match(chunk)
    if found is None:
        return None
    try:
        names = list(_decode(chunk.decode("latin-1").lstrip())[0])
    except (ValueError, RecursionError):  # The object is invalid, or is longer than the chunk.
        names = re.findall(r'"([^"]+)"\s*:', found[0].decode("latin-1"))
    return found if {NAME, *TIME_NAMES, "message", "msg"}.isdisjoint(map(plain_name, names)) else None


def _elements(text: str, openings: str | tuple[str, ...]) -> tuple[str, str]:
    """Convert the complete elements at the start of ``text`` to lines. Return those lines and the remaining text.

    The conversion stops at an element that does not begin with one of ``openings``.
    """
    lines, end = [], 0
    while (between := _BETWEEN.match(text, end)) and text.startswith(openings, end := between.end()):
        try:
            _, stop = _decode(text, end)
        except (ValueError, RecursionError):
            break
        lines.append(_LINE_BREAK.sub(" ", text[end:stop]) + "\n")
        end = stop
    return "".join(lines), text[end:]
