"""``flocktime tail FILE...``: which service do its callers wait for? ``calls`` and ``cost`` do the work."""

from __future__ import annotations

import argparse
import sys
from typing import Final

from flocktime.cli.console import require
from flocktime.cli.tail.report import as_json, show
from flocktime.cli.trace_options import NOTHING_COMPARED, add_limits, input_file, limits, may_be_lines, reading_progress
from flocktime.replay import LogError
from flocktime.replay._tail.calls import calls_by_request, calls_in_lines
from flocktime.replay._tail.cost import costs
from flocktime.replay.formats import read_spans
from flocktime.replay.formats._otlp_lines import Unsuited
from flocktime.replay.recording import printable

DESCRIPTION: Final = """\
Show what slow calls cost: for each caller and service how long a call takes, how many run at once, the slowest of these,
and how much less the caller would wait if no call took longer than the median. The last line names the service whose slow
calls cost most for requests from outside, such as those of users. Reads traces as JSON (Zipkin v2, OTLP, Jaeger); all
files are evaluated together, and damaged parts are left out with a note. Exit code: 2 if a file cannot be used at all (the
others are evaluated nevertheless), else 3 if no calls were found, else 0."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("files", nargs="+", type=input_file, metavar="FILE", help="traces as JSON; -: standard input")
    parser.add_argument("--json", action="store_true", help="print the results as JSON")
    add_limits(parser)


def run(options: argparse.Namespace) -> int:
    if not options.json:
        require("rich")
    errors: list[LogError] = []
    with reading_progress(options) as on_read:
        try:
            requests, notes = calls_in_lines(options.files if may_be_lines(options) else [], on_read)
        except (Unsuited, OSError):  # the usual reader says what is wrong
            spans, notes, errors = read_spans(options.files, limits=limits(options), on_read=on_read)
            requests = calls_by_request(spans)
        found = costs(requests)
    for error in errors:
        print(f"flocktime tail: {printable(str(error))}", file=sys.stderr)
    exit_code = 2 if errors else 0 if found.callers else NOTHING_COMPARED
    if options.json:
        print(as_json(found, notes, errors, exit_code))
    elif found.callers or not errors:
        show(found, notes)
    return exit_code
