"""The code of the guide to joins, so that the benchmark measures what users copy."""

from __future__ import annotations

from contextlib import redirect_stdout
from io import StringIO
from typing import Any

from tests.docs.pages import recipe

GUIDE = "guide/joins.md"

# These blocks print the results of their examples.
with redirect_stdout(StringIO()):
    calls = recipe(GUIDE, "calls = both")["calls"]
    with_prices = recipe(GUIDE, "def with_prices")["with_prices"]


def tables(path: str) -> dict[str, Any]:
    """Create the SQLite database at this path, and return the names of its recipe."""
    return recipe(GUIDE, "sqlite3.connect", ('"shop.db"', repr(path)))
