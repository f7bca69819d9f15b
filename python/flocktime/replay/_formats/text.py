"""Reads the text of a log in pieces, so that the whole file need not be in memory."""

from __future__ import annotations

import os
import re
from codecs import IncrementalDecoder, getincrementaldecoder
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain
from pathlib import Path
from typing import Final

from flocktime._parsing.files import CannotDecompress, CutOff, encoding_of, unpacked
from flocktime.replay._recording import Ignored, Limits, LogError

type FilePath = str | os.PathLike[str]
type OnRead = Callable[[int], object]
#: Pass this path to read a log from standard input.
STDIN: Final = Path("/dev/stdin")

#: Number of bytes that are read at once. The format is recognised by the first piece.
PIECE: Final = 1 << 16

#: ``Text.lines`` shortens lines to about this many characters. It keeps both ends, because either may contain a vector clock.
MAX_LINE: Final = 1 << 20

_JSON_NAME: Final = re.compile(r"\.(nd)?jsonl?\b", re.IGNORECASE)
#: Detects zero bytes at the start of a file. They appear if the file is truncated and its writer continues at the old offset.
#: Fewer than four zeros match only if JSON follows, because the OpenTelemetry Collector's binary formats start with a four-byte
#: length that can have leading zeros.
_HOLE: Final = re.compile(rb'\0{4}|\0+\[?\{"\w')
_NOT_UTF_8: Final = re.compile("[\udc80-\udcff]")


@dataclass(frozen=True)
class Copy:
    """A file that stores the data from a pipe, so that the data can be read several times. Reports show the pipe's name."""

    path: Path
    name: str

    def __fspath__(self) -> str:
        return str(self.path)


def name_of(path: FilePath) -> str:
    """Return the file name to show in reports."""
    return path.name if isinstance(path, Copy) else os.fspath(path)


def files_of(paths: Sequence[FilePath]) -> list[FilePath]:
    """Return the paths, replacing each directory with the files in it.

    If a directory contains files with a JSON extension, only those are used. Hidden files, empty files and subdirectories are
    skipped. A directory without usable files stays in the result, so that the reader reports it.

    Raises:
        TypeError: ``paths`` is a single path.
    """
    if isinstance(paths, str | os.PathLike):
        raise TypeError(f"paths must be a list, such as [{name_of(paths)!r}]")
    found: list[FilePath] = []
    for path in paths:
        files: list[Path] = []
        # Keep a path that cannot be listed, such as a plain file. If the path is unreadable, the reader reports that later.
        with suppress(OSError):
            files = [each for each in sorted(Path(path).iterdir()) if _is_visible_file(each)]
        found += [each for each in files if _JSON_NAME.search(each.name)] or files or [path]
    return found


def _is_visible_file(path: Path) -> bool:
    return not path.name.startswith(".") and path.is_file() and path.stat().st_size > 0


class Text:
    """The text of a file, or the lines of a log. It can be read once, by ``pieces`` or by ``lines``.

    Attributes:
        file: the path of the file; empty if the source is an iterable of lines.
        head: the beginning of the text.

    Args:
        on_read: called with the number of bytes of each piece of a file.

    Raises:
        LogError: the file cannot be read, or is larger than the limit.
    """

    def __init__(
        self, source: str | os.PathLike[str] | Iterable[str], limits: Limits, on_read: OnRead | None = None
    ) -> None:
        self._on_read = on_read
        self._not_utf_8 = Ignored("line(s) with bytes that are not UTF-8, which are read as \\xNN")
        self._cut = Ignored("line(s) cut")
        self._cut_off: list[str] = []
        if isinstance(source, str | os.PathLike):
            self.file = name_of(source)
            self._pieces = self._read(source, limits)
        else:
            self.file = ""
            self._pieces = _joined(source)
        head = ""
        while len(head) < PIECE and (piece := next(self._pieces, "")):
            head += piece
        self.head = head

    def pieces(self) -> Iterator[str]:
        """Return the whole text in pieces, which need not end at line breaks."""
        return chain((self.head,), self._pieces)

    def lines(self) -> Iterator[str]:
        """Yield all lines, without their line endings. Very long lines may be shortened (see ``MAX_LINE``)."""
        rest, number = "", 1
        is_cut = False
        for piece in self.pieces():
            first, *others = piece.split("\n")
            rest += first
            if len(rest) > MAX_LINE:
                rest = rest[: MAX_LINE // 2] + rest[-MAX_LINE // 2 :]
                is_cut = True
            if not others:
                continue
            if is_cut:
                self._cut.add(f"longer than {MAX_LINE} characters", number, self.file)
            yield rest.removesuffix("\r")
            number += len(others)
            rest = others.pop()
            is_cut = False
            for line in others:
                yield line.removesuffix("\r")
        if is_cut:
            self._cut.add(f"longer than {MAX_LINE} characters", number, self.file)
        if rest:
            yield rest

    def notes(self) -> list[str]:
        """Return the report's notes about invalid UTF-8, shortened lines and a missing end."""
        return self._not_utf_8.notes() + self._cut.notes() + self._cut_off

    def _read(self, source: FilePath, limits: Limits) -> Iterator[str]:
        size, line = 0, 1
        decoder: IncrementalDecoder | None = None
        for data in contents(source, PIECE, self._on_read, self._cut_off):
            size += len(data)
            if size > limits.max_mib << 20:
                raise LogError(f"the file is larger than {limits.max_mib} MiB: raise max_mib (--max-mib)")
            if decoder is None:
                name, errors = encoding(data)
                decoder = getincrementaldecoder(name)(errors)
            if text := self.readable(decoder.decode(data), line):
                yield text
                line += text.count("\n")
        if decoder is not None:
            yield self.readable(decoder.decode(b"", final=True), line)

    def readable(self, text: str, line: int) -> str:
        """Return the text, replacing each invalid UTF-8 byte with ``\\xNN``.

        In ``text``, the decoder has represented those bytes as surrogates. ``line`` is the line number at which ``text`` starts.
        """
        if text.isascii() or not _NOT_UTF_8.search(text):
            return text
        for number, each in enumerate(text.split("\n"), line):
            if odd := _NOT_UTF_8.search(each):
                self._not_utf_8.add(f"byte {_escaped(odd)}", number, self.file)
        return _NOT_UTF_8.sub(_escaped, text)


def contents(
    file: FilePath, size: int, on_read: OnRead | None = None, notes: list[str] | None = None
) -> Iterator[bytes]:
    """Yield the decompressed content of a file in pieces of at most ``size`` bytes.

    Leading zero bytes are skipped if ``_HOLE`` matches. They can appear if a file is truncated while its writer has it open.
    If compressed data ends too early, a note is added to ``notes``. That is no error, because the file may still be growing.

    Raises:
        LogError: the file cannot be read.
    """
    pieces = _decompressed(file, size, on_read, notes)
    first = next(pieces, b"")
    if _HOLE.match(first):
        stripped = (piece.lstrip(b"\0") for piece in chain([first], pieces))
        first = next(filter(None, stripped), b"")
    if first:
        yield first
    yield from pieces


def _decompressed(file: FilePath, size: int, on_read: OnRead | None, notes: list[str] | None) -> Iterator[bytes]:
    path = Path(file)
    try:
        # Use descriptor 0 directly, because opening /dev/stdin fails if the parent process has passed a socket as standard input.
        with open(0, "rb", closefd=False) if path == STDIN else path.open("rb") as opened:
            if path == STDIN and opened.seekable():  # Rewind a redirected file, which may have been read before.
                opened.seek(0)
            yield from unpacked(opened, size, on_read)
    except CutOff as error:
        if notes is not None:
            notes.append(f"{name_of(file)}: {error}. Unless the file is still being written, copy it again")
    except CannotDecompress as error:
        raise LogError(str(error)) from None
    except IsADirectoryError:
        raise LogError("the directory has no files") from None
    except OSError as error:
        raise LogError(error.strerror or str(error)) from None


def encoding(data: bytes) -> tuple[str, str]:
    """Return the codec and the error handler for a text that begins with ``data``. Invalid UTF-8 is decoded as surrogates."""
    codec = encoding_of(data)
    return codec, "surrogateescape" if codec.startswith("utf-8") else "replace"


def _joined(lines: Iterable[str]) -> Iterator[str]:
    """Yield the lines as pieces of one text, adding a line break between them where it is missing."""
    end = ""
    for line in lines:
        if not isinstance(line, str):
            raise TypeError(
                f"a log must be a path or lines of str, not of {type(line).__name__}; name each file by itself"
            )
        if piece := end + line:
            yield piece
        end = "" if line.endswith("\n") else "\n"


def _escaped(byte: re.Match[str]) -> str:
    return f"\\x{ord(byte[0]) - 0xDC00:02x}"
