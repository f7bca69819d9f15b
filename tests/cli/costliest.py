"""Compares the result of ``flocktime tail`` with the true costs of a generated system."""

from __future__ import annotations

import json
from contextlib import redirect_stdout
from io import StringIO
from typing import TYPE_CHECKING, Any

from flocktime.cli.main import main as flocktime

if TYPE_CHECKING:
    from collections.abc import Iterable
    from pathlib import Path

    from tests.cli.call_world import System

__all__ = ["names_the_costliest", "write_spans"]

#: If the costs of two services differ by less, either may be named.
CLEARLY = 1.1


def names_the_costliest(system: System, file: Path) -> bool | None:
    """Whether the command names the service whose slow calls cost most; ``None`` if two cost about the same."""
    costs_us = system.true_costs_us()
    first, *others = sorted(costs_us, key=lambda name: -costs_us[name])
    if others and costs_us[first] < CLEARLY * costs_us[others[0]]:
        return None
    write_spans(system.spans(), file)
    with redirect_stdout(StringIO()) as printed:
        flocktime(["tail", "--json", str(file)])
    return bool(json.loads(printed.getvalue())["costs_most"]["service"] == first)


def write_spans(spans: Iterable[dict[str, Any]], file: Path) -> None:
    file.write_text(json.dumps(list(spans)), encoding="utf-8")
