"""Turns the JSON of a benchmark into a record, in which each figure has a name of its own."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tools.manual.figures.runs import Record

__all__ = ["record_of"]


def record_of(command: str, printed: str) -> Record:
    """Return the record of a command that has printed a ``Table``, or results in the form of ``flocktime bench``."""
    data = json.loads(printed)
    named = _of_table(data["figures"]) if "figures" in data else _of_calls(data["results"])
    figures = {name: _without_noise(value) for name, value in named if value is not None}
    return {"command": command, "machine": data["machine"], "figures": figures}


def _of_table(figures: list[dict[str, Any]]) -> Iterator[tuple[str, float | None]]:
    """An indented figure belongs to the figure above it, so its name begins with that figure's name."""
    path: list[str] = []
    for figure in figures:
        label = figure["what"].lstrip()
        depth = (len(figure["what"]) - len(label)) // 2
        path[depth:] = [label]
        yield " / ".join(path), figure["value"]


def _of_calls(results: list[dict[str, Any]]) -> Iterator[tuple[str, float]]:
    for result in results:
        owner = re.sub(r" [\d.]+$", "", result["owner"])  # A package's version is in its file of requirements.
        for measure in ("ns", "times_time_ns", "times_flocktime"):
            yield f"{result['operation']} / {owner} / {measure}", result[measure]["median"]


def _without_noise(value: float) -> float:
    """Keep counts exact, and four digits of other figures."""
    if value == int(value):
        return int(value)
    return float(f"{value:.4g}")
