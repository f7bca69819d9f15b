"""An import hook that adds ``Timestamp`` to FastAPI's table of encoders."""

from __future__ import annotations

import sys


def answer_with(timestamp: type) -> None:
    """Let FastAPI answer with a dictionary that holds such values, as with dates and UUIDs.

    FastAPI does not ask the value. It has a table of types, which may be imported before or after flocktime.
    """
    watch = _ImportWatch(timestamp)
    watch.register()
    sys.meta_path.insert(0, watch)


class _ImportWatch:
    """Is asked for each module that the program imports. It finds none, but notices when FastAPI has its table."""

    def __init__(self, timestamp: type) -> None:
        self._timestamp = timestamp

    def find_spec(self, name: str, path: object = None, target: object = None) -> None:  # noqa: ARG002
        if name.startswith("fastapi."):  # more modules follow the one with the table
            self.register()

    def register(self) -> None:
        table = getattr(sys.modules.get("fastapi.encoders"), "ENCODERS_BY_TYPE", {})
        table.setdefault(self._timestamp, str)
