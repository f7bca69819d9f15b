"""Reads log files as people save them: compressed, with any line ends, with a byte-order mark, in UTF-16, or cut off."""

from __future__ import annotations

import codecs
import re
from collections.abc import Iterable, Iterator
from itertools import chain
from typing import TYPE_CHECKING, Final

from flocktime._logs.arrays import as_lines
from flocktime._parsing.files import CannotDecompress, encoding_of, unpacked

if TYPE_CHECKING:
    from _typeshed import SupportsRead

BLOCK_BYTES: Final = 1 << 18
#: A line that is longer than this may be split, because sorting keeps several copies of each line in memory.
MAX_LINE_BYTES: Final = 16 << 20

BINARY: Final = "it is a binary file, not a log"
#: Maps the magic bytes of unsupported file types to their error messages.
_UNREADABLE: Final = {
    rb"PK\x03\x04|7z\xbc\xaf|(?s:.{257})ustar[\0 ]": "it is an archive. Unpack it, and pass the directory",
    rb"LPKSHHRH": "it is a binary journal. Pass the output of 'journalctl --file FILE'",
    rb"\x7fELF|SQLite format 3\0|\x89PNG|\xff\xd8\xff": BINARY,
}


class UnreadableLog(Exception):
    """A file cannot be read, is not a log, is damaged, or contains an overlong line.

    Blocks that were yielded before this exception are still usable.
    """


def read_blocks(file: SupportsRead[bytes]) -> Iterator[bytes]:
    """Yield blocks of lines, joined by line feeds. The carriage return of a CRLF stays a part of its line.

    A block ends within a line only if that line exceeds ``MAX_LINE_BYTES``.

    UTF-16 and UTF-32 become UTF-8, because the output cannot mix them with other encodings. A byte-order mark is left out.

    Raises:
        UnreadableLog: the file has an unsupported type, its compressed data is damaged, or a line had to be split.
    """
    pieces: list[bytes] = []  # The parts of the current, unfinished line.
    line_end, is_divided = b"", False
    try:
        for chunk in as_lines(iter(_decoded(_unpacked(file))), MAX_LINE_BYTES):
            line_end = line_end or _line_end(chunk)
            lines, found, rest = chunk.rpartition(line_end or b"\n")
            if found:
                yield b"".join([*pieces, lines]).replace(line_end, b"\n")
                pieces.clear()
            pieces.append(rest)
            if not found and sum(map(len, pieces)) > MAX_LINE_BYTES:
                yield b"".join(pieces)
                pieces, is_divided = [], True
    except UnreadableLog:
        yield from _last_line(pieces)
        raise
    yield from _last_line(pieces)
    if is_divided:
        raise UnreadableLog(
            f"a line is longer than the limit of {MAX_LINE_BYTES >> 20} MiB, and is printed as several lines. "
            "If that line contains many records, export them with one record per line"
        )


def _last_line(pieces: list[bytes]) -> Iterator[bytes]:
    if any(pieces):
        yield b"".join(pieces)


def _line_end(chunk: bytes) -> bytes:
    """Return the file's line terminator, or ``b""`` if it cannot be determined from this chunk."""
    if b"\n" in chunk:
        return b"\n"
    return b"\r" if b"\r" in chunk[:-1] else b""


def _unpacked(file: SupportsRead[bytes]) -> Iterator[bytes]:
    try:
        yield from unpacked(file, BLOCK_BYTES)
    except CannotDecompress as error:
        raise UnreadableLog(str(error)) from None


def _decoded(chunks: Iterator[bytes]) -> Iterable[bytes]:
    """Convert UTF-16 and UTF-32 to UTF-8, and remove a byte-order mark. Other encodings are not converted."""
    first = next(chunks, b"")
    for magic, remedy in _UNREADABLE.items():
        if re.match(magic, first):
            raise UnreadableLog(remedy)
    encoding = encoding_of(first)
    if encoding.startswith("utf-8"):
        return chain([first.removeprefix(codecs.BOM_UTF8)], chunks)
    texts = codecs.iterdecode(chain([first], chunks), encoding, "backslashreplace")
    return (text.encode() for text in texts)
