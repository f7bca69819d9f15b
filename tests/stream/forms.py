"""The same records as different libraries provide them."""

from __future__ import annotations

import csv
import io
from typing import Any

import pyarrow as pa

Records = list[dict[str, Any]]


def as_csv(records: Records) -> Any:
    """As ``csv.DictReader`` reads them."""
    file = io.StringIO()
    writer = csv.DictWriter(file, records[0])
    writer.writeheader()
    writer.writerows(records)
    file.seek(0)
    return csv.DictReader(file)


def as_arrow(records: Records) -> Any:
    """The scalars of a table, row by row."""
    table = pa.Table.from_pylist(records)
    return [dict(zip(table.column_names, row, strict=True)) for row in zip(*table.columns, strict=True)]
