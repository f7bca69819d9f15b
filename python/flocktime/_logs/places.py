"""Finds the timestamps in a line, and describes the place of each, so that places can be compared between lines."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any, Final, Literal, NamedTuple

from flocktime._backend import Timestamp
from flocktime._common.errors import InvalidTimestamp

NAME: Final = "flocktime"
KEY_BYTES: Final = 32
TEXT_BYTES: Final = 51
NO_KEY: Final = b" " * KEY_BYTES
#: The key of ``Timestamp.MIN``, which is logged while the clock cannot issue timestamps.
ZERO_KEY: Final = b"0" * KEY_BYTES

_TEXT: Final = r"[0-9]{5}_[0-9-]{10}T[0-9:.]{15}Z_[0-9]{4}_[0-9a-f]{12}"
#: A hexadecimal timestamp with an epoch below 16 and a time from October 1996 on. Trace ids and checksums have 32 digits too, but
#: only about one in 5,000 matches this pattern.
HEX: Final = r"000[0-9a-f][3-9a-f][0-9a-f]{27}"
_TIMESTAMP: Final = f"({_TEXT}|{HEX})(?![0-9A-Za-z])"
_ANYWHERE: Final = re.compile(f"(?<![0-9A-Za-z]){_TIMESTAMP}")
_WHOLE: Final = re.compile(_TIMESTAMP).fullmatch
#: A field of logfmt. Its value may be quoted, and may then contain text that looks like another field.
FIELD: Final = re.compile(r'(?<!\S)([\w.@-]+)=("(?:[^"\\]|\\.)*"?|\S*)', re.ASCII)

#: Classifies a line by its beginning. The first matching pattern wins. Lines of the same log format usually fall into the same
#: class, which helps to distinguish them from traceback lines.
_BEGINNINGS: Final = {
    "digit": r" {0,8}[0-9]",
    "level": r" {0,8}[A-Z]{3,}\b",
    "traceback": r"\s|(?:\w+\.)*[A-Z][a-z]\w*: |Caused by: |(?:\w+\.)+[A-Z]\w*: ",
    "word": r"\w",
    "symbol": r"",
}
_BEGINNING: Final = re.compile("|".join(f"(?P<{name}>{pattern})" for name, pattern in _BEGINNINGS.items()), re.ASCII)


class Place(NamedTuple):
    """The position of a timestamp within a line.

    Attributes:
        kind: The type of position. ``"start"`` and ``"end"`` are the two ends of the line. ``"json"`` and ``"logfmt"`` are
            fields. ``"first"`` is the first timestamp of a plain line, if other text precedes it. ``"unknown"`` means that no
            place has been learnt yet.
        where: Details that depend on ``kind``.

            - ``"json"``: the path of the field.
            - ``"logfmt"``: the name of the field.
            - ``"first"``: the line's class in ``_BEGINNINGS``, and the character before the timestamp. If the line looks like a
              traceback, its first word replaces the class.
            - ``"end"``: the character before the timestamp.
    """

    kind: Literal["unknown", "start", "json", "logfmt", "first", "end"]
    where: tuple[str, ...] = ()

    @property
    def is_named(self) -> bool:
        """Whether this place is a top-level JSON or logfmt field named ``flocktime``."""
        return self.kind in ("json", "logfmt") and self.where == (NAME,)

    @property
    def is_quotation(self) -> bool:
        """Whether the timestamp follows a character that suggests a value in a message: ``=``, ``/``, ``(`` or ``'``.

        The result is false unless ``kind`` is ``"first"`` or ``"end"``.
        """
        return self.kind in ("first", "end") and self.where[-1] in "=/('"

    def described(self) -> tuple[str, str, int]:
        """Return the arguments ``kind``, ``name`` and ``number`` for ``keys_in_place``.

        The meaning of ``number`` depends on the returned ``kind``:

        - ``"json"`` or ``"logfmt"``: the nesting depth of the field.
        - ``"first"`` or ``"end"``: the value of the byte before the timestamp.
        - ``"start"`` or ``"unknown"``: always 0.
        """
        if self.kind in ("first", "end"):
            return self.kind, self.where[0], ord(self.where[-1])
        if self.kind in ("json", "logfmt") and self.where[-1] and self.where[-1].isascii():
            return self.kind, self.where[-1], len(self.where)
        return "start" if self == START else "unknown", "", 0


UNKNOWN: Final = Place("unknown")
START: Final = Place("start")


def _key(timestamp: str) -> bytes | None:
    """Convert a timestamp in text or hexadecimal form to a key. Return ``None`` if the text form is invalid."""
    try:
        return (timestamp if len(timestamp) == KEY_BYTES else Timestamp.from_str(timestamp).to_hex()).encode()
    except InvalidTimestamp:
        return None


def first_key(text: str) -> bytes | None:
    """The key of the first timestamp anywhere in a text."""
    found = _ANYWHERE.search(text) if "Z_" in text or "000" in text else None
    return None if found is None else _key(found[1])


def is_timestamp(text: str) -> bool:
    """Whether a text is a timestamp and nothing else."""
    return _WHOLE(text) is not None


def time_of(key: bytes) -> int:
    """The physical time of a key, in microseconds since 1970."""
    return int(key[4:17], 16)


def gaps(marks: bytes) -> Iterator[tuple[int, int]]:
    """Yield the index range ``(start, end)`` of each run of lines without a key.

    ``marks`` contains one byte per line, which is a space if the line has no key. For example, ``b"0  0"`` yields ``(1, 3)``.
    """
    return (gap.span() for gap in re.finditer(b"  *", marks))


def is_traceback(line: str) -> bool:
    """Whether a line looks like a part of a traceback."""
    return _beginning(line) == "traceback"


def _beginning(line: str) -> str:
    found: Any = _BEGINNING.match(line)
    return str(found.lastgroup)


def timestamps_in(line: str) -> dict[Place, bytes]:
    """Map each ``Place`` that contains a timestamp in this line to the timestamp's key.

    A timestamp can have several places, such as "first" and "end". A timestamp that fits no kind of place is omitted. An example
    is the second of three timestamps in a sentence.
    """
    found: dict[Place, bytes] = {}
    for place, timestamp in _of_json(line) if line.startswith("{") else _of_text(line):
        if key := _key(timestamp):
            # If a logfmt field is repeated, keep its newest timestamp, because a line is normally logged after the timestamps
            # that it mentions.
            found[place] = max(key, found.get(place, b""))
    return found


def evident_places(line: str, found: dict[Place, bytes]) -> list[Place]:
    """Return the *evident* places in ``found``, which very probably contain the line's own timestamp in any log format.

    Two places are evident: the start of the line, and a top-level field named ``flocktime``. The field is excluded if it seems to
    be a part of the message.
    """
    places = [place for place in found if place == START or place.is_named]
    if any(place.kind == "logfmt" for place in places):
        # If the line has a newer timestamp outside all fields, treat ``flocktime=...`` as a part of the message.
        latest = max((_key(each[1]) or b"" for each in _ANYWHERE.finditer(FIELD.sub("", line))), default=b"")
        return [place for place in places if place == START or found[place] >= latest]
    return places


def _of_json(line: str) -> Iterator[tuple[Place, str]]:
    try:
        objects: list[tuple[tuple[str, ...], Any]] = [((), json.loads(line, strict=False))]
    except (ValueError, RecursionError):  # The line is truncated, is nested too deeply, or is not JSON.
        if named := re.search(f'"{NAME}": ?"{_TIMESTAMP}', line):
            yield Place("json", (NAME,)), named[1]
        else:
            yield from _of_text(line)
        return
    for path, fields in objects:  # The loop appends nested objects to this list.
        for name, value in fields.items():
            if isinstance(value, dict):
                objects.append(((*path, name), value))
            elif isinstance(value, str) and (found := _ANYWHERE.match(value)):
                # If more text follows the timestamp, the field probably contains a whole log line from a log shipper. An extra ""
                # at the end of the path marks this case.
                yield Place("json", (*path, name) if _WHOLE(value) else (*path, name, "")), found[1]


def _of_text(line: str) -> Iterator[tuple[Place, str]]:
    found = [each for each in _ANYWHERE.finditer(line) if _key(each[1])]
    if not found:
        return
    first, last = found[0], found[-1]
    if first.start() == 0:
        yield START, first[1]
    else:
        beginning = line.partition(" ")[0] if is_traceback(line) else _beginning(line)
        yield Place("first", (beginning, line[first.start() - 1])), first[1]
    if last.start() > 0 and not line[last.end() :].strip(" \r])>"):
        yield Place("end", (line[last.start() - 1],)), last[1]
    for field in FIELD.finditer(line):
        if value := _WHOLE(field[2].strip("\"'")):
            yield Place("logfmt", (field[1],)), value[1]
