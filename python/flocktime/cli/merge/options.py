"""The values of the options of ``flocktime merge``."""

from __future__ import annotations

import re
from argparse import ArgumentTypeError
from collections.abc import Sequence
from contextlib import suppress
from datetime import UTC, datetime, tzinfo
from pathlib import PurePath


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


def zone_of(rules: Sequence[tuple[str, tzinfo]], path: str = "") -> tzinfo | None:
    """The zone that the user has given for a file, or else for all files."""
    own = [zone for files, zone in rules if files and path and PurePath(path).match(files)]
    return own[-1] if own else dict(rules).get("")


def expression(text: str) -> re.Pattern[str]:
    """The type of ``--grep``."""
    try:
        return re.compile(text)
    except re.error as error:
        raise ArgumentTypeError(
            f"{text!r} is not a valid regular expression: {error}. Put a backslash before special characters"
        ) from None
