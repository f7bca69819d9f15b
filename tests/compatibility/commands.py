"""Reads the commands: their options, defaults and exit codes."""

from __future__ import annotations

import argparse
import io
import socket
from collections.abc import Iterator
from contextlib import redirect_stderr, redirect_stdout
from inspect import Parameter
from unittest import mock

from flocktime.cli.main import main
from tests.compatibility.comparison import Names
from tests.compatibility.modules import as_text, default_as_text

#: Calls whose exit codes are documented. PORT refuses connections.
CALLS = [
    "inspect 5", "inspect nonsense", "key", "key new", "replay", "replay missing.log", "replay --sample", "status", "status PORT",
    "tail missing.json", "deskew", "deskew missing.json",
]  # fmt: skip
CALLS_OF_CORE = ["node", "sim", "sim --scenario=nonsense", "sim --scenario=lan-8 --seconds=5"]


class _Parsing(BaseException):
    """Carries the parser out of the program."""


def parsers() -> dict[str, argparse.ArgumentParser]:
    """The parser of each command, by what is typed."""

    def stop(parser: argparse.ArgumentParser, *_: object) -> None:
        raise _Parsing(parser)

    with mock.patch.object(argparse.ArgumentParser, "parse_args", stop):
        try:
            main([])
        except _Parsing as stopped:
            parser: argparse.ArgumentParser = stopped.args[0]
    subparsers = [action.choices for action in parser._actions if isinstance(action, argparse._SubParsersAction)]
    return {"flocktime": parser} | {f"flocktime {name}": each for found in subparsers for name, each in found.items()}


def names_of_parser(parser: argparse.ArgumentParser) -> Iterator[tuple[str, str | None]]:
    """The options of a command. Its positional and required arguments are written like parameters."""
    needed = []
    for action in parser._actions:
        if not action.option_strings:
            default = ... if action.nargs in ("?", "*") else Parameter.empty
            needed.append(Parameter(action.dest, Parameter.POSITIONAL_ONLY, default=default))
        elif action.required:
            needed.append(Parameter(action.dest, Parameter.KEYWORD_ONLY))
        for option in action.option_strings:
            choices = "|".join(map(str, action.choices or ()))
            yield option, "without a value" if action.nargs == 0 else choices or "with a value"
    yield "arguments", as_text(sorted(needed, key=lambda each: each.kind))


def defaults_of_parser(parser: argparse.ArgumentParser) -> Iterator[tuple[str, str]]:
    """The defaults of the options and optional arguments of a command. Flags without a value have none."""
    for action in parser._actions:
        default = default_as_text(action.default)
        if default and action.nargs != 0 and not action.required:
            for name in action.option_strings or [action.dest]:
                yield name, default


def run(*arguments: str) -> tuple[int, str]:
    """Run a command in this process. Returns its exit code and output."""
    with redirect_stdout(io.StringIO()) as output, redirect_stderr(io.StringIO()):
        try:
            code = main(arguments)
        except SystemExit as end:
            code = int(end.code or 0)
    return code, output.getvalue()


def exit_codes(calls: list[str]) -> Names:
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))  # it does not listen
        port = str(bound.getsockname()[1])
        return {f"flocktime {call}": str(run(*call.replace("PORT", port).split())[0]) for call in calls}
