"""``flocktime tail FILE...``: which service do its callers wait for? ``flocktime.replay.slow_calls`` does the work."""

from __future__ import annotations

import argparse
import sys
from typing import Final

from flocktime._common.quoting import printable
from flocktime.cli._shared.console import require
from flocktime.cli._shared.trace_options import NOTHING_COMPARED, add_limits, add_trace_files, inputs, limits
from flocktime.cli.tail.report import as_json, show
from flocktime.replay import slow_calls

DESCRIPTION: Final = """\
Measure tail latency in traces. For each caller and service, shows the latency percentiles, the fan-out, and the time that
the caller would save if no call took longer than the median. The last line reports the service whose slow calls delay
external requests most. Reads traces as JSON (OTLP, Jaeger, Zipkin v2), and analyses all files together. Damaged parts are
skipped and reported. Exit codes, in order of precedence: 2 if a file cannot be read (the other files are still analysed),
3 if no calls were found, otherwise 0."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    add_trace_files(parser)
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
