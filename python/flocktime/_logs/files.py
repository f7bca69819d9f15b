"""Reads log files as people save them: compressed, with any line ends, with a byte-order mark, in UTF-16, or cut off."""

from __future__ import annotations

import codecs
import io
import re
import zlib
from collections.abc import Iterable, Iterator
from importlib import import_module
from itertools import chain
from typing import TYPE_CHECKING, Any, Final

from flocktime._logs.arrays import as_lines

if TYPE_CHECKING:
    # PyInstaller cannot see that `_unpacked` imports these three modules by name.
    import bz2  # noqa: F401
    import gzip  # noqa: F401
    import lzma  # noqa: F401

    from _typeshed import SupportsRead

BLOCK_BYTES: Final = 1 << 18
#: A line that is longer than this may be split, because sorting keeps several copies of each line in memory.
MAX_LINE_BYTES: Final = 16 << 20
#: The number of bytes that are read from the start of a file to detect its compression.
_HEAD_BYTES: Final = 4096

#: Maps the magic bytes of each compression format to the module that reads it.
_COMPRESSED: Final = {rb"\x1f\x8b": "gzip", rb"BZh[1-9]1AY&SY": "bz2", rb"\xfd7zXZ\x00": "lzma"}
BINARY: Final = "it is a binary file, not a log"
#: Maps the magic bytes of unsupported file types to their error messages.
_UNREADABLE: Final = {
    rb"\x28\xb5\x2f\xfd": "it is compressed with Zstandard. Unpack it with 'zstd -d'",
    rb"PK\x03\x04|7z\xbc\xaf|(?s:.{257})ustar[\0 ]": "it is an archive. Unpack it, and pass the directory",
    rb"LPKSHHRH": "it is a binary journal. Pass the output of 'journalctl --file FILE'",
    rb"\x7fELF|SQLite format 3\0|\x89PNG|\xff\xd8\xff": BINARY,
}
#: Maps patterns for a file's first bytes to its encoding, UTF-16 or UTF-32. Each pattern matches either a byte-order mark, or
#: ASCII characters that are padded with zero bytes.
_WIDE: Final = {
    rb"\xff\xfe\0\0|\0\0\xfe\xff": "utf-32",
    rb"\xff\xfe|\xfe\xff": "utf-16",
    rb"(?:[^\0]\0\0\0){4}": "utf-32-le",
    rb"(?:\0\0\0[^\0]){4}": "utf-32-be",
    rb"(?:[^\0]\0){4}": "utf-16-le",
    rb"(?:\0[^\0]){4}": "utf-16-be",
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
    """Yield the content of a file in chunks of about ``BLOCK_BYTES``, and decompress it if necessary."""
    head = file.read(_HEAD_BYTES)
    module = _by_beginning(_COMPRESSED, head)
    if module is None:
        yield head + file.read(BLOCK_BYTES)
        yield from iter(lambda: file.read(BLOCK_BYTES), b"")
        return
    library = import_module(module)
    chunk = bytearray()
    try:
        with library.open(_Rewound(head, file)) as unpacked:
            while piece := unpacked.read1(BLOCK_BYTES):  # ``read`` would lose what it has unpacked before an error
                chunk += piece
                if len(chunk) >= BLOCK_BYTES:
                    yield bytes(chunk)
                    chunk.clear()
    except (EOFError, OSError, zlib.error, getattr(library, "LZMAError", OSError)) as error:
        yield bytes(chunk)
        raise UnreadableLog(f"it is cut off or damaged ({error}). The lines before the damage are merged") from None
    yield bytes(chunk)


class _Rewound(io.RawIOBase):
    """Replays the bytes that were already read from a file. This replaces ``seek(0)``, which a pipe does not support."""

    def __init__(self, head: bytes, file: SupportsRead[bytes]) -> None:
        self._head, self._file = io.BytesIO(head), file

    def read(self, size: int = -1) -> bytes:
        """Read the first bytes again, and then the rest."""
        data = self._head.read(size)
        return data + self._file.read(size - len(data))


def _decoded(chunks: Iterator[bytes]) -> Iterable[bytes]:
    """Convert UTF-16 and UTF-32 to UTF-8, and remove a byte-order mark. Other encodings are not converted."""
    first = next(chunks)
    if remedy := _by_beginning(_UNREADABLE, first):
        raise UnreadableLog(remedy)
    encoding = _by_beginning(_WIDE, first)
    if encoding is None:
        return chain([first.removeprefix(codecs.BOM_UTF8)], chunks)
    texts = codecs.iterdecode(chain([first], chunks), encoding, "backslashreplace")
    return (text.encode() for text in texts)


def _by_beginning(table: dict[bytes, str], content: bytes) -> Any:
    return next((value for beginning, value in table.items() if re.match(beginning, content)), None)
