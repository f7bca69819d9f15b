"""Finds the timestamp in the usual place of ordinary lines, exactly as ``rust/logs/src/places.rs`` does.

``flocktime._logs.places`` has the rules, and decides all other lines. What ``merge`` learns about a log depends on which lines
are left to those rules, so both backends must leave the same lines.
"""

from __future__ import annotations

import re

from flocktime._common.errors import InvalidTimestamp
from flocktime._pure.text import parse

_KEY = 32
_TEXT = 51
_SPACES = b" \t\n\x0c\r"
_TIMESTAMP = re.compile(
    rb"(?<![0-9A-Za-z])"
    rb"(?:[0-9]{5}_[0-9-]{10}T[0-9:.]{15}Z_[0-9]{4}_[0-9a-f]{12}|000[0-9a-f][3-9a-f][0-9a-f]{27})"
    rb"(?![0-9A-Za-z])"
)
#: Classifies a line by its beginning. The first matching group wins.
_BEGINNING = re.compile(
    rb"(?P<digit> {0,8}[0-9])"
    rb"|(?P<level> {0,8}[A-Z]{3,}\b)"
    rb"|(?P<traceback>[\x00- ]|[\w.]*: |Caused by)"
    rb"|(?P<word>\w)"
    rb"|(?P<symbol>.)"
)
#: The text between the name of a JSON field and the content of its string.
_BEFORE_STRING = re.compile(rb'[ \t\x0c\r]*:[ \t\x0c\r]*"')


def key_in_place(line: bytes, kind: str, name: str, number: int) -> bytes | None:
    """Return the key of the timestamp in the place that ``Place.described()`` describes, or ``None`` if that is uncertain."""
    if kind == "start":
        return _key(_TIMESTAMP.match(line))
    if kind == "json":
        return _in_json(line, name.encode(), number)
    if kind == "unknown" or line.startswith(b"{") or _beginning(line) is None:
        return None
    if kind == "logfmt":
        return _in_logfmt(line, name.encode())
    if kind == "end":
        return _at_end(line, number)
    return _first_after(line, name, number)


def first_timestamp(line: bytes) -> tuple[int, bytes] | None:
    """Return the position and the key of the first valid timestamp in a line."""
    if b"Z_" not in line and b"000" not in line:  # This is much faster than the search.
        return None
    for match in _TIMESTAMP.finditer(line):
        if key := _key(match):
            return match.start(), key
    return None


def _in_json(line: bytes, name: bytes, depth: int) -> bytes | None:
    start = _only_position(line, name + b'"')
    if start is None or not (line.startswith(b"{") and line.rstrip(_SPACES).endswith(b"}")):
        return None
    before = line[:start]
    if not before.endswith(b'"') or before.endswith(b'\\"') or before.count(b"{") - before.count(b"}") != depth:
        return None
    opening = _BEFORE_STRING.match(line, start + len(name) + 1)
    value = _TIMESTAMP.match(line, opening.end()) if opening else None
    return _key(value) if value and line.startswith(b'"', value.end()) else None


def _in_logfmt(line: bytes, name: bytes) -> bytes | None:
    start = _only_position(line, name + b"=")
    if start is None:
        return None
    before = line[:start]
    is_quoted = before.count(b'"') % 2 == 1 or b"\\" in before
    if is_quoted or (before and not before.endswith(b" ")):
        return None
    value = _TIMESTAMP.match(line, start + len(name) + 1)
    if value is None:
        return None
    is_whole = value.end() == len(line) or line[value.end()] in _SPACES
    return _key(value) if is_whole else None


def _first_after(line: bytes, beginning: str, before: int) -> bytes | None:
    first = first_timestamp(line)
    if first is None or _beginning(line) != beginning:
        return None
    start, key = first
    return key if start > 0 and line[start - 1] == before else None


def _at_end(line: bytes, before: int) -> bytes | None:
    end = len(line.rstrip(b" \r])>"))
    for start in (end - _TEXT, end - _KEY):
        if start > 0 and line[start - 1] == before and (key := _key(_TIMESTAMP.fullmatch(line, start, end))):
            return key
    return None


def _only_position(line: bytes, part: bytes) -> int | None:
    """Return the position of ``part``, if the line contains it exactly once."""
    start = line.find(part)
    return start if 0 <= start == line.rfind(part) else None


def _beginning(line: bytes) -> str | None:
    """Return how a line begins, or ``None`` if the line is empty or may be part of a traceback."""
    match = _BEGINNING.match(line)
    return None if match is None or match.lastgroup == "traceback" else match.lastgroup


def _key(match: re.Match[bytes] | None) -> bytes | None:
    """Convert a match of ``_TIMESTAMP`` to a key. Return ``None`` if there is no match, or if its text form is invalid."""
    if match is None:
        return None
    if len(match[0]) == _KEY:
        return match[0]
    text = match[0].decode()
    try:
        return b"%032x" % parse("str", text, text)
    except InvalidTimestamp:
        return None
