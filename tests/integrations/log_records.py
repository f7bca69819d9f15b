"""A logging handler for tests."""

from __future__ import annotations

import logging
import logging.config


class Kept(logging.Handler):
    """Keeps the formatted records."""

    def __init__(self, level: int = logging.NOTSET, form: str = "%(flocktime)s|%(levelname)s|%(message)s") -> None:
        super().__init__(level)
        self.setFormatter(logging.Formatter(form))
        self.lines: list[str] = []

    def emit(self, record: logging.LogRecord) -> None:
        self.lines.append(self.format(record))
