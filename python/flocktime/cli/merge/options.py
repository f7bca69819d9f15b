"""The values of the options of ``flocktime merge``."""

from __future__ import annotations

import re
from argparse import ArgumentTypeError
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, tzinfo
from pathlib import PurePath

from flocktime._logs.time_formats import TimeFormat
from flocktime.cli._shared.console import CommandError
from flocktime.cli.merge.log import STDIN, name_of


def zone_rule(text: str) -> tuple[str, tzinfo]:
    """The type of ``--timezone``: a pattern of file names, which is empty for all files, and their zone."""
    files, _, name = text.rpartition("=")
    with suppress(ValueError):
        return files, datetime.strptime(name.upper().removeprefix("UTC") or "Z", "%z").tzinfo or UTC
    from zoneinfo import ZoneInfo  # it loads the build settings of Python, which --help does not need

    try:
        return files, ZoneInfo(name)
    except (KeyError, ValueError, OSError):
        raise ArgumentTypeError(
            f"unknown time zone {name!r}. Use a name such as Europe/Berlin, or an offset such as UTC-05:00"
        ) from None


def format_rule(text: str, paths: Sequence[str]) -> tuple[str, TimeFormat]:
    """A value of ``--time-format``: a pattern of file names, which is empty for all files, and their format.

    A format such as ``ts=%s`` contains ``=`` too. So the text before it is a pattern only if it is empty or matches a log.
    """
    files, written = "", text
    for sign in re.finditer("=", text):
        before = text[: sign.start()]
        if not before or any(_matches(path, before) for path in paths):
            files, written = before, text[sign.end() :]
            break
    try:
        return files, TimeFormat(written)
    except ValueError as error:
        raise CommandError(f"--time-format {written!r} is invalid: {error}") from None


def _matches(path: str, files: str) -> bool:
    if path == STDIN and files == name_of(STDIN):
        return True
    return bool(path and PurePath(files).parts) and PurePath(path).match(files)


def value_for[T](rules: Sequence[tuple[str, T]], path: str = "") -> T | None:
    """The zone or format that the user has given for a file, or else for all files."""
    own = [value for files, value in rules if _matches(path, files)]
    return own[-1] if own else dict(rules).get("")


def expression(text: str) -> re.Pattern[str]:
    """The type of ``--grep``."""
    try:
        return re.compile(text)
    except re.error as error:
        raise ArgumentTypeError(
            f"{text!r} is not a valid regular expression: {error}. Put a backslash before special characters"
        ) from None
