"""The arguments of ``flocktime compare DATABASE OLD NEW``."""

from __future__ import annotations

import argparse
from typing import Final

from flocktime.cli._shared.console import CommandError
from flocktime.cli._shared.time_range import nearest_instant

DESCRIPTION: Final = """\
Compare the result tables of two queries that Table.follow runs on the same Redis stream or Kafka topic. Shows how many rows
are equal, changed, only old and only new, and finds the safe cuts. A cut is the time at which a view switches from the old
table to the new table. With --at, prints the SQL of that view, and says when the old collector may stop. The command only
reads, and needs SELECT on both tables and on flocktime_progress. See docs/guide/changing-a-query.md. Exit codes: 0 if the
cut is safe, or without --at if a safe cut exists. 1 if not. 2 if the database or a table cannot be used. 3 if a query fails."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("database", metavar="DATABASE", help="the path of an SQLite file, or a postgresql:// URL")
    parser.add_argument("old", metavar="OLD", help="the table of the old query")
    parser.add_argument("new", metavar="NEW", help="the table of the new query")
    parser.add_argument(
        "--at",
        type=nearest_instant,
        metavar="TIME",
        help="the cut to check, such as 2027-01-04T12:00Z or 12:00. A time without an offset is in UTC",
    )
    parser.add_argument("--json", action="store_true", help="print the results as JSON")


def run(options: argparse.Namespace) -> int:
    # These modules import the stream windows, which the help does not need.
    from flocktime.cli.compare.comparison import compare
    from flocktime.cli.compare.report import as_json, as_text
    from flocktime.cli.compare.snapshot import snapshot_of
    from flocktime.cli.compare.tables import ResultTable
    from flocktime.stream._table.connecting import check_name, locate

    try:
        location = locate(options.database)
    except ValueError as error:
        raise CommandError(str(error)) from None
    for argument, name in ("OLD", options.old), ("NEW", options.new):
        try:
            check_name(name)
        except ValueError as error:
            raise CommandError(f"{argument} is not the name of a result table: {error}") from None
    if options.old == options.new:
        raise CommandError(f"OLD and NEW are both {options.old}. Run the new query into a table of its own")
    with snapshot_of(location) as snapshot:
        found = compare(snapshot, ResultTable(snapshot, options.old), ResultTable(snapshot, options.new), options.at)
    exit_code = 0 if found.problem is None else 1
    print(as_json(found, exit_code) if options.json else as_text(found))
    return exit_code
