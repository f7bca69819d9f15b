"""Files of JSON lines, in which the child processes record what they did. They do not depend on Redis."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path
from typing import Any


def append(path: Path, **values: object) -> None:
    """Append with a single write. The newline is first, so a write that a kill interrupts cannot damage the next line."""
    with path.open("ab", buffering=0) as file:
        file.write(b"\n" + json.dumps(values).encode())


def read(path: Path) -> list[dict[str, Any]]:
    """The lines that were written completely."""
    path.touch()
    lines = []
    for line in path.read_bytes().splitlines():
        with suppress(json.JSONDecodeError):
            lines.append(json.loads(line))
    return lines
