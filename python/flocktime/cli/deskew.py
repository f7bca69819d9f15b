"""``flocktime deskew FILE...``: correct the times of wrong clocks in traces. ``flocktime.replay`` does the work."""

from __future__ import annotations

import argparse
import gzip
import os
import re
import shutil
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, nullcontext
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import Final

from flocktime.cli.trace_options import NOTHING_COMPARED, add_limits, input_file, limits, reading_progress
from flocktime.replay import LogError
from flocktime.replay.deskew import Correction, OneTrace, Output, find_correction
from flocktime.replay.formats.text import STDIN
from flocktime.replay.recording import printable

DESCRIPTION: Final = """\
Correct the times of wrong clocks in traces: write the same file, in which the spans of these clocks are moved and marked.
Reads traces as JSON (OTLP, Jaeger, Zipkin v2), also compressed; all files are one recording. Times are left alone where
the recording does not show which clock is wrong. Only of two clocks, that of the service that starts more traces counts
as right, unless --reference names the other. Durations never change. Exit code: 2 if a file cannot be read or written,
else 3 if no clocks could be compared, else 0."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("files", nargs="+", type=input_file, metavar="FILE", help="traces as JSON; -: standard input")
    where = "write to this file, or for several files into this folder (default: standard output)"
    parser.add_argument("--output", type=Path, metavar="PATH", help=where + "; a name that ends with .gz is compressed")
    parser.add_argument(
        "--trace", type=_trace_id, metavar="ID", help="write only this trace, as one document that viewers open"
    )
    parser.add_argument("--reference", metavar="NAME", help="a service or host whose clock is right")
    add_limits(parser)
    parser.set_defaults(json=False)


def _trace_id(text: str) -> str:
    if not re.fullmatch(r"(0x)?[0-9a-fA-F]{1,32}", text):
        raise argparse.ArgumentTypeError(f"the id of a trace has up to 32 hexadecimal digits, not {text!r}")
    return text


def run(options: argparse.Namespace) -> int:
    paths: list[Path] = []

    def say(text: str) -> None:
        for path, given in zip(paths, options.files, strict=False):  # the copy of a pipe has another name
            text = text.replace(str(path), str(given))
        print(printable(text), file=sys.stderr)

    try:
        _check_output(options)
        with ExitStack() as stack:
            paths = [stack.enter_context(_on_disk(path)) for path in options.files]
            with reading_progress(options) as on_read:
                has_limits = options.max_mib is not None or options.max_events is not None
                most = limits(options) if has_limits else None
                correction = find_correction(paths, reference=options.reference, limits=most, on_read=on_read)
            with reading_progress(options, then="writing") as on_read:
                _write(correction, paths, options, on_read)
    except (LogError, ValueError, OSError) as error:
        if isinstance(error, OSError) and options.output is None:
            raise  # standard output is full, or its reader has gone
        say(f"flocktime deskew: {error}")
        return 2
    for line in correction.report():
        say(line)
    return 0 if correction.evidence.edges else NOTHING_COMPARED


def _check_output(options: argparse.Namespace) -> None:
    """Raise ``ValueError`` if the output would overwrite an input or mix several."""
    output: Path | None = options.output
    if len(options.files) > 1 and options.trace is None and (output is None or not output.is_dir()):
        raise ValueError("several files need --output FOLDER, which must exist, or --trace ID")
    if output is not None and output.is_dir() and (len(options.files) == 1 or options.trace is not None):
        raise ValueError(f"--output {output} is a folder: name a file in it")
    if output is not None and not output.parent.is_dir():
        raise ValueError(f"--output {output}: the folder {output.parent} does not exist")
    written = set()
    for path in options.files:
        target = output / path.name if output is not None and output.is_dir() else output
        if target is not None and target.exists() and path.exists() and target.samefile(path):
            raise ValueError(f"--output {output} would overwrite the input {path}")
        if target in written and options.trace is None:
            raise ValueError(f"several files are called {path.name}: only one of them can be written into {output}")
        written.add(target)


@contextmanager
def _on_disk(path: Path) -> Iterator[Path]:
    """A file that can be read several times: pipes are copied."""
    if path.is_file() or path.is_dir() or (path != STDIN and not path.exists()):
        yield path
        return
    with (
        NamedTemporaryFile(prefix="flocktime-") as copy,
        nullcontext(sys.stdin.buffer) if path == STDIN else path.open("rb") as pipe,
    ):
        shutil.copyfileobj(pipe, copy)
        copy.flush()
        yield Path(copy.name)


def _write(
    correction: Correction, paths: list[Path], options: argparse.Namespace, on_read: Callable[[int], object]
) -> None:
    output: Path | None = options.output
    if options.trace is not None:
        found = OneTrace(options.trace)
        for path in paths:
            correction.write(path, found.write, on_read)
        with _target(output) as write:
            write(found.document())
        return
    for path, given in zip(paths, options.files, strict=True):
        with _target(output / given.name if output is not None and output.is_dir() else output) as write:
            correction.write(path, write, on_read)


@contextmanager
def _target(path: Path | None) -> Iterator[Output]:
    """Writes a file that appears when it is complete, or standard output, a pipe or a device."""
    if path is None or (path.exists() and not path.is_file()):
        with nullcontext(sys.stdout.buffer) if path is None else path.open("wb") as file:
            yield file.write
        return
    path = path.resolve()  # a link remains one
    part = path.with_name(f"{path.name}.{os.getpid()}.part")
    try:
        with gzip.open(part, "wb") if path.suffix == ".gz" else part.open("wb") as file:
            yield file.write
        part.replace(path)
    finally:
        part.unlink(missing_ok=True)
