"""Opens the files that commands read: the standard library decompresses them, and chooses their encoding."""

from __future__ import annotations

import io
import json
import re
import zlib
from collections.abc import Callable, Iterator
from functools import partial
from importlib import import_module
from types import ModuleType
from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    # PyInstaller cannot see that `unpacked` imports these modules by name.
    import bz2  # noqa: F401
    import gzip  # noqa: F401
    import lzma  # noqa: F401

    from _typeshed import SupportsRead

#: Maps the magic bytes of each compression format to the module that reads it, and to the command that does.
_COMPRESSED: Final = {
    rb"\x1f\x8b": ("gzip", "gzip"),
    rb"BZh[1-9](?:1AY&SY|\x17rE8P\x90)": ("bz2", "bzip2"),
    rb"\xfd7zXZ\x00": ("lzma", "xz"),
    rb"\x28\xb5\x2f\xfd|[P-_]\*M\x18": ("compression.zstd", "zstd"),  # pzstd begins with a skippable frame.
}
#: How gzip, bzip2, xz, zstd and pzstd usually begin a file. A file that differs in one byte is damaged. If it were read as text,
#: the few lines that are stored literally could pass for the whole log.
_USUAL_STARTS: Final = (b"\x1f\x8b\x08", b"BZh91AY&SY", b"\xfd7zXZ\0", b"\x28\xb5\x2f\xfd", b"P*M\x18\4\0\0\0")
#: ``open`` in these modules stops silently at a damaged stream or at padding, so ``_streams`` uses their decompressors.
_DECOMPRESSORS: Final = {"bz2": "BZ2Decompressor", "lzma": "LZMADecompressor"}
_PADDING: Final = b"\0\r\n"
_MAGIC_BYTES: Final = 10
#: Zero bytes that are no part of a UTF-16 or UTF-32 character. A file begins with such a hole if it was truncated while its
#: writer had it open. ``echo > FILE`` leaves a newline before the hole.
_HOLE: Final = re.compile(rb"\0{4}|\n\0{7}|\0+[^\0\xfe][^\0]")
#: Docker's API puts a binary header before each line of a log. The header for stdout or stderr would pass for UTF-32.
_DOCKER_HEADERS: Final = (b"\1\0\0\0", b"\2\0\0\0")
#: Invalid characters, and those for private use. They make up an eighth of binary data that is decoded as UTF-16.
_NO_TEXT: Final = re.compile(r"[\ue000-\uf8ff\ufffd-\uffff]")


class CannotDecompress(Exception):
    """A compressed file is damaged, or this Python lacks the module for its format."""


class CutOff(CannotDecompress):
    """A compressed file ends too early, for example because it is still being written."""


def encoding_of(head: bytes) -> str:
    """Return the codec for a text that begins with these bytes: UTF-8, UTF-16 or UTF-32, with or without a byte-order mark."""
    if _HOLE.match(head) or head.startswith(_DOCKER_HEADERS):
        return "utf-8"
    encoding = json.detect_encoding(head)
    # Without a byte-order mark, the only evidence is an early zero byte, which many binary formats contain too.
    if encoding.endswith(("-le", "-be")) and len(_NO_TEXT.findall(head[:256].decode(encoding, "replace"))) > 2:
        return "utf-8"
    return encoding


def is_compressed(head: bytes) -> bool:
    """Return whether a file that begins with these bytes is compressed."""
    return _compression(head) is not None


def unpacked(file: SupportsRead[bytes], size: int, on_read: Callable[[int], object] | None = None) -> Iterator[bytes]:
    """Yield the content of a file or pipe in pieces of ``size`` bytes, decompressed if necessary. The last piece may be shorter.

    ``on_read`` is called with the number of bytes of each read from ``file``.

    Raises:
        CannotDecompress: the rest of the file cannot be decompressed. The content before the damage has been yielded.
    """
    head = file.read(_MAGIC_BYTES)
    source = _Rewound(head, file, on_read)
    compression = _compression(head)
    if compression is None:
        yield from iter(lambda: source.read(size), b"")
        return
    module, command = compression
    try:
        library = import_module(module)
    except ImportError:
        raise CannotDecompress(
            f"it is compressed with {command}, and this Python lacks the module {module}. Decompress it with '{command} -d'"
        ) from None
    codec_errors = [getattr(library, name) for name in ("LZMAError", "ZstdError") if hasattr(library, name)]
    piece = bytearray()
    problem: CannotDecompress | None = None
    try:
        for part in _parts(source, library, size):
            piece += part
            if len(piece) >= size:
                yield bytes(piece[:size])
                del piece[:size]
    except EOFError:
        problem = CutOff(f"it is cut off or damaged: its {command} data ends too early")
    except (OSError, zlib.error, *codec_errors) as error:
        problem = CannotDecompress(f"it is damaged, so {command} cannot decompress it ({error})")
    if piece:
        yield bytes(piece)
    if problem is not None:
        raise problem


def _parts(source: _Rewound, library: ModuleType, size: int) -> Iterator[bytes]:
    """Yield the decompressed content in parts of at most ``size`` bytes."""
    if decompressor := _DECOMPRESSORS.get(library.__name__):
        yield from _streams(source, getattr(library, decompressor), size)
        return
    with library.open(source) as content:
        # `read` would lose what it has decompressed before an error.
        yield from iter(partial(content.read1, size), b"")


def _streams(source: _Rewound, new_decompressor: Callable[[], Any], size: int) -> Iterator[bytes]:
    """Yield the content of consecutive streams, each of which may be followed by padding."""
    read = partial(source.read, io.DEFAULT_BUFFER_SIZE)
    data = b""
    while data := data or read():
        data = data.lstrip(_PADDING)
        if not data:
            continue
        stream = new_decompressor()
        yield stream.decompress(data, size)
        while not stream.eof:
            data = read() if stream.needs_input else b""
            if stream.needs_input and not data:
                raise EOFError
            yield stream.decompress(data, size)
        data = stream.unused_data


def _compression(head: bytes) -> tuple[str, str] | None:
    repaired = next((start for start in _USUAL_STARTS if _nearly_begins_with(head, start)), head)
    return next((names for magic, names in _COMPRESSED.items() if re.match(magic, repaired)), None)


def _nearly_begins_with(head: bytes, start: bytes) -> bool:
    return len(head) >= len(start) and sum(a != b for a, b in zip(head, start, strict=False)) <= 1


class _Rewound(io.RawIOBase):
    """Replays the bytes that were already read from a file. This replaces ``seek(0)``, which a pipe does not support."""

    def __init__(self, head: bytes, file: SupportsRead[bytes], on_read: Callable[[int], object] | None) -> None:
        self._head = io.BytesIO(head)
        self._file = file
        self._on_read = on_read

    def read(self, size: int = -1) -> bytes:
        """Read the first bytes again, and then the rest."""
        data = self._head.read(size)
        data += self._file.read(size - len(data))
        if data and self._on_read is not None:
            self._on_read(len(data))
        return data
