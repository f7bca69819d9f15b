"""The functions to call at an orderly shutdown that skips ``atexit``, such as the end of an ASGI application or a collector.

They are registered here, so that the callers need not import the modules that have something to finish.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

#: Each function may block for a few seconds, and can be called several times for one shutdown.
at_end: Final[set[Callable[[], None]]] = set()


def finish() -> None:
    """Call the functions of ``at_end``."""
    for function in at_end.copy():
        function()
