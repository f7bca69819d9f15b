"""``flocktime tail FILE...``: which service do its callers wait for? ``flocktime.replay.slow_calls`` does the work."""

from __future__ import annotations

import argparse
import sys
from typing import Final

from flocktime.cli.console import require
from flocktime.cli.platforms import Files
from flocktime.cli.tail.report import as_json, show
from flocktime.cli.trace_options import NOTHING_COMPARED, add_limits, input_file, inputs, limits
from flocktime.replay import slow_calls
from flocktime.replay.recording import printable

DESCRIPTION: Final = """\
Show what slow calls cost: for each caller and service how long a call takes, how many run at once, the slowest of these,
and how much less the caller would wait if no call took longer than the median. The last line names the service whose slow
calls cost most for requests from outside, such as those of users. Reads traces as JSON (Zipkin v2, OTLP, Jaeger); all
files are evaluated together, and damaged parts are left out with a note. Exit code: 2 if a file cannot be used at all (the
others are evaluated nevertheless), else 3 if no calls were found, else 0."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "files",
        nargs="+",
        action=Files,
        type=input_file,
        metavar="FILE",
        help="traces as JSON, or a folder of them; -: standard input",
    )
    parser.add_argument("--json", action="store_true", help="print the results as JSON")
    add_limits(parser)


def run(options: argparse.Namespace) -> int:
    if not options.json:
        require("rich")
    with inputs(options) as on_read:
        found = slow_calls(options.files, limits=limits(options), on_read=on_read)
    for error in found.errors:
        print(f"flocktime tail: {printable(str(error))}", file=sys.stderr)
    exit_code = 2 if found.errors else 0 if found.calls else NOTHING_COMPARED
    if options.json:
        print(as_json(found, exit_code))
    elif found.calls or not found.errors:
        show(found)
    return exit_code
