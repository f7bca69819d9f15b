"""``flocktime deskew FILE...``: correct the times of wrong clocks in traces. ``flocktime.replay`` does the work."""

from __future__ import annotations

import argparse
import os
import re
import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

from flocktime._common.quoting import printable
from flocktime.cli._shared.console import CommandError, check_writable, picture, require
from flocktime.cli._shared.trace_options import (
    FILE_FAILED,
    NOTHING_COMPARED,
    add_limits,
    add_trace_files,
    complete_file,
    copied_pipes,
    limits,
    reading_progress,
)
from flocktime.replay import LogError
from flocktime.replay._formats.text import OnRead, files_of
from flocktime.replay._viewers import VIEWERS
from flocktime.replay.deskew import Correction, OneTrace, Output, find_correction

DESCRIPTION: Final = """\
Correct clock skew in traces. Writes a copy of the input in which the spans from wrong clocks are moved and marked, and
prints a report to standard error. Reads traces as JSON (OTLP, Jaeger, Zipkin v2), optionally compressed, and analyses all
files together. If the traces do not show which clock is wrong, the times are left unchanged. If there are only two clocks,
the service with more root spans is trusted, unless you pass --reference. Durations never change, and no pair of services
ends up with more calls out of order. An existing output file is replaced only when the new file is complete. Exit codes, in
order of precedence: 2 if a file cannot be read or written, 3 if no call or message connects two processes, otherwise 0."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_trace_files(parser)
    parser.add_argument(
        "--output",
        type=_output_path,
        metavar="PATH",
        help="the output file (default: standard output), or an existing directory if the input is a directory or several "
        "files. A file whose name ends with .gz, .bz2, .xz or .zst is compressed",
    )
    parser.add_argument("--trace", type=_trace_id, metavar="ID", help="write only this trace, as one JSON document")
    parser.add_argument(
        "--viewer",
        choices=VIEWERS,
        help='with --trace: write JSON that this viewer can import. For OTLP, Grafana requires the key "batches", and Jaeger '
        'requires "resourceSpans"',
    )
    parser.add_argument("--reference", metavar="NAME", help="trust the clocks of this service, process, host or node")
    what = "plot the latencies between machines before and after the correction to a .png or .svg file"
    parser.add_argument("--chart", type=picture, metavar="FILE", help=what)
    add_limits(parser)
    parser.set_defaults(json=False)


def _output_path(text: str) -> Path:
    """``Path`` drops a trailing slash, which would turn the name of a missing directory into the name of a file."""
    if text.endswith(("/", os.sep)) and not os.path.isdir(text):  # noqa: PTH112  # Path.is_dir raises for a long name
        raise argparse.ArgumentTypeError(f"the directory {text} does not exist: create it, or pass a file name")
    return Path(text)


def _trace_id(text: str) -> str:
    if not re.fullmatch(r"(0x)?[0-9a-fA-F]{1,32}", text):
        raise argparse.ArgumentTypeError(f"a trace id must be 1 to 32 hexadecimal digits, not {text!r}")
    return text


def run(options: argparse.Namespace) -> int:
    if options.viewer is not None and options.trace is None:
        raise CommandError("--viewer needs --trace ID")
    if options.chart is not None:
        require("matplotlib")
        check_writable("--chart", options.chart)
    try:
        targets = _targets(options)
        with copied_pipes(options):
            with reading_progress(options) as on_read:
                most = limits(options)
                correction = find_correction(options.files, reference=options.reference, limits=most, on_read=on_read)
            with reading_progress(options, then="writing") as on_read:
                _write(correction, targets, options, on_read)
        if options.chart is not None:
            from flocktime.cli.deskew.chart import draw

            with _output_file(options.chart) as write:
                write(draw(correction, options.chart.suffix[1:].lower()))
    except (LogError, ValueError, OSError) as error:
        if isinstance(error, OSError) and options.output is None:
            raise  # standard output is full, or its reader has gone
        print(printable(f"flocktime deskew: {error}"), file=sys.stderr)
        return FILE_FAILED
    for line in correction.report():
        print(printable(line), file=sys.stderr)
    return 0 if correction.evidence.edges else NOTHING_COMPARED


def _targets(options: argparse.Namespace) -> list[Path | None]:
    """Where each file is written. Raises ``ValueError`` if the output would overwrite an input or mix several."""
    output: Path | None = options.output
    files = [Path(file) for file in files_of(options.files)]
    is_many = options.trace is None and (len(files) > 1 or files != options.files)
    is_folder = output is not None and output.is_dir()
    if is_many and not is_folder:
        missing = "" if output is None else f": {output} is not a directory"
        raise ValueError(f"several files need an existing directory as --output, or --trace ID{missing}")
    if is_folder and not is_many:
        raise ValueError(f"--output {output} is a directory: for one input file or --trace, pass a file name")
    if output is not None and not output.parent.is_dir():
        raise ValueError(f"--output {output}: the directory {output.parent} does not exist")
    targets = [output / file.name if output is not None and is_folder else output for file in files]
    for file, target in zip(files, targets, strict=True):
        if target is not None and target.exists() and file.exists() and target.samefile(file):
            raise ValueError(f"--output {output} would overwrite the input {file}")
    name, count = Counter(file.name for file in files).most_common(1)[0]
    if is_many and count > 1:
        raise ValueError(
            f"several files are called {name}: they would overwrite each other in {output}, so rename them"
        )
    return targets


@contextmanager
def _output_file(path: Path | None) -> Iterator[Output]:
    """``complete_file`` whose errors contain the path. The OS reports no path, or only that of the temporary file."""
    try:
        with complete_file(path) as write:
            yield write
    except OSError as error:
        if path is None:
            raise
        raise ValueError(f"cannot write {path}: {error.strerror or error}") from error


def _write(correction: Correction, targets: list[Path | None], options: argparse.Namespace, on_read: OnRead) -> None:
    files = files_of(options.files)
    if options.trace is None:
        for file, target in zip(files, targets, strict=True):
            with _output_file(target) as write:
                correction.write(file, write, on_read)
        return
    found = OneTrace(options.trace)
    for file in files:
        correction.write(file, found.write, on_read)
    document = found.document(options.viewer)
    with _output_file(options.output) as write:
        write(document)
