"""The functions that the ASGI hooks call when an application has shut down.

They are registered here, so that the hooks need not import the modules that have something to finish.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

#: Each function may block for a few seconds, and can be called several times for one shutdown.
at_end: Final[set[Callable[[], None]]] = set()
