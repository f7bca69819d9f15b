"""Reads the test vectors, and converts their rows into arguments."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any
from uuid import UUID

from flocktime import Timestamp, TimestampRefused

VECTORS = Path(__file__).parent

#: The refusals in ``merge.json``, by the names of their counters.
MERGE_ERRORS = {error._counter.removeprefix("refused_"): error for error in TimestampRefused.__subclasses__()}


def policies(row: dict[str, str | None]) -> dict[str, Any]:
    """The policies that a row of ``merge.json`` names, as arguments of a model. Limits are in microseconds."""
    found = {name: value for name, value in row.items() if name.startswith(("max_", "on_"))}
    return {name: int(value) if value and name.endswith("_us") else value for name, value in found.items()}


def all_policies() -> list[dict[str, Any]]:
    """Every combination of policies in ``merge.json``, each once, as arguments of a model."""
    combinations = {tuple(sorted(policies(row).items())) for row in vectors("merge.json")} - {()}
    return [dict(combination) for combination in sorted(combinations, key=repr)]


def in_seconds(options: dict[str, Any]) -> dict[str, Any]:
    """The options of a model as those of ``Clock``, whose limits are in seconds."""
    limits = {name for name in options if name.endswith("_us")}
    others = {name: value for name, value in options.items() if name not in limits}
    seconds = {name: None if options[name] is None else options[name] / 1_000_000 for name in limits}
    return others | {name.removesuffix("_us"): value for name, value in seconds.items()}


def vectors(name: str) -> list[dict[str, Any]]:
    """The rows of one file."""
    rows: list[dict[str, Any]] = json.loads((VECTORS / name).read_text(encoding="ascii"))
    return rows


def decode(decoder: str, given: str, timestamp: type[Timestamp] = Timestamp) -> object:
    """Decode the input of a row of ``invalid.json``."""
    if decoder == "new":
        physical_us, logical, node, epoch = map(int, given.split(","))
        return timestamp(physical_us, logical, node=node, epoch=epoch)
    if decoder == "to_uuid":
        return timestamp(0, epoch=int(given)).to_uuid()
    value: object = given
    if decoder == "from_bytes":
        value = bytes.fromhex(given)
    elif decoder == "from_int":
        value = int(given)
    elif decoder == "from_uuid":
        value = UUID(given)
    elif decoder == "from_datetime":
        from datetime import datetime

        value = datetime.fromisoformat(given)
    return getattr(timestamp, decoder)(value)
