"""``flocktime deskew FILE...``: correct the times of wrong clocks in traces. ``flocktime.replay`` does the work."""

from __future__ import annotations

import argparse
import re
import sys
from collections import Counter
from pathlib import Path
from typing import Final

from flocktime.cli.console import CommandError, check_writable, picture, require
from flocktime.cli.platforms import Files
from flocktime.cli.trace_options import (
    FILE_FAILED,
    NOTHING_COMPARED,
    add_limits,
    complete_file,
    copied_pipes,
    input_file,
    limits,
    reading_progress,
)
from flocktime.replay import LogError
from flocktime.replay._viewers import VIEWERS
from flocktime.replay.deskew import Correction, OneTrace, find_correction
from flocktime.replay.formats.text import OnRead, files_of
from flocktime.replay.recording import printable

DESCRIPTION: Final = """\
Correct the times of wrong clocks in traces: write the same file, in which the spans of these clocks are moved and marked.
Reads traces as JSON (OTLP, Jaeger, Zipkin v2), also compressed; all files are one recording. Times are left alone where
the recording does not show which clock is wrong. Only of two clocks, that of the service that starts more traces counts
as right, unless --reference names the other. No pair of services gets more calls out of order, and durations never
change. Exit code: 2 if a file cannot be read or written,
else 3 if no clocks could be compared, else 0."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "files",
        nargs="+",
        action=Files,
        type=input_file,
        metavar="FILE",
        help="traces as JSON, or a folder of them; -: standard input",
    )
    where = "write to this file, or for several files into this folder (default: standard output)"
    parser.add_argument("--output", type=Path, metavar="PATH", help=where + "; a name that ends with .gz is compressed")
    parser.add_argument("--trace", type=_trace_id, metavar="ID", help="write only this trace, as one document")
    parser.add_argument("--viewer", choices=VIEWERS, help="write that trace in the shape that this viewer imports")
    parser.add_argument("--reference", metavar="NAME", help="a service, host or node whose clocks are right")
    what = "draw the latencies between each pair of machines, before and after, as .png or .svg"
    parser.add_argument("--chart", type=picture, metavar="FILE", help=what)
    add_limits(parser)
    parser.set_defaults(json=False)


def _trace_id(text: str) -> str:
    if not re.fullmatch(r"(0x)?[0-9a-fA-F]{1,32}", text):
        raise argparse.ArgumentTypeError(f"the id of a trace has up to 32 hexadecimal digits, not {text!r}")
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
            from flocktime.cli.deskew_chart import draw

            with complete_file(options.chart) as write:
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
        missing = "" if output is None else f": {output} is no folder"
        raise ValueError(f"several files need --output FOLDER, which must exist, or --trace ID{missing}")
    if is_folder and not is_many:
        raise ValueError(f"--output {output} is a folder: name a file in it")
    if output is not None and not output.parent.is_dir():
        raise ValueError(f"--output {output}: the folder {output.parent} does not exist")
    targets = [output / file.name if output is not None and is_folder else output for file in files]
    for file, target in zip(files, targets, strict=True):
        if target is not None and target.exists() and file.exists() and target.samefile(file):
            raise ValueError(f"--output {output} would overwrite the input {file}")
    name, count = Counter(file.name for file in files).most_common(1)[0]
    if is_many and count > 1:
        raise ValueError(f"several files are called {name}: only one of them can be written into {output}")
    return targets


def _write(correction: Correction, targets: list[Path | None], options: argparse.Namespace, on_read: OnRead) -> None:
    files = files_of(options.files)
    if options.trace is None:
        for file, target in zip(files, targets, strict=True):
            with complete_file(target) as write:
                correction.write(file, write, on_read)
        return
    found = OneTrace(options.trace)
    for file in files:
        correction.write(file, found.write, on_read)
    document = found.document(options.viewer)
    with complete_file(options.output) as write:
        write(document)
