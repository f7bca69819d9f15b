"""``flocktime inspect VALUE``: decode a timestamp from any of its text forms.

``flocktime.cli.inspect.host_page`` handles files.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from datetime import timedelta
from typing import Any, Final
from uuid import UUID

from flocktime import InvalidTimestamp, Timestamp
from flocktime.cli.inspect import host_page

DESCRIPTION = """\
Decode a timestamp and print its fields and all of its formats. VALUE can be the output of str() or repr(), a JSON string,
32 hexadecimal digits, a UUID with hyphens, or an integer (decimal or 0x...). A value of exactly 32 decimal digits is read as
hexadecimal unless you pass --as int. If VALUE is the path of a host page, print its fields and any problems instead.
You can also paste a whole header line, a JSON field, or a binary literal of SQL."""

MAX_LENGTH: Final = 200  # no form is longer

_UUID: Final = re.compile(r"(?:urn:uuid:)?\{?[0-9a-f]{8}-(?:[0-9a-f]{4}-){3}[0-9a-f]{12}\}?", re.ASCII | re.IGNORECASE)
_INTEGER: Final = re.compile(r"0x[0-9a-f]+|0o[0-7]+|0b[01]+|[0-9]+", re.ASCII | re.IGNORECASE)
_REPR: Final = re.compile(
    r"(?:flocktime\.)?Timestamp\(physical_us=(\d{1,20})(?:, logical=(\d{1,20}))?"
    r"(?:, node=(0x[0-9a-f]{1,20}|\d{1,20}))?(?:, epoch=(\d{1,20}))?\)",
    re.ASCII,
)
#: What people copy together with a timestamp, which is the group.
_SURROUNDINGS: Final = (
    r"(.+)(?:[,;]|::\w+)",  # the end of a JSON field or of a statement, or a cast in PostgreSQL
    r"""(?:[<>] )?["']?(?!urn:)[A-Za-z_@][\w.-]*["']? ?[:=](.+)""",  # a header, also from curl -v, or a field
    r"""[bEXx]?["'](.+)["']""",
    r"\\{0,2}x([0-9A-Fa-f]+)",  # bytea in psql; a shell removes the backslash
    r"X([0-9A-Fa-f]+)",  # a shell has removed the quotes of X'...'
)


class NoTimestamp(Exception):
    """A value that is not a timestamp in any form. It has an argument with the reason for each form."""


def add_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("value", metavar="VALUE", help="a timestamp in any text format, or the path of a host page")
    parser.add_argument(
        "--as", dest="form", choices=sorted(_DECODERS), help="parse VALUE in this format (default: auto-detect)"
    )
    parser.add_argument("--json", action="store_true", help="print the result as JSON")


def run(options: argparse.Namespace, now_us: int | None = None) -> int:
    """Decode and print. Returns the exit code: 2 if the value is not a timestamp, 1 for a page with problems."""
    # No form of a timestamp contains a separator, except psql's on Windows.
    is_path = os.sep in options.value.removeprefix("\\x") or os.path.lexists(options.value)
    if options.form is None and is_path:
        return host_page.run(options.value, as_json=options.json)
    try:
        timestamp, form = read(options.value, options.form)
    except NoTimestamp as refusal:
        print(f"flocktime inspect: not a timestamp or a file: {options.value[:60]!a}", file=sys.stderr)
        for reason in refusal.args:
            print(f"  {reason}", file=sys.stderr)
        return 2
    description = describe(options.value.strip(), timestamp, form, time.time_ns() // 1000 if now_us is None else now_us)
    print(json.dumps(description, indent=2) if options.json else as_text(description))
    return 0


def read(value: str, form: str | None = None) -> tuple[Timestamp, str]:
    """The timestamp and its form: the given one, or the first that fits.

    Raises:
        NoTimestamp: none fits.
    """
    text = value.strip()
    if len(text) > MAX_LENGTH:
        raise NoTimestamp(f"{len(text)} characters are longer than any form")
    reasons = []
    for name in _DECODERS if form is None else (form,):
        try:
            return _DECODERS[name](text), name
        except InvalidTimestamp as refusal:
            position = "" if refusal.position is None else f" (position {refusal.position})"
            reasons.append(f"{name}: {refusal.reason}{position}")
        except ValueError as refusal:
            reasons.append(f"{name}: {refusal}")
    for surrounding in _SURROUNDINGS:
        if copied := re.fullmatch(surrounding, text):
            with suppress(NoTimestamp):  # the reasons refer to the value as it was given
                return read(copied[1], form)
            break
    raise NoTimestamp(*reasons)


def _from_int(text: str) -> Timestamp:
    if not _INTEGER.fullmatch(text):
        raise ValueError("must be decimal digits, or digits after 0x, 0o or 0b")
    return Timestamp.from_int(int(text, 10 if text.isdigit() else 0))  # int("007", 0) is an error


def _from_uuid(text: str) -> Timestamp:
    if not _UUID.fullmatch(text):
        raise ValueError("must be 8-4-4-4-12 hexadecimal digits")
    return Timestamp.from_uuid(UUID(text), max_epoch=Timestamp.MAX.epoch)


def _from_repr(text: str) -> Timestamp:
    match = _REPR.fullmatch(text)
    if match is None:
        raise ValueError("must be Timestamp(physical_us=..., logical=..., node=..., epoch=...)")
    parts = match.groups(default="0")
    physical_us, logical, node, epoch = (int(part, 16 if part.startswith("0x") else 10) for part in parts)
    return Timestamp(physical_us, logical, node=node, epoch=epoch)


#: In the order in which they are tried: hexadecimal before integers, because 32 decimal digits would be a time before 1973.
_DECODERS: Final[dict[str, Callable[[str], Timestamp]]] = {
    "str": Timestamp.from_str,
    "json": Timestamp.from_json,
    "hex": lambda text: Timestamp.from_hex(text.lower()),
    "uuid": _from_uuid,
    "int": _from_int,
    "repr": _from_repr,
}


def describe(text: str, timestamp: Timestamp, form: str, now_us: int) -> dict[str, Any]:
    """The fields and forms of a timestamp, as data for JSON. Integers beyond 53 bits are text."""
    notes = []
    if form == "hex" and text.isdigit():
        notes.append(f"as a decimal number (--as int) it is {Timestamp.from_int(int(text))}")
    if form == "hex" and text != text.lower():
        notes.append("the library accepts lower-case digits only")
    if form == "int" and timestamp.physical_us == 0 and timestamp.epoch == 0:
        for unit, factor in (("microseconds", 1), ("milliseconds", 1_000), ("seconds", 1_000_000)):
            us = timestamp.to_int() * factor
            if 10**15 <= us <= Timestamp.MAX.physical_us:  # between 2001 and 2112
                notes.append(f"this looks like {unit} since 1970: {Timestamp(us).to_datetime()}")
    try:
        uuid = str(timestamp.to_uuid())
    except InvalidTimestamp as refusal:
        uuid = None
        notes.append(f"it has no UUID: {refusal.reason}")
    return {
        "read_as": form,
        "utc": f"{timestamp.to_datetime():%Y-%m-%dT%H:%M:%S.%fZ}",
        "epoch": timestamp.epoch,
        "physical_us": timestamp.physical_us,
        "logical": timestamp.logical,
        "node": f"{timestamp.node:012x}",
        "from_now_us": timestamp.physical_us - now_us,
        "forms": {
            "str": timestamp.to_str(),
            "json": timestamp.to_json(),
            "hex": timestamp.to_hex(),
            "int": str(timestamp.to_int()),
            "uuid": uuid,
            "repr": repr(timestamp),
        },
        "notes": notes,
    }


def as_text(description: dict[str, Any]) -> str:
    """A description as lines of a name and a value."""
    node, from_now_us = description["node"], description["from_now_us"]
    distance = f"{timedelta(microseconds=abs(from_now_us))} {'from now' if from_now_us > 0 else 'ago'}"
    rows = [
        ("UTC time", f"{description['utc']}, {distance}"),
        ("epoch", description["epoch"]),
        ("physical", f"{description['physical_us']} us since 1970"),
        ("logical", description["logical"]),
        ("node", f"{node} ({int(node, 16)})"),
        ("read as", description["read_as"]),
    ]
    rows += [(form, text) for form, text in description["forms"].items() if text is not None]
    rows += [("note", note) for note in description["notes"]]
    return "\n".join(f"{name:<9} {value}" for name, value in rows)
