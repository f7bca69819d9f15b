"""``flocktime replay FILE...``: judge recorded logs. ``flocktime.replay`` does the work."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable
from contextlib import suppress
from itertools import accumulate
from pathlib import Path
from typing import Final

from flocktime._common.quoting import printable
from flocktime.cli._shared.console import CommandError
from flocktime.cli._shared.platforms import Files
from flocktime.cli._shared.trace_options import NOTHING_COMPARED, add_limits, input_file, inputs, limits
from flocktime.cli.replay.report import Outcome, as_json, show, write_merged
from flocktime.replay import Limits, LogError, ReplayResult, read_logs
from flocktime.replay._formats._otlp_lines import Unsuited
from flocktime.replay._formats.shiviz import compile_pattern
from flocktime.replay._formats.text import PIECE, FilePath, contents, files_of, name_of
from flocktime.replay._reading import is_long, read_traces
from flocktime.replay._summary import summarise

DESCRIPTION: Final = """\
Find a wrong clock in recorded traces. Reports which process has clock skew, and how many effects sort before their causes,
both by wall clock and by flocktime timestamp. Reads traces as JSON (OTLP, Jaeger, Zipkin v2) and logs with vector clocks
(ShiViz, GoVector), and detects the format from the content. Files from the same recording are analysed together. Damaged
parts are skipped and reported. Exit codes, in order of precedence: 2 if a file cannot be read or written (the other files
are still analysed), 1 if a flocktime timestamp contradicts causality, 3 if no clocks could be compared in a recording,
otherwise 0, even if a clock is wrong."""

#: Traces of a shop, in which one clock is wrong.
SAMPLE: Final = Path(__file__).with_name("sample.json")
MAX_FILES: Final = 65_535  # two bytes of a node id distinguish the files


def add_arguments(parser: argparse.ArgumentParser) -> None:
    what = "a JSON trace file, a log with vector clocks, a directory with one recording, or - for standard input"
    parser.add_argument("files", nargs="*", action=Files, type=input_file, metavar="FILE", help=what)
    parser.add_argument("--sample", action="store_true", help="analyse the sample traces included with flocktime")
    parser.add_argument(
        "--output",
        type=Path,
        metavar="FILE",
        help="write the events in causal order as JSON Lines, with keys such as timestamp, process, label, wall, file and line",
    )
    parser.add_argument("--json", action="store_true", help="print the results as JSON")
    parser.add_argument(
        "--pattern",
        type=_pattern,
        metavar="REGEX",
        help="for a vector-clock log whose layout is not detected: a regular expression with the named groups "
        "host, clock, event and optionally date",
    )
    add_limits(parser)


def _pattern(text: str) -> str:
    try:
        compile_pattern(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from None
    return text


def run(options: argparse.Namespace) -> int:
    if options.sample:
        options.files.append(SAMPLE)
    _check_files(options)
    with inputs(options) as on_read:
        outcomes = _outcomes(options, on_read)
    exit_codes = {0}
    for _, result in outcomes:
        if isinstance(result, LogError):
            print(f"flocktime replay: {printable(str(result))}", file=sys.stderr)
            exit_codes.add(2)
        elif isinstance(result, ReplayResult) and result.contradictions:
            exit_codes.add(1)
        elif not result.diagnosis.compared:
            exit_codes.add(NOTHING_COMPARED)
    if options.output is not None and any(isinstance(result, ReplayResult) for _, result in outcomes):
        try:
            write_merged(outcomes, options.output)
        except OSError as error:
            print(f"flocktime replay: {options.output}: {error.strerror or error}", file=sys.stderr)
            exit_codes.add(2)
    exit_code = next(code for code in (2, 1, NOTHING_COMPARED, 0) if code in exit_codes)
    if options.json:
        print(as_json(outcomes, exit_code))
    else:
        show(outcomes)
    return exit_code


def _check_files(options: argparse.Namespace) -> None:
    if not options.files:
        raise CommandError("no input: pass a FILE, or try --sample")
    if (count := len(files_of(options.files))) > MAX_FILES:
        raise CommandError(f"at most {MAX_FILES} files can be read, got {count}: split them into several runs")
    if options.output is None:
        return
    for path in map(Path, files_of(options.files)):
        with suppress(OSError):  # one of them does not exist
            if path.samefile(options.output):
                raise CommandError(f"--output {options.output} would overwrite the input {path}")


def _outcomes(options: argparse.Namespace, on_read: Callable[[int], object]) -> list[Outcome]:
    from flocktime.replay import replay  # late, so that tests can give it faulty clocks

    def no_summaries() -> list[Outcome]:
        """Without the fast path, ``read_logs`` reads all files below."""
        return []

    summaries: list[Outcome] = []
    if options.pattern is None and options.output is None:
        summaries = read_traces(options.files, limits(options), lambda: _summaries(options, on_read), no_summaries)
    summarised = {file for files, _ in summaries for file in files}
    rest = [path for path in options.files if name_of(files_of([path])[0]) not in summarised]
    recordings = read_logs(rest, pattern=options.pattern, limits=limits(options), on_read=on_read)
    outcomes: list[Outcome] = []
    for number, (files, recording) in enumerate(recordings, 1):
        try:
            if isinstance(recording, LogError):
                raise recording
            outcomes.append((files, replay(recording, number=number)))
        except LogError as error:
            outcomes.append((files, error))
    order = {name_of(file): number for number, file in enumerate(files_of(options.files))}
    return sorted(summaries + outcomes, key=lambda outcome: order[outcome[0][0]])


def _summaries(options: argparse.Namespace, on_read: Callable[[int], object]) -> list[Outcome]:
    """The long recordings, by the fast path. Within the limits, JSON has timestamps, which only the fallback finds."""
    try:
        summaries = summarise(options.files, on_read, is_long)
    except LogError as error:
        if len(options.files) > 1:  # they may be several recordings, each within the limit
            raise Unsuited from error
        return [(list(map(name_of, files_of(options.files))), error)]
    has_many_events = sum(summary.events for _, summary in summaries) > Limits().max_events
    if not options.json or has_many_events or (summaries and any(map(_is_too_large, files_of(options.files)))):
        return [*summaries]
    return []


def _is_too_large(file: FilePath) -> bool:
    """Whether the fallback would reject a file for its size after decompression."""
    sizes = accumulate(map(len, contents(file, PIECE)))
    return any(size > Limits().max_mib << 20 for size in sizes)
