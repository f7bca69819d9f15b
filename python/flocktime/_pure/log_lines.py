"""The work of ``flocktime merge`` that is done for each line.

A *block* is lines that are joined by line feeds. A *key* is the 32 hexadecimal digits of a timestamp. A *column* has a key for
each line of a block, or 32 spaces. *Keyed lines* each begin with their key, and end with a line feed.
"""

from __future__ import annotations

_KEY = 32
_NO_KEY = b" " * _KEY


def keys_in_place(block: bytes, _kind: str, _name: str, _number: int, /) -> tuple[bytes, list[tuple[int, bytes]]]:
    """Return the column of the timestamps that are certainly in a place, and the other lines that may have a timestamp.

    The arguments after the block are ``Place.described()``. Each undecided line comes with its index. This backend takes no
    shortcut, and leaves all lines to the rules.
    """
    lines = block.split(b"\n")
    return _NO_KEY * len(lines), [(index, line) for index, line in enumerate(lines) if b"Z_" in line or b"00" in line]


def keyed_lines(block: bytes, column: bytes, first: bytes, prefix: bytes, /) -> bytes:
    """Put its key and the prefix before each line. A line without a key gets the key of the line before it, or else ``first``."""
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
