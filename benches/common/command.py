"""The command lines of the benchmarks: of one that prints a table, and of one that consists of rows."""

from __future__ import annotations

import argparse
import json
import sys
from dataclasses import fields
from pathlib import Path
from typing import TYPE_CHECKING, Any

from tests.campaigns.common.figures import markdown, print_table, short
from tests.campaigns.common.processes import HarnessError

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from tests.campaigns.common.figures import Table

    Rows = Mapping[str, Callable[[Any], Table]]

__all__ = ["ALWAYS_CHECKED", "NO_LIMITS", "chosen", "parser", "run", "run_rows"]

#: Descriptions of ``--check`` where it changes nothing.
ALWAYS_CHECKED = "no effect: without it, the exit code is 1 as well if a limit is missed"
NO_LIMITS = "no effect: this benchmark has no limits"


def parser(name: str, about: str | None, check: str = "exit with 1 if a limit is missed") -> argparse.ArgumentParser:
    """The parser of a benchmark, with the option that all of them have.

    Args:
        name: in the list of ``python -m benches``.
        about: the docstring of the module.
        check: the description of ``--check``.
    """
    found = argparse.ArgumentParser(prog=f"python -m benches {name}", description=(about or "").partition("\n")[0])
    found.add_argument("--check", action="store_true", help=check)
    return found


def chosen(kind: str, given: str, known: Collection[str]) -> list[str]:
    """Return the names that an option separates by commas, in the order of ``known``.

    Raises:
        ValueError: A name is unknown.
    """
    names = given.split(",")
    for name in names:
        if name not in known:
            raise ValueError(f"there is no {kind} {name!r}: choose from {', '.join(known)}")
    return [name for name in known if name in names]


def run(
    name: str, about: str | None, measure: Callable[..., Table], arguments: Sequence[str] | None, **options: float | str
) -> int:
    """Measure and print one table.

    Each of the ``options`` is an argument of ``measure`` with its default, and an option of the command.

    Returns:
        The exit code: 2 if the benchmark could not run, 1 if a limit was missed and ``--check`` was given, else 0.
    """
    accepted = parser(name, about)
    for option, default in options.items():
        accepted.add_argument(f"--{option}", type=type(default), default=default, help="%(default)s by default")
    accepted.add_argument("--json", action="store_true", help="print JSON instead of text")
    given = accepted.parse_args(arguments)
    try:
        table = measure(**{option: getattr(given, option) for option in options})
    except (HarnessError, ValueError) as failure:
        print(failure, file=sys.stderr)
        return 2
    if given.json:
        print(json.dumps(table.as_data(), indent=2))
    else:
        print_table(table)
    return 1 if given.check and table.missed else 0


def run_rows(
    name: str,
    about: str | None,
    rows: Rows,
    kind: type[Any],
    arguments: Sequence[str] | None,
    *,
    defaults: Mapping[str, Mapping[str, Any]] | None = None,
    by_name_only: Collection[str] = (),
) -> int:
    """Run the rows that the arguments name, or list them.

    ``kind`` is the dataclass of their options; ``defaults`` overrides its defaults for single rows. The rows in
    ``by_name_only`` are not part of ``all``.

    Returns:
        The exit code: 1 if a limit was missed and ``--check`` was given, else 2 if a row could not run, else 0.
    """
    defaults = {} if defaults is None else defaults
    options = _parser_of_rows(name, about, kind, defaults).parse_args(arguments)
    if not options.rows and not options.check:
        for row, measure in rows.items():
            print(f"{row:12} {(measure.__doc__ or '').partition(chr(10))[0]}")
        return 0
    named = [row for row in rows if row not in by_name_only] if options.rows in ([], ["all"]) else options.rows
    unknown = [row for row in named if row not in rows]
    if unknown:
        print(f"no row {', '.join(unknown)}; the rows are {', '.join(rows)}", file=sys.stderr)
        return 2
    try:
        if options.record is not None:
            options.record.touch()  # fails now instead of after minutes of measuring
    except OSError as failure:
        print(f"cannot write --record {options.record}: {failure}", file=sys.stderr)
        return 2
    given = {one.name: getattr(options, one.name) for one in fields(kind)}
    given = {option: value for option, value in given.items() if value is not None}
    settings = {row: kind(**{**defaults.get(row, {}), **given}) for row in named}
    missed, failed = _run({row: rows[row] for row in named}, settings, options)
    for line in [*(f"MISSED {one}" for one in missed if options.check), *(f"FAILED {one}" for one in failed)]:
        print(line, file=sys.stderr)
    if options.check and missed:
        return 1
    return 2 if failed else 0


def _run(rows: Rows, settings: Mapping[str, Any], options: argparse.Namespace) -> tuple[list[str], list[str]]:
    """Run and print all rows. Returns the missed limits, and the rows that could not run with the reason."""
    missed, failed = [], []
    for name, row in rows.items():
        try:
            table = row(settings[name])
        except (HarnessError, OSError) as failure:
            print(f"{name}: {failure}", file=sys.stderr, flush=True)
            failed.append(f"{name}: {str(failure).partition(chr(10))[0]}")
            continue
        missed += [f"{name}: {one.what}: {short(one.value)} {one.unit}, bar {one.bar}" for one in table.missed]
        if options.json:
            print(json.dumps(table.as_data()))
        elif options.markdown:
            print(markdown(table))
        else:
            print_table(table)
        sys.stdout.flush()
        if options.record is not None:
            with options.record.open("a", encoding="utf-8") as file:
                file.write(json.dumps(table.as_data()) + "\n")
    return missed, failed


def _parser_of_rows(
    name: str, about: str | None, kind: type[Any], defaults: Mapping[str, Mapping[str, Any]]
) -> argparse.ArgumentParser:
    accepted = parser(name, about)
    accepted.add_argument(
        "rows",
        nargs="*",
        metavar="ROW",
        help="rows to run, or 'all'; without any, they are listed, or run with --check",
    )
    for one in fields(kind):
        option = one.name.removesuffix("_s").replace("_", "-")
        others = [f"{values[one.name]:g} for {row}" for row, values in defaults.items() if one.name in values]
        shown = ", ".join([f"{one.default}" or "none", *others])
        accepted.add_argument(f"--{option}", dest=one.name, type=type(one.default), help=f"default {shown}")
    shape = accepted.add_mutually_exclusive_group()
    shape.add_argument("--json", action="store_true", help="print JSON, one row a line, instead of text")
    shape.add_argument("--markdown", action="store_true", help="print tables in Markdown instead of text")
    accepted.add_argument(
        "--record", type=Path, metavar="FILE", help="append JSON, one row a line, to this file as well"
    )
    return accepted
