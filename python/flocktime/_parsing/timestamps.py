"""The parser of timestamps in headers and URLs."""

from __future__ import annotations

from typing import Final

from flocktime._backend import Timestamp

_TEXT_LENGTH: Final = len(str(Timestamp.MIN))


def parse_timestamp(value: str) -> Timestamp:
    """Parse hexadecimal digits, or the text form, which a web page sends if it builds a header or a URL by hand."""
    if len(value) == _TEXT_LENGTH:
        return Timestamp.from_str(value)
    return Timestamp.from_hex(value)
