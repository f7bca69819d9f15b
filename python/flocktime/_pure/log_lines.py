"""The work of ``flocktime merge`` that is done for each line.

A *block* is a sequence of lines joined by line feeds. A *key* is a timestamp as 32 hexadecimal digits. A *column* contains 32
bytes for each line of a block: the line's key, or spaces if it has no key. Each *keyed line* begins with its key and ends with
a line feed.
"""

from __future__ import annotations

_KEY = 32
_NO_KEY = b" " * _KEY
_ZERO_KEY = b"0" * _KEY


def keys_in_place(block: bytes, kind: str, name: str, number: int, /) -> tuple[bytes, list[tuple[int, bytes]]]:
    """Look for a timestamp at the same ``Place`` in each line. The last three arguments come from ``Place.described()``.

    Return a column of the keys found, and ``(index, line)`` for each line that the caller must still parse. These are the lines
    that contain a timestamp, but not certainly in that place.
    """
    from flocktime._pure.log_places import first_timestamp, key_in_place  # Imported late, because it needs ``re``.

    column, undecided = [], []
    for index, line in enumerate(block.split(b"\n")):
        key = key_in_place(line, kind, name, number)
        if key is None or key == _ZERO_KEY:
            key = _NO_KEY
            if first_timestamp(line) is not None:
                undecided.append((index, line))
        column.append(key)
    return b"".join(column), undecided


def keyed_lines(block: bytes, column: bytes, first: bytes, prefix: bytes, /) -> bytes:
    """Prepend a key and ``prefix`` to each line.

    A line without a key inherits the previous line's key. If the first line has no key, it gets the key ``first``.
    """
    parts, latest = list[bytes](), first
    for index, line in enumerate(block.split(b"\n")):
        key = column[index * _KEY : (index + 1) * _KEY]
        if key != _NO_KEY:
            latest = key
        parts += latest, prefix, line, b"\n"
    return b"".join(parts)


def sort_keyed(keyed: bytes, /) -> bytes:
    """Sort keyed lines. Lines with equal keys keep their order."""
    lines = keyed.split(b"\n")[:-1]
    lines.sort(key=lambda line: line[:_KEY])
    return b"\n".join([*lines, b""])


def without_keys(keyed: bytes, /) -> bytes:
    """Remove the keys of keyed lines."""
    return b"\n".join([line[_KEY:] for line in keyed.split(b"\n")])
