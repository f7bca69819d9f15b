"""The origin of Unix time, for exact conversions between a ``datetime`` and an integer."""

from datetime import UTC, datetime
from typing import Final

UNIX_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
