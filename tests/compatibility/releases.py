"""Finds the recorded releases and reads their lists."""

from __future__ import annotations

import json
from pathlib import Path

from tests.compatibility.comparison import Surface

HERE = Path(__file__).parent
RELEASES = sorted(file.parent.name for file in HERE.glob("*/surface.json"))


def stored(release: str, name: str) -> Surface:
    """The groups in a file of a release."""
    return json.loads((HERE / release / name).read_text())


def of_all_releases(name: str) -> Surface:
    """The groups and names that any release has in the file of this name."""
    found: Surface = {}
    for release in RELEASES:
        for group, names in stored(release, name).items():
            found.setdefault(group, {}).update(names)
    return found
