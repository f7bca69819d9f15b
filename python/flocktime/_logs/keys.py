"""Decides which timestamp of a line is its own, and gives each line its key.

Messages and tracebacks mention timestamps too, so a single line does not show which timestamp is its own. But the format of a
service always puts that timestamp in the same place. So the *usual place* of a source is learnt from its lines.

A line without a timestamp in the usual place continues the record before it, unless it evidently has another format: it starts
with a timestamp, or has a field ``flocktime``, or is no part of a traceback and has a timestamp soon after the previous
record's. A mentioned timestamp is nearly always older than that.
"""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from typing import Final

from flocktime._backend import keyed_lines, keys_in_place
from flocktime._logs.places import KEY_BYTES, NO_KEY, START, UNKNOWN, ZERO_KEY, Place, is_traceback, timestamps_in
from flocktime._logs.prefixes import Splitter, find_splitter

#: So many lines of a block show the usual place.
_SAMPLE: Final = 200
#: A place that is not evident must be in this many lines, or in a quarter of all lines.
_MIN_LINES: Final = 3
#: A place displaces an evident place, or the usual one so far, only if so many times as many lines have it.
_MAJORITY: Final = 4
#: The sources of one file that are remembered. In a journal, each process is a source.
_MAX_SOURCES: Final = 10_000
#: A day, as a difference of two timestamps' integers.
_SOON: Final = 86_400_000_000 << 60
#: Colours of a terminal, a byte-order mark where files were joined, and the zeros of a file that was truncated while it was open.
_DECORATION: Final = re.compile(rb"\x1b\[[0-9;]*[A-Za-z]|\xef\xbb\xbf|\x00+")


class LogKeys:
    """Gives a key to each line of one file."""

    def __init__(self) -> None:
        self._split: Splitter | None = None
        self._sources: dict[str, _Source] = defaultdict(_Source)
        #: The key of the latest record of each source.
        self._latest_of: dict[str, bytes] = {}
        #: The key of the latest line; empty while the file has had no timestamp.
        self.latest = b""

    def keyed(self, block: bytes, prefix: bytes) -> bytes:
        """Return the file's next block as keyed lines, each with the prefix."""
        plain = _undecorated(block)
        if not self.latest:
            self._split = find_splitter(plain.decode("latin-1").split("\n"))
        column = self._sources[""].column(plain) if self._split is None else self._column_by_source(plain, self._split)
        # The lines before the first record stay right before it.
        first = self.latest or column.lstrip()[:KEY_BYTES] or ZERO_KEY
        self.latest = _last_key(column, self.latest)
        return keyed_lines(block, column, first, prefix)

    def _column_by_source(self, block: bytes, split: Splitter) -> bytes:
        """Each source has its own usual place, and a line without a timestamp continues a record of the same source."""
        if len(self._sources) > _MAX_SOURCES:
            self._sources.clear()
            self._latest_of.clear()
        names, texts, name = [], defaultdict[str, list[str]](list), ""
        for line in block.decode("latin-1").split("\n"):
            name, text = split(line) or (name, line)
            names.append(name)
            texts[name].append(text)
        own_keys = {}
        for name, its_texts in texts.items():
            column = self._sources[name].column(_undecorated("\n".join(its_texts).encode("latin-1", "replace")))
            own_keys[name] = iter([column[start : start + KEY_BYTES] for start in range(0, len(column), KEY_BYTES)])
        keys, latest_of = [], self._latest_of
        for name in names:
            key = next(own_keys[name])
            if key == NO_KEY:
                key = latest_of.get(name, NO_KEY)
            latest_of[name] = key
            keys.append(key)
        return b"".join(keys)


class _Source:
    """The lines of one process, or of several with the same format."""

    def __init__(self) -> None:
        self._usual = UNKNOWN
        self._latest = b""

    def column(self, block: bytes) -> bytes:
        """The key of each line that has a timestamp of its own."""
        certain, undecided = keys_in_place(block, *self._usual.described())
        # The usual place is unknown at first, and changes with the format.
        if undecided and len(undecided) > _MAJORITY * (len(certain) // KEY_BYTES - certain.count(NO_KEY)):
            usual = _usual_place(block, self._usual)
            if usual != self._usual:
                self._usual = usual
                certain, undecided = keys_in_place(block, *usual.described())
        column, previous, searched = bytearray(certain), self._latest, 0
        for index, line in undecided:
            start = index * KEY_BYTES
            previous, searched = _last_key(bytes(column[searched:start]), previous), start
            key = self._own_key(line.decode("latin-1"), previous)
            if key not in (None, ZERO_KEY):  # a line from while the clock failed stays where it is
                column[start : start + KEY_BYTES] = key
        self._latest = _last_key(bytes(column[searched:]), previous)
        return bytes(column)

    def _own_key(self, line: str, previous: bytes) -> bytes | None:
        found = timestamps_in(line)
        usual = found.get(self._usual)
        if is_traceback(line):  # or a record whose message or logger begins like an exception
            is_record = usual and (self._usual.kind == "first" or _is_soon_after(usual, previous))
            return usual if is_record else None
        if usual:
            return usual
        for place, key in found.items():
            if _is_evident(place, found):
                return key
        return next((key for key in found.values() if _is_soon_after(key, previous)), None)


def _undecorated(block: bytes) -> bytes:
    return _DECORATION.sub(b"", block) if b"\x1b" in block or b"\x00" in block or b"\xef" in block else block


def _is_soon_after(key: bytes, previous: bytes) -> bool:
    return bool(previous) and 0 < int(key, 16) - int(previous, 16) < _SOON


def _last_key(column: bytes, default: bytes) -> bytes:
    return column.rstrip()[-KEY_BYTES:] or default


def _is_evident(place: Place, found: dict[Place, bytes]) -> bool:
    """Whether a timestamp is the line's own in any format."""
    if place.kind != "logfmt" or not place.is_named:
        return place == START or place.is_named
    # The field is part of a message if the line has a later timestamp that is in no field.
    in_fields = {key for other, key in found.items() if other.kind == "logfmt"}
    return all(key <= found[place] or key in in_fields for key in found.values())


def _usual_place(block: bytes, so_far: Place) -> Place:
    """The place in which most records of a block have a timestamp. ``so_far`` stays unless another place is far more common.

    Of equally common places, the one with the latest timestamp of its line wins. Of the places of one timestamp, a field wins
    over the end, and the end over the first, because a later message may mention a timestamp before it.
    """
    lines = [line for line in block.decode("latin-1").split("\n") if line.strip()]
    stamped = [line for line in lines if "Z_" in line or "00" in line]
    present, evident, latest, like_exceptions = (Counter[Place]() for _ in range(4))
    for line in stamped[:: len(stamped) // _SAMPLE + 1]:
        found = timestamps_in(line)
        if not is_traceback(line):
            present.update(found.keys())
            evident.update(place for place in found if _is_evident(place, found))
            latest.update(place for place, key in found.items() if key == max(found.values()))
        elif line[0].isalpha():  # or a format such as "Orders: TIMESTAMP message"
            like_exceptions.update(place for place in found if place.kind == "first")

    def rank(place: Place) -> tuple[float, ...]:
        if place in like_exceptions:
            return (like_exceptions[place] / _MAJORITY if so_far in (UNKNOWN, place) else 0,)
        weight = _MAJORITY if place == so_far or 2 * evident[place] > present[place] else 1
        return weight * present[place], latest[place], place.kind == "logfmt", place.kind == "end"

    best = max(present + like_exceptions, key=rank, default=so_far)
    if best in like_exceptions:
        is_usual = so_far == UNKNOWN and 4 * like_exceptions[best] > min(len(lines), _SAMPLE)
    else:
        records = sum(not is_traceback(line) for line in lines)
        is_usual = evident[best] > 0 or present[best] >= _MIN_LINES or 4 * present[best] >= max(1, records)
    return best if is_usual else so_far
