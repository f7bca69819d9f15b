"""The arguments that ``replay``, ``deskew`` and ``tail`` share."""

from __future__ import annotations

import argparse
import os
import shutil
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from importlib import import_module
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import BinaryIO, Final

from flocktime._parsing.files import is_compressed
from flocktime.cli._shared.console import whole, without_garbage_collection
from flocktime.cli._shared.platforms import Files
from flocktime.cli._shared.progress import Progress
from flocktime.replay import Limits
from flocktime.replay._formats.text import STDIN, Copy, OnRead, files_of

#: Nothing was compared, so nothing is known: this must not look like an all-clear.
NOTHING_COMPARED: Final = 3

#: A file cannot be read or written. The usual code of a failed command would mean that nothing was compared.
FILE_FAILED: Final = 2

#: Maps the suffix of an output file to the module that compresses it.
_COMPRESSORS: Final = {".gz": "gzip", ".bz2": "bz2", ".xz": "lzma", ".zst": "compression.zstd"}

MAX_EVENTS: Final = 999_999_999
MAX_MIB: Final = 1024  # a replay needs many times the size of the file in memory


def input_file(text: str) -> Path:
    """A log on the command line. ``-`` is standard input, and ``./-`` a file of that name."""
    return STDIN if text == "-" else Path(text)


@contextmanager
def inputs(options: argparse.Namespace) -> Iterator[OnRead]:
    """``copied_pipes`` and ``reading_progress`` together."""
    with copied_pipes(options), reading_progress(options) as on_read:
        yield on_read


@contextmanager
def copied_pipes(options: argparse.Namespace) -> Iterator[None]:
    """Replace the pipes among the files by copies, which can be read several times."""
    with ExitStack() as stack:
        for number, path in enumerate(options.files):
            if (path == STDIN and not os.path.isfile(path)) or _is_pipe(path):  # noqa: PTH113
                copy = Path(stack.enter_context(TemporaryDirectory(prefix="flocktime-")), "pipe")
                _copy(path, copy, limits(options))
                options.files[number] = Copy(copy, path.as_posix())
        yield


def _is_pipe(path: Path) -> bool:
    try:
        return path.is_fifo()
    except OSError:  # its reader says what is wrong
        return False


def _copy(pipe: Path, copy: Path, most: Limits | None) -> None:
    """Copy a pipe. One that has a limit is copied only until it exceeds that, so that an endless one is refused soon."""
    is_unlimited, size = False, 0
    with nullcontext(sys.stdin.buffer) if pipe == STDIN else pipe.open("rb") as source, copy.open("wb") as target:
        while (is_unlimited or size <= (most or Limits()).max_mib << 20) and (piece := source.read(1 << 20)):
            if not size and is_compressed(piece):
                is_unlimited = True  # a cut archive would look like a shorter log
            elif most is None and b'"resourceSpans"' in piece:
                is_unlimited = True  # OTLP lines may have any size
            size += target.write(piece)


@contextmanager
def complete_file(path: Path | None, *, may_compress: bool = True) -> Iterator[Callable[[bytes], object]]:
    """Writes a file that appears when it is complete, or standard output, a pipe or a device.

    With ``may_compress``, a file whose name ends with ``.gz``, ``.bz2``, ``.xz`` or ``.zst`` is compressed.
    """
    if path is None or (path.exists() and not path.is_file()):
        with nullcontext(sys.stdout.buffer) if path is None else path.open("wb") as file:
            yield file.write
            file.flush()
        return
    path = path.resolve()  # a link remains one
    part = path.with_name(f"{path.name}.{os.getpid()}.part")
    try:
        with _create(part, path.suffix) if may_compress else part.open("wb") as file:
            yield file.write
        if path.exists():
            shutil.copymode(path, part)
        part.replace(path)
    finally:
        part.unlink(missing_ok=True)


def _create(path: Path, suffix: str) -> BinaryIO:
    """Open a file for writing, with the compression that this suffix stands for."""
    module = _COMPRESSORS.get(suffix)
    if module is None:
        return path.open("wb")
    try:
        library = import_module(module)
    except ImportError:
        raise ValueError(
            f"cannot write a {suffix} file, because this Python lacks the module {module}. Choose a name that ends with .gz"
        ) from None
    file: BinaryIO = library.open(path, "wb")
    return file


@contextmanager
def reading_progress(options: argparse.Namespace, then: str = "comparing") -> Iterator[Callable[[int], object]]:
    """Show the progress of long logs on a terminal. Yields a function that takes the number of bytes of each piece.

    ``then`` names what is done after that. Meanwhile nothing searches for garbage: millions of objects are kept, and that
    would take a fifth of the time.
    """
    total = sum(Path(file).stat().st_size for file in files_of(options.files) if os.path.isfile(file))  # noqa: PTH113
    done = 0
    with Progress(wanted=not options.json) as progress:

        def on_read(size: int) -> None:
            nonlocal done
            done += size
            if done < total:
                progress.show(f"reading: {done / total:.0%}")
            elif total:
                progress.show(then, at_once=True)
            else:  # The size of a pipe is unknown.
                progress.show(f"reading: {done / 1e6:,.0f} MB")

        with without_garbage_collection():
            yield on_read


def add_trace_files(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "files",
        nargs="+",
        action=Files,
        type=input_file,
        metavar="FILE",
        help="a JSON trace file, a directory of trace files, or - for standard input",
    )


def add_limits(parser: argparse.ArgumentParser) -> None:
    """Add the options that limit what is read."""
    parser.set_defaults(code_of_os_error=FILE_FAILED)
    parser.add_argument(
        "--max-events",
        type=whole(1, MAX_EVENTS),
        metavar="N",
        help="reject input with more than N events (default: 200000, or no limit for OTLP JSON Lines)",
    )
    parser.add_argument(
        "--max-mib",
        type=whole(1, MAX_MIB),
        metavar="N",
        help=f"reject files larger than N MiB, at most {MAX_MIB} (default: 64, or no limit for OTLP JSON Lines)",
    )


def limits(options: argparse.Namespace) -> Limits | None:
    """The limits that were given, with the default ones for the others; ``None`` if none was given."""
    given = {name: value for name in ("max_mib", "max_events") if (value := getattr(options, name)) is not None}
    return Limits(**given) if given else None
